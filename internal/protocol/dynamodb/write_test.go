package dynamodb

import (
	"strings"
	"testing"
)

const (
	nestedItem = `{"k":{"S":"a"},"l":{"L":[{"N":"0"},{"N":"1"},{"N":"2"}]},"m":{"M":{"x":{"N":"1"},"y":{"N":"2"}}},"n":{"N":"5"}}`
	putNested  = `,"Item":` + nestedItem
	seven      = `,"ExpressionAttributeNames":{"#x":"x"},"ExpressionAttributeValues":{":7":{"N":"7"}}`
)

// returns checks the whole answer of a write to nestedItem. attributes is "" for none.
func (c *client) returns(operation, members, returnValues, attributes string) {
	c.t.Helper()
	c.want("PutItem", putNested, "{}")
	want := "{}"
	if attributes != "" {
		want = `{"Attributes":` + attributes + `}`
	}
	if got := c.ask(operation, members+`,"ReturnValues":"`+returnValues+`"`); got != want {
		c.t.Errorf("%s %s, %s: %s, want %s", operation, members, returnValues, got, want)
	}
}

func TestUpdatedValues(t *testing.T) {
	c := newClient(t)
	for _, x := range []struct{ expression, old, written string }{
		{"SET n = :7", `{"n":{"N":"5"}}`, `{"n":{"N":"7"}}`},
		{"SET n = n", `{"n":{"N":"5"}}`, `{"n":{"N":"5"}}`},
		{"SET other = :7", ``, `{"other":{"N":"7"}}`},
		{"ADD n :7", `{"n":{"N":"5"}}`, `{"n":{"N":"12"}}`},
		{"REMOVE n, other", `{"n":{"N":"5"}}`, ``},
		{"SET m.#x = m.y + l[1]", `{"m":{"M":{"x":{"N":"1"}}}}`, `{"m":{"M":{"x":{"N":"3"}}}}`},
		{"SET m.z = if_not_exists(m.z, :7) REMOVE m.y", `{"m":{"M":{"y":{"N":"2"}}}}`, `{"m":{"M":{"z":{"N":"7"}}}}`},
		{"SET l[2] = :7 ADD l[0] n", `{"l":{"L":[{"N":"0"},{"N":"2"}]}}`, `{"l":{"L":[{"N":"5"},{"N":"7"}]}}`},
		// DynamoDB looks at the same index afterwards, whichever element is there.
		{"SET l[9] = :7", ``, ``},
		{"REMOVE l[1]", `{"l":{"L":[{"N":"1"}]}}`, `{"l":{"L":[{"N":"2"}]}}`},
	} {
		request := keyA + seven + `,"UpdateExpression":"` + x.expression + `"`
		c.returns("UpdateItem", request, updatedOld, x.old)
		c.returns("UpdateItem", request, updatedNew, x.written)
		c.returns("UpdateItem", request, allOld, nestedItem)
		c.returns("UpdateItem", request, "NONE", "")
	}
	const legacy = keyA + `,"AttributeUpdates":{"n":{"Action":"DELETE"},"m.x":{"Value":{"N":"7"}}}`
	c.returns("UpdateItem", legacy, updatedOld, `{"n":{"N":"5"}}`)
	c.returns("UpdateItem", legacy, updatedNew, `{"m.x":{"N":"7"}}`)
	c.returns("UpdateItem", keyA, updatedNew, "")
	c.returns("UpdateItem", `,"Key":{"k":{"S":"b"}},"UpdateExpression":"SET n = :7"`+seven, updatedOld, "")
	c.returns("UpdateItem", `,"Key":{"k":{"S":"c"}},"UpdateExpression":"SET n = :7"`+seven, updatedNew, `{"n":{"N":"7"}}`)
}

func TestReturnValuesOfEachOperation(t *testing.T) {
	c := newClient(t)
	const putEmpty = `,"Item":{"k":{"S":"a"}}`
	c.returns("PutItem", putEmpty, allOld, nestedItem)
	c.returns("DeleteItem", keyA, allOld, nestedItem)
	c.returns("PutItem", putEmpty, allNew, `{"k":{"S":"a"}}`) // as in release 1.0.0
	c.returns("DeleteItem", keyA, allNew, "")
	c.want("PutItem", putNested, "{}")
	for _, refused := range []string{updatedOld, updatedNew, "none"} {
		c.want("PutItem", putEmpty+`,"ReturnValues":"`+refused+`"`, "ValidationException")
		c.want("DeleteItem", keyA+`,"ReturnValues":"`+refused+`"`, "ValidationException")
	}
	c.want("UpdateItem", keyA+`,"UpdateExpression":"REMOVE n","ReturnValues":"none"`, "ValidationException")
	c.want("GetItem", keyA, nestedItem)
}

func TestPaths(t *testing.T) {
	c := newClient(t)
	update := func(expression string) string { return keyA + seven + `,"UpdateExpression":"` + expression + `"` }
	c.returns("UpdateItem", update("REMOVE l[0], l[2], l[5], m.x, m.y SET l[9] = n, l[8] = :7, n = m"), allNew,
		`{"k":{"S":"a"},"l":{"L":[{"N":"1"},{"N":"7"},{"N":"5"}]},"m":{"M":{}},"n":{"M":{"x":{"N":"1"},"y":{"N":"2"}}}}`)
	c.want("PutItem", putNested, "{}")
	for expression, want := range map[string]string{
		"SET none.x = :7": "invalid for update", "SET n.x = :7": "invalid for update", "SET m[0] = :7": "invalid for update",
		"REMOVE l.x": "invalid for update", "SET l[7].x = :7": "invalid for update", "SET k.x = :7": "part of the key",
		"SET m.x = :7 REMOVE m": "changed twice", "REMOVE m, m.x": "changed twice", "REMOVE l[0], l[0]": "changed twice",
		"REMOVE l[-1]": "Invalid expression", "REMOVE l[99999999999999999999]": "Invalid expression", "REMOVE m.": "Invalid expression",
	} {
		c.want("UpdateItem", update(expression), want)
	}
	deepest := strings.Repeat(`{"L":[`, maxDepth) + `{"N":"1"}` + strings.Repeat(`]}`, maxDepth)
	c.want("UpdateItem", keyA+`,"UpdateExpression":"SET m.x = :v","ExpressionAttributeValues":{":v":`+deepest+`}`, "Nesting Levels")
	c.want("Scan", seven+`,"FilterExpression":"m.#x = l[1] AND attribute_exists(l[2]) AND attribute_not_exists(l[3].x)"`, nestedItem)
	c.want("Query", seven+`,"KeyConditionExpression":"k.x = :7"`, "missed key schema element")
}

func TestDeletingAttributesCreatesNoItem(t *testing.T) {
	c := newClient(t)
	const missing = `,"Key":{"k":{"S":"missing"}}`
	c.want("UpdateItem", missing+`,"AttributeUpdates":{"n":{"Action":"DELETE"}}`, "{}")
	if got := c.ask("GetItem", missing); got != "{}" {
		t.Errorf("the item exists: %s", got)
	}
	c.want("UpdateItem", missing+`,"AttributeUpdates":{"n":{"Action":"DELETE"},"m":{"Value":{"N":"7"}}}`, "{}")
	c.want("GetItem", missing, `"m":{"N":"7"}`)
}
