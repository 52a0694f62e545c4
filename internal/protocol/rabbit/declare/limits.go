package declare

const (
	// maxStreamSegment is the largest segment of a stream that can be asked for, in
	// bytes (RabbitMQ's).
	maxStreamSegment = 3_000_000_000
)
