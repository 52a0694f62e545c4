package unroutable

const (
	// MaxIncrements bounds the exchanges of one command.
	MaxIncrements = 1000
	// MaxKey is the longest routing key, in bytes.
	MaxKey = 255
)
