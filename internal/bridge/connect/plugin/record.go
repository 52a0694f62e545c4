package plugin

import "github.com/polylog-mq/polylog/internal/bridge/connect/data"

// Record is a record in Connect's data model. A null Value without a schema is a tombstone.
type Record struct {
	Topic string
	// Partition counts only with HasPartition. Otherwise a source's record goes to the partition that
	// Kafka's producer would choose for its key.
	Partition    int32
	HasPartition bool
	// A record has an Offset in a sink.
	Offset    int64
	HasOffset bool
	// Timestamp is in milliseconds since 1970. A source may leave it 0 for the current time.
	Timestamp int64
	// Backdate is 0, or an earlier timestamp that a source prefers. It applies unless a transform changes Timestamp, or
	// the topic would refuse or soon delete so old a record.
	Backdate   int64
	Key, Value data.Datum
	// Headers that a sink receives are strings, or bytes if they are not UTF-8.
	Headers []Header
	// IsMessage says that a transform has turned a change event into an application's message, for which
	// a repeat matters.
	IsMessage bool
}

// Header is a header of a record.
type Header struct {
	Name string
	data.Datum
}

// TransformClass is a kind of transform.
type TransformClass struct {
	// Names are the values of transforms.ALIAS.type. The first is the main one.
	Names []string
	// Doc describes the class in one sentence.
	Doc string
	// Settings are named without the prefix "transforms.ALIAS.".
	Settings []Setting
	// New is like Class.New. Each task gets a transform of its own.
	New func(config *Config) (Transform, error)
}

// Transform changes records between a connector and its converters.
type Transform interface {
	// Apply changes a record, or returns false to drop it. It may assign r's fields and append to
	// r.Headers, but must not write to the memory that values or existing headers occupy: it builds new
	// values in the arena. The same input must give the same output, because a sink may read a record
	// twice. An error is subject to errors.tolerance, and must not quote the record's data.
	Apply(r *Record, arena *data.Arena) (keep bool, err error)
}
