package schema

import (
	"errors"
	"fmt"
)

const (
	// MaxText is the size in bytes of the largest schema.
	MaxText = 1 << 20
	// MaxReferences is the largest number of direct and indirect references of a schema.
	MaxReferences = 1000
	// MaxValue is the size in bytes of the largest value that is decoded or encoded.
	MaxValue = 1 << 20

	// maxTotalText bounds the bytes of a schema together with all that it references.
	maxTotalText = 4 << 20
	// maxSeparators bounds the commas, semicolons, equals signs and opening brackets of a schema
	// together with all that it references, and thereby the memory of parsing them.
	maxSeparators = 400_000
	// maxNesting bounds the nesting of brackets in a schema or in JSON text.
	maxNesting = 200
	// maxDepth bounds the nesting of an Avro or Protobuf value, as most runtimes do.
	maxDepth = 100
	// maxDecoded bounds the bytes of the JSON text of one value.
	maxDecoded = 16 << 20
	// maxWarnings bounds the warnings of one schema.
	maxWarnings = 10
	// maxSteps bounds the work of one comparison, and of checking the defaults of one schema.
	maxSteps = 2_000_000
	// maxRecursion bounds the recursion of a comparison and of a JSON Schema validation, which
	// follow references.
	maxRecursion = 2000
	// maxProofDepth bounds the nested properties and branches in which a comparison looks for a
	// contradiction between two JSON Schemas.
	maxProofDepth = 4
	// maxSubschemas bounds the subschemas of a JSON schema and its references.
	maxSubschemas = 50_000
	// maxDeclarations bounds the messages, fields, enum values and so on of a Protobuf schema and
	// its references.
	maxDeclarations = 50_000
	// maxRanges bounds the oneofs, the ranges and the reserved names of one message or enum,
	// because the compiler checks each against all fields.
	maxRanges = 2000
	// maxLineScan bounds the sum of the columns of all separators in .proto text.
	maxLineScan = 1 << 28
	// maxPatternLen bounds the bytes of one regular expression, and maxPatternSize the compiled
	// instructions of all regular expressions of a schema.
	maxPatternLen  = 8 << 10
	maxPatternSize = 200_000
	// maxDifferences bounds the differences that one comparison reports.
	maxDifferences = 100
	// maxNameLen bounds the bytes of a qualified name. Nested types inherit a namespace or
	// package, so a long one would be copied for each of them.
	maxNameLen = 1000
	// maxNumberLen bounds the characters of a JSON number and the value of its exponent, because
	// exact arithmetic takes more than linear time.
	maxNumberLen = 400
)

// errTooComplex means that a comparison or a value needs more work than its limit allows.
var errTooComplex = errors.New("the work limit is exceeded: use less nesting, fewer alternatives or fewer empty items")

var (
	errTooDeep           = fmt.Errorf("the value is nested more than %d levels deep", maxDepth)
	errTooLarge          = fmt.Errorf("values of more than %d bytes are not decoded or encoded", MaxValue)
	errPrintedTooLong    = &Error{Message: fmt.Sprintf("the schema has more than %d bytes when it is printed: split it with references", MaxText)}
	errTooManySeparators = &Error{
		Message: fmt.Sprintf("a schema and its references may have %d commas, semicolons, equals signs and opening brackets", maxSeparators),
	}
	errTooLong = fmt.Errorf("the value has more than %d bytes as JSON", maxDecoded)
)

// budget is the number of steps that an operation may still take.
type budget int

// valueBudget returns the budget for a value of size bytes. It grows with the size, so that
// the cost of a batch is bounded by its bytes and its number of records.
func valueBudget(size int) budget { return budget(2000 + min(32*size, maxSteps) + 4*size) }

// spend takes steps from the budget and reports whether it had them.
func (b *budget) spend(steps int) bool {
	*b -= budget(steps)
	return *b >= 0
}
