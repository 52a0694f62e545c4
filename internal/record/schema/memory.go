package schema

import "strings"

// The factors of the memory estimates, in bytes. TestMemoryEstimates compares them with the
// densest schemas of each format.
const (
	// compileByteCost is the most heap that Compile has in use per byte of text. The limits on
	// separators, declarations and subschemas keep the total below compileCostCeiling.
	compileByteCost    = 256
	compileCostCeiling = 128 << 20

	// A compiled schema keeps these amounts per byte of text, per separator, and in JSON Schema per
	// subschema and per instruction of a pattern.
	keptByteCost           = 8
	keptSeparatorCost      = 256
	keptProtoSeparatorCost = 1024
	keptSubschemaCost      = 512
	keptInstructionCost    = 128
)

// CompileMemory estimates the most heap, in bytes, that Compile has in use at one time. textBytes
// is the size of the schema together with all that it references.
func CompileMemory(textBytes int) int { return min(compileByteCost*textBytes, compileCostCeiling) }

// Memory estimates the heap, in bytes, that the schema keeps in use.
func (c *Compiled) Memory() int { return c.memory }

// countSeparators counts the characters that start or end an element of a text. A parser
// allocates a node for each, so they predict its memory better than the length does.
func countSeparators(text string) (n int) {
	for _, separator := range [...]string{",", ";", "=", "{", "["} {
		n += strings.Count(text, separator)
	}
	return n
}

// keptMemory estimates the heap that c, which was compiled from these sources, keeps in use.
func (s *sources) keptMemory(c *Compiled) int {
	n := keptByteCost * s.size
	switch root := c.codec.(type) {
	case *protoSchema:
		return n + keptProtoSeparatorCost*max(s.separators, countSeparators(c.text)) // a descriptor in base64 has none
	case *jsonRoot:
		n += keptSubschemaCost*root.subschemas + keptInstructionCost*root.instructions
	}
	return n + keptSeparatorCost*s.separators
}
