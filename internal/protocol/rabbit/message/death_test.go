package message

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

func TestDeathsInTheHeadersTable(t *testing.T) {
	copies := field.Array(nil).Append(field.Value{Tag: field.TagString, Raw: []byte("copy")})
	p := field.Properties{
		Flags: field.HasHeaders | field.HasExpiration, Expiration: []byte("50"),
		Headers: field.Table(nil).AppendString("mine", "x").AppendString("x-death", "not mine").AppendArray("CC", copies),
	}
	history := []deadletter.Death{
		{Queue: "b", Reason: "rejected", Count: 2, Time: 3000, Exchange: "y", Keys: []string{"k2"}},
		{Queue: "a", Reason: "expired", Count: 1, Time: 2000, Exchange: "x", Keys: []string{"k1", "copy"}, Rekeyed: true},
	}
	var c Converter
	m := Message{Key: []byte("other"), Properties: p.AppendTo(nil)}
	c.annotate(&m, history, 0)
	var got field.Properties
	if err := got.Parse(m.Properties); err != nil {
		t.Fatal(err)
	}
	want := `{"mine":"x","x-death":[` +
		`{"count":2,"reason":"rejected","queue":"b","time":3,"exchange":"y","routing-keys":["k2"]},` +
		`{"count":1,"reason":"expired","queue":"a","time":2,"exchange":"x","routing-keys":["k1","copy"],"original-expiration":"50"}],` +
		`"x-first-death-exchange":"x","x-first-death-queue":"a","x-first-death-reason":"expired",` +
		`"x-last-death-exchange":"y","x-last-death-queue":"b","x-last-death-reason":"rejected"}`
	if text := string(appendJSON(nil, field.Value{Tag: field.TagTable, Raw: got.Headers})); text != want {
		t.Errorf("headers\n%s, want\n%s", text, want)
	}
	if got.Flags&field.HasExpiration != 0 {
		t.Error("the expiration is still there")
	}
	plain := field.Properties{Flags: field.HasExpiration, Expiration: []byte("9")}
	m = Message{Key: []byte("k"), Properties: plain.AppendTo(nil)}
	c.annotate(&m, nil, 3)
	if err := got.Parse(m.Properties); err != nil || string(got.Expiration) != "9" {
		t.Fatalf("%+v, %v", got, err)
	}
	if n, _ := mustGet(t, got.Headers, "x-delivery-count").Int(); n != 3 {
		t.Errorf("delivered %d times", n)
	}
}

// Of several x-death entries for one queue and reason, the first is kept.
func TestDeathsToldTwice(t *testing.T) {
	entry := func(queue string) field.Table {
		return field.Table(nil).AppendString("queue", queue).AppendString("reason", "expired")
	}
	var told field.Array
	for _, e := range []field.Table{entry("a"), entry("b").AppendInt("count", 5), entry("a"), entry("b").AppendInt("count", 7), entry("a")} {
		told = told.Append(field.Value{Tag: field.TagTable, Raw: e})
	}
	p := field.Properties{Flags: field.HasHeaders, Headers: field.Table(nil).AppendArray("x-death", told)}
	var c Converter
	m := Message{Properties: p.AppendTo(nil)}
	c.annotate(&m, []deadletter.Death{{Queue: "a", Reason: "expired", Count: 1}}, 0)
	var got field.Properties
	if err := got.Parse(m.Properties); err != nil {
		t.Fatal(err)
	}
	want := `[{"queue":"a","reason":"expired","count":4},{"queue":"b","reason":"expired","count":5}]`
	if text := string(appendJSON(nil, mustGet(t, got.Headers, "x-death"))); text != want {
		t.Errorf("%s, want %s", text, want)
	}
}

// When a client republishes a dead letter, the counts in its x-death entries continue from
// their earlier values.
func TestDeathsThatAClientTellsOf(t *testing.T) {
	entry := func(queue, reason string, count int64) field.Value {
		return field.Value{
			Tag: field.TagTable,
			Raw: field.Table(nil).AppendInt("count", count).AppendString("queue", queue).AppendString("reason", reason),
		}
	}
	told := field.Array(nil).Append(entry("a", "expired", 4)).Append(entry("b", "rejected", 2)).Append(entry("b", "expired", 1))
	p := field.Properties{
		Flags:   field.HasHeaders,
		Headers: field.Table(nil).AppendArray("x-death", told).AppendString("x-first-death-queue", "a"),
	}
	var c Converter
	m := Message{Properties: p.AppendTo(nil)}
	c.annotate(&m, nil, 1)
	var got field.Properties
	show := func() string {
		t.Helper()
		if err := got.Parse(m.Properties); err != nil {
			t.Fatal(err)
		}
		return string(appendJSON(nil, field.Value{Tag: field.TagTable, Raw: got.Headers}))
	}
	old := `{"count":4,"queue":"a","reason":"expired"},`
	if text, want := show(), `{"x-death":[`+old+`{"count":2,"queue":"b","reason":"rejected"},{"count":1,"queue":"b","reason":"expired"}],`+
		`"x-first-death-queue":"a","x-delivery-count":1}`; text != want {
		t.Errorf("returned: %s, want\n%s", text, want)
	}
	m = Message{Properties: p.AppendTo(nil)}
	c.annotate(&m, []deadletter.Death{{Queue: "b", Reason: "rejected", Count: 1, Exchange: "x"}}, 0)
	if text, want := show(), `{"x-first-death-queue":"a","x-death":[{"queue":"b","reason":"rejected","count":3},`+old+
		`{"count":1,"queue":"b","reason":"expired"}],"x-last-death-exchange":"x","x-last-death-queue":"b","x-last-death-reason":"rejected"}`; text != want {
		t.Errorf("dead again: %s, want\n%s", text, want)
	}
}

func mustGet(t *testing.T, tab field.Table, name string) field.Value {
	t.Helper()
	v, ok := tab.Get(name)
	if !ok {
		t.Fatalf("no field %s", name)
	}
	return v
}
