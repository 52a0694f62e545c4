package topic

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// TestAliasFormat checks the encoding against docs/format/topic.md. A CreateTopic without
// Distinct assigns no alias.
func TestAliasFormat(t *testing.T) {
	c := NewCatalog()
	stream := func(name string, id byte, distinct bool) *CreateTopic {
		return &CreateTopic{UUID: UUID{id}, Name: name, Partitions: 1, Config: []Config{}, Attributes: []byte{1}, Distinct: distinct}
	}
	last := stream("a+b", 3, true)
	for _, cmd := range []CatalogCommand{&Bootstrap{Shards: []record.ShardID{1}}, stream("a:b", 1, false), stream("a/b", 2, false), last} {
		if _, err := c.Apply(1, cmd); err != nil {
			t.Fatal(err)
		}
	}
	logged := last.AppendTo(nil)
	if got := hex.EncodeToString(logged); got != "150a0101030000000000000000000000000000000003612b620200" {
		t.Errorf("the command is %s", got)
	}
	if decoded, err := DecodeCatalogCommand(logged); err != nil || !reflect.DeepEqual(decoded, CatalogCommand(last)) {
		t.Errorf("it is decoded as %+v, %v", decoded, err)
	}
	if page, _ := c.encodePage(nil, catalogPage{kind: pageAlias, topic: 3}); string(page) != "\x01\x0ca.b-300273da" {
		t.Errorf("the page is %q", page)
	}
	if alias := c.Lookup("", "a/b").Alias; alias != "" {
		t.Errorf("the older command gives the alias %s", alias)
	}
}
