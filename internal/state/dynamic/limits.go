package dynamic

// Limits.
const (
	// MaxGroups is how many groups may have settings of their own.
	MaxGroups = 1 << 16
	// MaxNameLen bounds the id of a group that has settings of its own, in bytes.
	MaxNameLen = 1 << 10

	// version begins every command and the value of every checkpoint page.
	version = 1
)
