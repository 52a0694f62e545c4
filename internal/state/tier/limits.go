package tier

const (
	// MaxURLLen bounds the bucket's URL, in bytes.
	MaxURLLen = 2048
	// MaxDeleted bounds the names in one Deleted command.
	MaxDeleted = 1000
)
