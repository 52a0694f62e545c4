package inspect

import (
	"cmp"
	"encoding/json"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestFilter(t *testing.T) {
	r := &record.Record{Key: []byte("A-58213"), Value: []byte(`{"total":5200,"card":{"brand":"visa"},"items":[{"sku":"LAMP 7"}],"id":9007199254740993,"gone":null}`)}
	r.Headers.Add("x-app", []byte("checkout-web"))
	for text, want := range map[string]bool{
		"":                            true,
		"VISA":                        true,
		"visa mastercard":             false,
		`"LAMP 7"`:                    true,
		`"lamp  7"`:                   false,
		`"brand":"visa"`:              true,
		`"brand":"amex"`:              false,
		`brand":"vi`:                  true,
		`total":5200`:                 true,
		"x-app":                       true,
		"key:58213":                   true,
		"key:visa":                    false,
		"header.x-app:web":            true,
		"header.X-App:":               true,
		"header.x-app:mobile":         false,
		"$.total>5000":                true,
		"$.total>=5200 $.total<=5200": true,
		"$.total<900":                 false,
		"$.card.brand=visa":           true,
		"$.card.brand!=visa":          false,
		"$.card~VISA":                 true,
		"$.items[0].sku~lamp":         true,
		"$.items[1].sku":              false,
		"$.items.0":                   true,
		"$.id=9007199254740993":       true,
		"$.id=9007199254740992":       false,
		"$.gone=null":                 true,
		"$.total.more":                false,
		`"open`:                       false,
	} {
		f, err := ParseFilter(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := f(r); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
	if _, err := ParseFilter("$.a!5"); err == nil {
		t.Error("a comparison that there is not")
	}
}

func TestChanges(t *testing.T) {
	doc := []byte(`{ "id":9007199254740993, "a":[ 0, {"b":"x"} ], "\u0063":true, "a b":1.50 }`)
	for _, c := range []struct{ changes, want string }{
		{`[{"path":["a","1","b"],"to":"\"y\""}]`, `{ "id":9007199254740993, "a":[ 0, {"b":"y"} ], "\u0063":true, "a b":1.50 }`},
		{`[{"path":["c"],"to":"false"},{"path":["a","0"],"to":"7"}]`, `{ "id":9007199254740993, "a":[ 7, {"b":"x"} ], "\u0063":false, "a b":1.50 }`},
		{`[{"path":["nope"],"to":"1"}]`, ""},
		{`[{"path":["a"],"to":"1"}]`, ""},
		{`[{"path":["c"],"to":"tru"}]`, ""},
	} {
		var changes []Change
		got, err := doc, json.Unmarshal([]byte(c.changes), &changes)
		for _, change := range changes {
			err = cmp.Or(err, change.Check())
			if err == nil {
				got, err = change.Apply(got)
			}
		}
		if string(got) != c.want && c.want != "" || (err == nil) != (c.want != "") {
			t.Errorf("%s: %s, %v", c.changes, got, err)
		}
	}
	if _, err := (Change{Path: []string{"a"}, To: "1"}).Apply([]byte("no JSON")); err == nil {
		t.Error("text was changed")
	}
}
