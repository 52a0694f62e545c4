package schema

import (
	"errors"
	"strings"
	"testing"
)

// doubleQuoted turns the short form of the tables into JSON: it replaces ' with ", and a leading
// ~ with the $schema of draft 2020-12.
func doubleQuoted(text string) string {
	return strings.NewReplacer("'", `"`, "~{", `{"$schema":"https://json-schema.org/draft/2020-12/schema",`).Replace(text)
}

const jsonTree = `{'type':'object','properties':{'kids':{'type':'array','items':{'$ref':'#'}}},'additionalProperties':false}`

const (
	jsonKindA = `{'type':'object','required':['k'],'properties':{'k':{'const':'a'}}}`
	// jsonIfB evaluates the property a only if there is a property b.
	jsonIfB = `'if':{'required':['b']},'then':{'properties':{'a':{}}}`
	// jsonList is a list whose items a dynamic anchor T can restrict.
	jsonList = `'list':{'$id':'list','items':{'$dynamicRef':'#T'},'$defs':{'any':{'$dynamicAnchor':'T'}}}`
)

var jsonEvolutions = []evolution{
	{`{'type':'integer'}`, `{'type':['number','null'],'title':'x'}`, ""},
	{`{'type':['number','null']}`, `{'type':'integer'}`, "/type"},
	{`false`, `{'type':'null'}`, ""},
	{`true`, `false`, "/"},
	{`{'minimum':1,'exclusiveMaximum':5,'multipleOf':0.3}`, `{'exclusiveMinimum':0,'maximum':5,'multipleOf':0.1}`, ""},
	{`{'minimum':1,'maximum':5,'multipleOf':2}`, `{'minimum':1,'exclusiveMinimum':true,'maximum':4,'multipleOf':4}`, "/minimum /maximum /multipleOf"},
	{`{'enum':['b']}`, `{'pattern':'(?=a)'}`, "/enum"},
	{`{'enum':['a'],'pattern':'(?=a)'}`, `{'pattern':'(?=a)'}`, ""},
	{`{'type':'string','minLength':1,'pattern':'a'}`, `{'minLength':2,'maxLength':9,'pattern':'b','minimum':3}`, "/minLength /maxLength /pattern"},
	{`{'enum':['a',1.0]}`, `{'type':['string','integer'],'maxLength':1,'enum':[1,'a','b']}`, ""},
	{`{'enum':['a','b','c']}`, `{'const':'a'}`, "/enum /enum"},
	{`{'enum':['a','b']}`, `{'oneOf':[{'const':'b'},{'const':'a'}]}`, ""},
	{`{'type':'string'}`, `{'enum':['a']}`, "/enum"},
	{`{'items':{'type':'number'}}`, `{'items':{'type':'integer'},'minItems':1,'uniqueItems':true}`, "/minItems /uniqueItems /items/type"},
	{`{'items':[{'type':'null'}],'additionalItems':false}`, `~{'prefixItems':[{'type':'null'},{'type':'string'}],'items':false}`, ""},
	{`{'items':[{'type':'null'}]}`, `{'items':[{'type':'null'},{'type':'string'}]}`, "/items/1/type"},
	{`~{'contains':{'type':'integer'}}`, `~{'contains':{'type':'number'},'minContains':2}`, "/contains"},
	{`{'properties':{'a':{'type':'null'}}}`, `{'properties':{'b':{'type':'null'}}}`, "/properties/b"},
	{`{'properties':{'a':{}},'additionalProperties':false}`, `{'properties':{'b':{'type':'null'}},'additionalProperties':false}`, "/properties/a"},
	{`{'additionalProperties':{'type':'integer'}}`, `{'properties':{'a':{'type':'number'},'b':{'type':'null'}}}`, "/properties/b/type"},
	{`{'patternProperties':{'^n':{'type':'integer'}}}`, `{'properties':{'n1':{'type':'number'}}}`, ""},
	{`{'patternProperties':{'^n':{'type':'integer'}},'additionalProperties':false}`, `{'additionalProperties':false}`, "/patternProperties/^n"},
	{`{}`, `{'additionalProperties':false,'propertyNames':{'maxLength':3},'maxProperties':2}`, "/maxProperties /propertyNames/maxLength /additionalProperties"},
	{`{'properties':{'a':{},'b':{}}}`, `{'properties':{'a':{'default':1},'b':{}},'required':['a','b']}`, "/required"},
	{`{'dependencies':{'a':['b']}}`, `~{'dependentRequired':{'a':['b','c']},'dependentSchemas':{'b':{'required':['c']}}}`, "/dependencies/a /dependencies/b/required"},
	{`{'type':['null','string']}`, `{'oneOf':[{'type':'null'},{'type':'string'}]}`, ""},
	{`{'oneOf':[{'type':'null'},{'type':'string'}]}`, `{'type':['null','string']}`, ""},
	{`{'anyOf':[{'type':'null'},{'type':'string'}]}`, `{'anyOf':[{'type':'string','maxLength':1}]}`, "/ /maxLength"},
	{`{'type':'object','oneOf':[{'required':['a']},{'required':['b']}]}`, `{'type':'object','oneOf':[{'required':['b']},{'required':['a']},{'required':['c']}]}`, "/oneOf"},
	{`{'oneOf':[{'required':['a']},{'required':['b']}]}`, `{'oneOf':[{'required':['b']},{'required':['a']}]}`, ""},
	{`{'type':'integer'}`, `{'oneOf':[{'type':'integer'},{'type':'number'}]}`, "/oneOf"},
	{`{'type':'string'}`, `{'oneOf':[{'type':'integer'},{'type':'number'},{'type':'string'}]}`, ""},
	{`{'type':'integer','maximum':0}`, `{'oneOf':[{'maximum':0},{'exclusiveMinimum':0}]}`, ""},
	{`{'oneOf':[{'required':['a'],'properties':{'a':{'default':1}}},{'required':['b']}]}`, `{'oneOf':[{},{'required':['b']}]}`, "/oneOf"},
	{jsonKindA, `{'oneOf':[` + jsonKindA + `,{'required':['k'],'properties':{'k':{'const':'b'}}}]}`, ""},
	{jsonKindA, `{'oneOf':[` + jsonKindA + `,{'required':['k'],'properties':{'k':{'type':'string'}}}]}`, "/oneOf"},
	{`{'properties':{'a':{}},'additionalProperties':false}`, `~{` + jsonIfB + `,'unevaluatedProperties':false}`, "/unevaluatedProperties"},
	{`{'additionalProperties':false}`, `~{` + jsonIfB + `,'unevaluatedProperties':false}`, ""},
	{`~{` + jsonIfB + `,'unevaluatedProperties':false}`, `~{` + jsonIfB + `,'properties':{'c':{}},'unevaluatedProperties':false}`, ""},
	{`~{` + jsonIfB + `,'properties':{'a':{}},'unevaluatedProperties':false}`, `~{` + jsonIfB + `,'unevaluatedProperties':false}`, "/unevaluatedProperties"},
	{`{'items':[true],'additionalItems':false}`, `~{'if':{'minItems':2},'then':{'prefixItems':[true]},'unevaluatedItems':false}`, "/unevaluatedItems"},
	{`~{'contains':{'type':'null'}}`, `~{'contains':{'type':'null'},'unevaluatedItems':false}`, "/unevaluatedItems"},
	{`~{'type':'array'}`, `~{'$ref':'list','$defs':{'item':{'$dynamicAnchor':'T','type':'null'},` + jsonList + `}}`, "/items/type"},
	{`~{'type':'array'}`, `~{'$ref':'list','$defs':{` + jsonList + `}}`, ""},
	{`~{'type':'array'}`, `~{'$ref':'nulls','$defs':{'nulls':{'$id':'nulls','$ref':'list','$defs':{'item':{'$dynamicAnchor':'T','type':'null'}}},` + jsonList + `}}`, "/"},
	{`{'allOf':[{'properties':{'a':{'type':'null'}}},{'properties':{'b':{'type':'null'}}}]}`, `{'properties':{'a':{'type':'null'},'b':{'type':'null'}}}`, ""},
	{`~{'allOf':[{'properties':{'a':{}}}],'unevaluatedProperties':false}`, `~{'allOf':[{'properties':{'a':{},'b':{'type':'null'}}}],'unevaluatedProperties':false}`, ""},
	{`~{'allOf':[{'properties':{'a':{}}}],'unevaluatedProperties':false}`, `~{'unevaluatedProperties':false}`, "/properties/a"},
	{`~{'anyOf':[{'properties':{'a':{}}},true],'unevaluatedProperties':false}`, `{'additionalProperties':false}`, "/properties/a /properties/a"},
	{`~{'allOf':[{'patternProperties':{'a':{}}}],'unevaluatedProperties':false}`, `{'additionalProperties':false}`, "/patternProperties/a"},
	{`~{'contains':{'type':'null'},'unevaluatedItems':false}`, `{'items':{'type':'string'}}`, "/items/type"},
	{`{'items':{'type':'null'}}`, `~{'allOf':[{'prefixItems':[true]}],'unevaluatedItems':false}`, "/items"},
	{`{'not':{'type':'integer'}}`, `{'not':{'type':'number'}}`, "/not"},
	{`{'if':{'minimum':1},'then':{'maximum':5}}`, `{'if':{'minimum':1},'then':{'maximum':4}}`, "/then/maximum"},
	{`{'if':{'minimum':1},'then':{'maximum':5}}`, `{'if':{'minimum':0},'then':{'maximum':5}}`, "/if"},
	{jsonTree, `{'$ref':'#/definitions/n','definitions':{'n':{'properties':{'kids':{'items':{'$ref':'#/definitions/n'}},'id':{'type':'null'}}}}}`, ""},
	{jsonTree, `{'properties':{'kids':{'items':{'$ref':'#'},'maxItems':2}}}`, "/properties/kids/maxItems"},
}

func TestJSONSchemaCompatibility(t *testing.T) {
	checkEvolutions(t, JSON, Strict, doubleQuoted, jsonEvolutions)
	checkEvolutions(t, JSON, Lenient, doubleQuoted, []evolution{
		{`{'properties':{'a':{}}}`, `{'properties':{'b':{'type':'null'}},'additionalProperties':false}`, ""},
		{`{'properties':{'a':{}},'required':['a']}`, `{'additionalProperties':false}`, "/properties/a"},
		{`{}`, `{'properties':{'a':{'type':'null'}},'required':['a']}`, "/required"},
		{`{'properties':{'a':{'type':'string'}}}`, `{'properties':{'a':{'type':'null'}}}`, "/properties/a/type"},
	})
	differences, _ := Compare(mustCompile(t, JSON, `{"properties":{"a":{"type":"null"}}}`), mustCompile(t, JSON, `{}`), Strict)
	if len(differences) != 1 || !strings.Contains(differences[0].String(), "LENIENT") {
		t.Errorf("the refusal does not name the policy: %v", differences)
	}
}

var jsonValues = []struct{ schema, valid, invalid, message string }{
	{`{'type':'integer'}`, `1.0`, `1.5`, `1.5 violates "type":"integer"`},
	{`{'enum':[{'a':1,'b':2}]}`, `{'b':2.0,'a':1}`, `{'a':1}`, `"enum"`},
	{`{'type':'integer','enum':[-1200,0]}`, `-0.120e4`, `1200`, `"enum"`},
	{`{'type':'integer','const':0}`, `-0.0e-3`, `10e-2`, `"type"`},
	{`{'multipleOf':0.1,'exclusiveMaximum':1}`, `0.3`, `1`, `"exclusiveMaximum":1`},
	{`{'maxLength':1,'format':'email'}`, `'é'`, `'ab'`, `"maxLength"`},
	{`{'pattern':'^\\u00e9'}`, `'é'`, `'e'`, `"pattern"`},
	{`{'pattern':'(?=a)'}`, `1`, `'b'`, `the pattern "(?=a)" cannot be checked`},
	{`{'not':{'type':'string','not':{'pattern':'(?=a)'}}}`, `1`, `'b'`, `cannot be checked`},
	{`{'patternProperties':{'(?=a)':false}}`, `{}`, `{'a':1}`, `cannot be checked`},
	{`{'uniqueItems':true}`, `[1,'1']`, `[1,1.0]`, `"uniqueItems"`},
	{`~{'contains':{'const':1},'maxContains':1}`, `[1,2]`, `[1,1]`, `"maxContains"`},
	{`~{'prefixItems':[true],'unevaluatedItems':false}`, `[1]`, `[1,2]`, `at /1:`},
	{`{'required':['a']}`, `{'a':null}`, `{}`, `at /a: the required property is missing`},
	{`{'dependencies':{'a':['b']}}`, `{'b':1}`, `{'a':1}`, `at /b:`},
	{`{'propertyNames':{'maxLength':1}}`, `{'a':1}`, `{'ab':1}`, `at /ab:`},
	{`~{'anyOf':[{'properties':{'a':true}},{'properties':{'b':true}}],'unevaluatedProperties':false}`, `{'a':1,'b':1}`, `{'c':1}`, `at /c:`},
	{`{'oneOf':[{'minimum':1},{'maximum':2}]}`, `3`, `2`, `"oneOf"`},
	{`{'if':{'minimum':1},'then':{'const':1},'else':{'not':{'const':0}}}`, `-1`, `0`, `"not"`},
	{jsonTree, `{'kids':[{}]}`, `{'kids':[{'x':1}]}`, `at /kids/0/x: the schema does not allow 1 here`},
	{`{'$ref':'id.json','maximum':0}`, `1`, `'a'`, `"integer"`},
	{`~{'$ref':'id.json','maximum':0}`, `0`, `1`, `"maximum"`},
	{`{'$id':'urn:shop:order','items':{'$ref':'id.json#/definitions/a~1b'}}`, `[null]`, `[1]`, `"null"`},
	{`~{'$ref':'list','$defs':{'item':{'$dynamicAnchor':'item','type':'null'},
		'list':{'$id':'list','items':{'$dynamicRef':'#item'},'$defs':{'item':{'$dynamicAnchor':'item'}}}}}`, `[null]`, `[1]`, `"null"`},
}

func TestJSONSchemaValues(t *testing.T) {
	id := reference(JSON, "id.json", `{"type":"integer","definitions":{"a/b":{"type":"null"}}}`)
	for _, c := range jsonValues {
		s := mustCompile(t, JSON, doubleQuoted(c.schema), id)
		if payload, err := s.Encode([]byte(" " + doubleQuoted(c.valid))); string(payload) != doubleQuoted(c.valid) {
			t.Errorf("%s: %s: %v", c.schema, c.valid, err)
		}
		if err := s.Validate([]byte(doubleQuoted(c.invalid))); err == nil || !strings.Contains(err.Error(), c.message) {
			t.Errorf("%s: %s: got %v, want %s", c.schema, c.invalid, err, c.message)
		}
	}
}

func TestJSONSchemaIdentity(t *testing.T) {
	c := mustCompile(t, JSON, "{\r\n \"title\": \"T\", \"const\": [1.50] }")
	name, _ := c.RecordName(nil)
	if name != "T" || c.Text() != `{"title":"T","const":[1.50]}` || c.Normalized() != `{"const":[1.50],"title":"T"}` {
		t.Error(name, c.Text(), c.Normalized())
	}
}

func TestJSONSchemaValueBounds(t *testing.T) {
	for _, text := range []string{
		`{'$ref':'#'}`,
		`{'not':{'$ref':'#'}}`,
		// Each definition applies the next one twice.
		`{'$ref':'#/$defs/0','$defs':{` + repeat(60, `'#':{'allOf':[{'$ref':'%/$defs/@'},{'$ref':'%/$defs/@'}]}`, ",") + `,'60':{}}}`,
	} {
		if err := mustCompile(t, JSON, doubleQuoted(text)).Validate([]byte("1")); !errors.Is(err, errTooComplex) {
			t.Errorf("%.40s: %v", text, err)
		}
	}
}

func TestResolveURL(t *testing.T) {
	for reference, want := range map[string]string{
		"#/a%25b":       "s://h/a/b.json /a%b",
		"c.json#x":      "s://h/a/c.json x",
		"../../c/./d/":  "s://h/c/d/ ",
		"/c?q":          "s://h/c?q ",
		"//other/c":     "s://other/c ",
		"urn:shop:item": "urn:shop:item ",
	} {
		if address, fragment := resolveURL("s://h/a/b.json", reference); address+" "+fragment != want {
			t.Errorf("%s: got %s %s, want %s", reference, address, fragment, want)
		}
	}
}
