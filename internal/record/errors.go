package record

import "errors"

// Batch errors. Every error of this package wraps exactly one of these, because Kafka reports
// each with its own error code.
var (
	// ErrTruncated: the bytes end before the batch does.
	ErrTruncated = errors.New("truncated record batch")
	// ErrCorrupt: the checksum does not match, or the length or magic byte is invalid.
	ErrCorrupt = errors.New("corrupt record batch")
	// ErrUnsupportedMagic: a message format from before Kafka 0.11.
	ErrUnsupportedMagic = errors.New("unsupported record format")
	// ErrInvalid means that the batch is intact, but breaks a rule of the format or a rule for
	// batches from producers.
	ErrInvalid = errors.New("invalid record batch")
	// ErrTooLarge: larger than the limit it was checked against.
	ErrTooLarge = errors.New("record batch too large")
	// ErrTimestamp: a timestamp or timestamp type that is not acceptable.
	ErrTimestamp = errors.New("invalid record timestamp")
	// ErrUnsupportedCodec: a compression codec that does not exist.
	ErrUnsupportedCodec = errors.New("unsupported compression codec")
)

// SkipRest ends a walk without an error when the function given to Walk or
// Records returns it.
var SkipRest = errors.New("skip the rest") //nolint:revive,staticcheck // named like fs.SkipAll
