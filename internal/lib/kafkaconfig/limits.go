package kafkaconfig

// Limits.
const (
	// MaxCount bounds the settings of one resource and the changes of one command.
	MaxCount = 256
	// MaxNameLen and MaxValueLen bound one setting, in bytes.
	MaxNameLen  = 255
	MaxValueLen = 4096
)
