package format

import "github.com/polylog-mq/polylog/internal/lib/jsonscan"

const (
	// maxEvolutionBytes bounds the Avro defaults and aliases that a plan holds for a key or a value.
	maxEvolutionBytes = 256 << 10
	// maxDepth bounds the nesting of a record's value, and of a type that is inferred.
	maxDepth = jsonscan.MaxDepth
	// maxInferredTypes bounds the columns, fields and elements that are inferred at once.
	maxInferredTypes = 10_000
	// maxLateTypes bounds those that a JSONSample adds after its first earlyValues values. Objects that serve
	// as maps would add fields without end, and make every row wide.
	maxLateTypes = 1000
	earlyValues  = 400
	// rareOneIn defines Rare: fewer than one value in this many.
	rareOneIn = 100
	// maxCachedSchemas bounds the writers' schemas for which a decoder keeps compiled readers.
	maxCachedSchemas = 64
	// maxCachedSchemaBytes bounds the texts of those that came from envelopes, besides the latest.
	maxCachedSchemaBytes = 256 << 10
	// maxObjectBytes bounds the memory for the members of one JSON object, which may repeat a
	// member many times.
	maxObjectBytes = 32 << 20
	// maxEmptyValues bounds the values of one Avro record that take no bytes, such as nulls in
	// an array of nulls.
	maxEmptyValues = 1 << 16
)
