package amqpdata

import (
	"errors"
	"reflect"
	"testing"
)

// table is valid unless it begins with a zero.
type table []byte

func (t table) Valid() bool { return len(t) == 0 || t[0] != 0 }

func TestProperties(t *testing.T) {
	p := Properties[table]{
		Flags:       HasContentType | HasHeaders | HasDeliveryMode | HasPriority | HasTimestamp | HasClusterID,
		ContentType: []byte("text/plain"), Headers: table("headers"),
		DeliveryMode: 2, Priority: 9, Timestamp: 12345, ClusterID: []byte("c"),
	}
	b := p.AppendTo(nil)
	var got Properties[table]
	if err := got.Parse(b); err != nil || !reflect.DeepEqual(got, p) {
		t.Fatalf("got %+v, err %v", got, err)
	}
	for i := range b {
		if got.Parse(b[:i]) == nil {
			t.Errorf("accepted with %d of %d bytes", i, len(b))
		}
	}
	if got.Parse([]byte{0, 1, 0, 0}) == nil {
		t.Error("accepted with a second word of flags")
	}
	p.Headers = table{0}
	if err := got.Parse(p.AppendTo(nil)); !errors.Is(err, ErrMalformed) {
		t.Errorf("a table that is not valid: %v", err)
	}
}

func TestOverlay(t *testing.T) {
	p := Properties[table]{Flags: HasHeaders | HasPriority | HasType, Headers: table("old"), Priority: 1, Type: []byte("kept")}
	p.Overlay(&Properties[table]{
		Flags:     HasHeaders | HasPriority | HasTimestamp,
		Headers:   table("new"),
		Priority:  2,
		Timestamp: 3,
		Type:      []byte("unset"),
	})
	want := Properties[table]{
		Flags: HasHeaders | HasPriority | HasType | HasTimestamp, Headers: table("new"), Priority: 2, Timestamp: 3, Type: []byte("kept"),
	}
	if !reflect.DeepEqual(p, want) {
		t.Errorf("got %+v, want %+v", p, want)
	}
}
