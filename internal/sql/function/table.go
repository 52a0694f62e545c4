package function

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// Kind says how a function is called.
type Kind string

// The kinds, named as SHOW FUNCTIONS prints them.
const (
	ScalarKind    Kind = "SCALAR"
	TableKind     Kind = "TABLE"
	AggregateKind Kind = "AGGREGATE"
)

// Function describes a function. It is shared, and must not be changed.
type Function struct {
	Name        string
	Kind        Kind
	Category    string
	Description string
	Signatures  []Signature
	// Lambda is set for the functions that take a lambda, which package expr checks and evaluates.
	Lambda bool
	// Rewritten is set for the functions that package expr replaces with calls of others.
	Rewritten bool
}

// Signature is one way to call a function. In its types, T, K and V stand for any one type, ANY
// for any type, and UNIT for an interval unit.
type Signature struct {
	Params []Param
	Result string

	takesNull bool // the function decides what a NULL argument means
	scalar    func(b *binding) (rowFunc, error)
	aggregate func(b *binding) (accumulator, error)
	// difference is what the signature of a variant removes: see PostgresRule.
	difference Difference
}

// Param is a parameter. A variadic parameter takes any number of arguments, or none.
type Param struct {
	Name, Type string
	Variadic   bool
}

// Format returns the signature as the manual shows it.
func (s *Signature) Format(name string) string {
	params := make([]string, len(s.Params))
	for i, p := range s.Params {
		params[i] = p.Name + " " + p.Type
		if p.Variadic {
			params[i] += "..."
		}
	}
	return name + "(" + strings.Join(params, ", ") + ") → " + s.Result
}

// TakesUnit reports whether the argument at a position, from 0, is an interval unit and not a column.
func (f *Function) TakesUnit(position int) bool {
	params := f.Signatures[0].Params
	return position < len(params) && params[position].Type == "UNIT"
}

// Lookup returns the function with a name in upper case, or nil.
func Lookup(name string) *Function {
	if f := table()[name]; f != nil && f.Category != operatorCategory {
		return f
	}
	return nil
}

// All returns the functions in the order of their names, without the operators.
func All() []*Function {
	all := slices.SortedFunc(maps.Values(table()), func(a, b *Function) int { return strings.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(all, func(f *Function) bool { return f.Category == operatorCategory })
}

const operatorCategory = "Operators"

var table = sync.OnceValue(func() map[string]*Function {
	r := &registry{functions: map[string]*Function{}}
	for _, define := range []func(*registry){
		defineArithmetic, defineComparisons, defineNumbers, defineRounding, defineText, defineMasks, defineSplits, defineEncodings,
		defineRegexps, defineArrays, defineArraySets, defineMaps, defineJSON, defineTimes, defineTimeFormats, defineURLs,
		defineNulls, defineTableFunctions, defineSums, defineWideSums, defineCollectors, defineSelectors, defineTableExtremes,
		defineRewritten, definePostgres,
	} {
		define(r)
	}
	return r.functions
})

// registry builds the table.
type registry struct {
	functions map[string]*Function
	category  string
}

func (r *registry) define(name, description string) *Function {
	f := &Function{Name: name, Kind: ScalarKind, Category: r.category, Description: description}
	r.functions[name] = f
	return f
}

// add adds signatures that are written as "text STRING; more INT... -> STRING". The parameters
// after a "|" are optional, each giving one more signature.
func (f *Function) add(text string, s Signature) *Function {
	params, result, _ := strings.Cut(text, "->")
	s.Result = strings.TrimSpace(result)
	for group := range strings.SplitSeq(params, "|") {
		s.Params = slices.Clone(s.Params)
		for param := range strings.SplitSeq(group, ";") {
			if name, typ, ok := strings.Cut(strings.TrimSpace(param), " "); ok {
				typ, variadic := strings.CutSuffix(typ, "...")
				s.Params = append(s.Params, Param{Name: name, Type: typ, Variadic: variadic})
			}
		}
		f.Signatures = append(f.Signatures, s)
	}
	return f
}

// row adds a signature whose implementation does not depend on the call.
func (f *Function) row(signature string, row rowFunc) *Function {
	return f.bound(signature, func(*binding) (rowFunc, error) { return row, nil })
}

// bound adds a signature whose implementation is created for each call.
func (f *Function) bound(signature string, create func(b *binding) (rowFunc, error)) *Function {
	return f.add(signature, Signature{scalar: create})
}

// takingNull passes NULL arguments to the signatures added so far, which otherwise return NULL.
func (f *Function) takingNull() *Function {
	for i := range f.Signatures {
		f.Signatures[i].takesNull = true
	}
	return f
}

func (f *Function) aggregate(signature string, create func(b *binding) (accumulator, error)) *Function {
	f.Kind = AggregateKind
	return f.add(signature, Signature{aggregate: create})
}
