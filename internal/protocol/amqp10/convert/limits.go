package convert

const (
	// maxEnvelope bounds the annotations, properties and footer of a message together, in bytes.
	// Unlike the body they are copied and converted.
	maxEnvelope = 1 << 20
	// maxNesting bounds the lists and maps around a value that is converted for AMQP 0-9-1.
	maxNesting = 16
)
