package field

const (
	// MaxName is the longest short string, in bytes: a name, a routing key or a text property.
	MaxName = 255
	// maxDepth bounds the nesting of tables and arrays.
	maxDepth = 64
)
