package schema

import (
	"fmt"
	"strings"
)

// Policy is the registry's compatibilityPolicy. It affects only JSON Schema.
type Policy string

const (
	// Strict requires that the reader accepts all that the writer allows. "" means the same.
	Strict Policy = "STRICT"
	// Lenient also allows adding and removing optional properties, in open and closed objects.
	Lenient Policy = "LENIENT"
)

// Difference is one reason why a reader cannot read a writer's data.
type Difference struct {
	// Path is the place in the schemas, such as "/Order/note" or "/properties/id/type".
	Path string
	// Problem says what differs, in terms of "the reader" and "the writer".
	Problem string
	// Remedy says what to change.
	Remedy string
}

// String returns the difference as one line.
func (d Difference) String() string { return d.Path + ": " + d.Problem + "; " + d.Remedy }

// Compare returns the reasons, at most 100, why reader cannot read all data written with
// writer. For backward compatibility the new schema is the reader; for forward compatibility
// it is the writer. It fails only if the comparison exceeds its work limit.
func Compare(reader, writer *Compiled, policy Policy) ([]Difference, error) {
	c := &comparison{policy: policy, steps: maxSteps}
	if reader.format == writer.format {
		reader.codec.compare(c, writer.codec)
	} else {
		c.report("keep the schema type, or use another subject", "the reader is %s and the writer is %s", reader.format, writer.format)
	}
	if c.steps < 0 {
		return nil, errTooComplex
	}
	return c.differences, nil
}

// comparison is the state that the comparisons of all formats share.
type comparison struct {
	policy      Policy
	steps       budget
	path        []string
	differences []Difference
	// failures counts the differences, including those that are not recorded.
	failures int
	// trials is the number of calls of c.try that are in progress.
	trials int
	// baseline is the value that c.failures had when the innermost call of c.try started.
	baseline int
}

// at runs compare one level deeper, with segment added to the path unless it is "". It does
// nothing once the budget is exhausted or the current trial has failed.
func (c *comparison) at(segment string, compare func()) {
	if len(c.path) >= maxRecursion {
		c.steps = -1
	}
	if !c.steps.spend(1+len(segment)/64) || c.trials > 0 && c.failures > c.baseline {
		return
	}
	c.path = append(c.path, segment)
	compare()
	c.path = c.path[:len(c.path)-1]
}

// try reports whether compare finds no difference, and records none.
func (c *comparison) try(compare func()) bool {
	before, outer := c.failures, c.baseline
	c.baseline = before
	c.trials++
	c.at("", compare)
	c.trials--
	passed := c.failures == before
	c.failures, c.baseline = before, outer
	return passed
}

// report records a difference at the current path.
func (c *comparison) report(remedy, problem string, args ...any) {
	c.failures++
	if c.trials > 0 || len(c.differences) == maxDifferences {
		return
	}
	var path strings.Builder
	for _, segment := range c.path {
		if segment != "" {
			fmt.Fprintf(&path, "/%.100s", segment)
		}
	}
	if path.Len() == 0 {
		path.WriteByte('/')
	}
	c.differences = append(c.differences, Difference{path.String(), fmt.Sprintf("%.500s", fmt.Sprintf(problem, args...)), remedy})
}

// reportAt records a difference one level below the current path.
func (c *comparison) reportAt(segment, remedy, problem string, args ...any) {
	c.at(segment, func() { c.report(remedy, problem, args...) })
}
