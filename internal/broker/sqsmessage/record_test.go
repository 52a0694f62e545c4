package sqsmessage

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// recordOf returns a record with these header names and values.
func recordOf(headers ...[2]string) *record.Record {
	r := &record.Record{Value: []byte("body")}
	for _, h := range headers {
		r.Headers.Add(h[0], []byte(h[1]))
	}
	return r
}

func attributesOf(m Received) map[string]string {
	all := map[string]string{}
	for _, a := range m.Attributes {
		all[a.Name] += fmt.Sprintf("%s %s", a.Type, a.Value)
	}
	return all
}

// sentHeaders returns the headers of a message from "ann" with these names, types and values.
func sentHeaders(attributes ...[3]string) (headers [][2]string) {
	var m Received
	for _, a := range attributes {
		m.add(a[0], a[1], []byte(a[2]))
	}
	for name, value := range (&Message{Attributes: m.Attributes, Sender: "ann"}).Record(1).Headers.All() {
		headers = append(headers, [2]string{string(name), string(value)})
	}
	return headers
}

func TestForwardedAttributesKeepTheirTypes(t *testing.T) {
	sent := sentHeaders(
		[3]string{"count", "Number.int", "7"}, [3]string{"zip", "String", "10115"}, [3]string{"raw", "Binary.png", "text"},
		[3]string{headerSender, "String.x", "bob"}, [3]string{headerTypes, "String", `["Number"]`},
	)
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		want := map[string]string{
			"count": "Number.int 7", "zip": "String 10115", "raw": "Binary.png text", "hop": "String 1",
			headerSender: "String.x bob", headerTypes: `String ["Number"]`,
		}
		dropped := []string{"", "count", "zip", "raw"}[rng.IntN(4)]
		delete(want, dropped)
		headers := slices.DeleteFunc(append(slices.Clone(sent), [2]string{"hop", "1"}), func(h [2]string) bool { return h[0] == dropped })
		rng.Shuffle(len(headers), func(i, j int) { headers[i], headers[j] = headers[j], headers[i] })
		if m := FromRecord(recordOf(headers...), 1); !maps.Equal(attributesOf(m), want) || m.Sender != "ann" {
			t.Fatalf("%q is read as %q from %s", headers, attributesOf(m), m.Sender)
		}
	}
}

func TestForwardedTextIsNoNumber(t *testing.T) {
	headers := sentHeaders([3]string{"count", "Number", "7"})
	headers[len(headers)-1][1] = "many"
	if got := attributesOf(FromRecord(recordOf(headers...), 1)); got["count"] != "String many" {
		t.Errorf("attributes: %q", got)
	}
}

// Records written by commit 2fcfbc7 stay readable, and that commit can read new records. It
// stores attribute types by position, skips headers whose names are not valid attribute names,
// and accepted any text as a Number.
func TestTypesByPosition(t *testing.T) {
	old := [][2]string{{headerSender, "ann"}, {headerTypes, `["Number","Binary"]`}, {"count", "many"}, {"raw", "text"}}
	got := attributesOf(FromRecord(recordOf(old...), 1))
	if !maps.Equal(got, map[string]string{"count": "Number many", "raw": "Binary text"}) {
		t.Errorf("attributes: %q", got)
	}
	sent := sentHeaders([3]string{"count", "Number", "many"}, [3]string{"raw", "Binary", "text"})
	if isAttributeName(sent[1][0]) || !slices.Equal(slices.Delete(slices.Clone(sent), 1, 2), old) {
		t.Errorf("a node of 2fcfbc7 would misread %q", sent)
	}
}
