package relation

// Limits of relations.
const (
	// MaxRelations bounds the streams, tables and types of a cluster.
	MaxRelations = 16_384
	// MaxNameLen bounds the name of a relation, in bytes.
	MaxNameLen = 1024
	// MaxDefinitionBytes bounds the definition of a relation.
	MaxDefinitionBytes = 1 << 20

	// pageVersion begins the value of every checkpoint page.
	pageVersion = 1
)
