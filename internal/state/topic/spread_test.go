package topic

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// fourShards has two shards on nodes 1 to 3, and two on nodes 4 to 6.
var fourShards = Spread{
	{1, 1, []record.NodeID{1, 2, 3}}, {2, 2, []record.NodeID{1, 2, 3}}, {3, 4, []record.NodeID{4, 5, 6}}, {4, 5, []record.NodeID{4, 5, 6}},
}

func TestSpread(t *testing.T) {
	same := []record.NodeID{1, 2, 3}
	old, id := uuid("old", 1), uuid("new", 1)
	create := func(partitions int32, s Spread) CatalogCommand {
		return &CreateTopic{UUID: id, Name: "new", Partitions: partitions, Config: []Config{}, Spread: s}
	}
	for name, c := range map[string]struct {
		cmd  CatalogCommand
		want string
	}{
		"a released command fills the emptiest shards": {create(4, nil), "[2 2 2 1]"},
		"each shard once, and the nodes in turn":       {create(4, fourShards), "[2 3 1 4]"},
		"then the leaders in turn":                     {create(3, Spread{{1, 1, same}, {2, 1, same}, {3, 1, same}, {4, 2, same}}), "[2 4 1]"},
		"released growth":                              {&CreatePartitions{UUID: old, Count: 3}, "[1 2 2]"},
		"growth counts the old partitions":             {&CreatePartitions{UUID: old, Count: 4, Spread: fourShards}, "[1 3 2 4]"},
		"resharding":                                   {&Reshard{UUID: old, Next: 1, Steps: EvenLineage(1, 1).Scale(2), Spread: fourShards}, "[1 3]"},
		"a mirror grows":                               {&ChangeMirror{UUID: uuid("mirror", 1), Job: 7, Partitions: 3, Spread: fourShards}, "[1 3 2]"},
		"given shards win":                             {&CreateTopic{UUID: id, Name: "new", Partitions: 2, Config: []Config{}, Shards: []record.ShardID{4}, Spread: fourShards}, "[4 4]"},
	} {
		catalog := unevenCatalog(t)
		logged, err := DecodeCatalogCommand(c.cmd.AppendTo(nil))
		if err != nil || !reflect.DeepEqual(logged, c.cmd) {
			t.Fatalf("%s: it is read back as %+v, %v", name, logged, err)
		}
		r, err := catalog.Apply(1, logged)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var shards []record.ShardID
		for _, p := range r.Topic.Partitions {
			shards = append(shards, p.Shard)
		}
		if fmt.Sprint(shards) != c.want {
			t.Errorf("%s: the shards are %v, want %s", name, shards, c.want)
		}
	}
}

// unevenCatalog returns a catalog whose shards have 3, 0, 9 and 9 partitions.
func unevenCatalog(t *testing.T) *Catalog {
	c, first := NewCatalog(), []record.ShardID{1}
	for _, cmd := range []CatalogCommand{
		&Bootstrap{Shards: []record.ShardID{1, 2, 3, 4}},
		&CreateTopic{UUID: uuid("old", 1), Name: "old", Partitions: 1, Shards: first},
		&CreateTopic{UUID: uuid("other", 1), Name: "other", Partitions: 1, Shards: first},
		&CreateTopic{UUID: uuid("mirror", 1), Name: "mirror", Partitions: 1, Shards: first, Mirror: Mirror{Job: 7, Phase: Copying}},
		&CreateTopic{UUID: uuid("wide", 1), Name: "wide", Partitions: 18, Shards: []record.ShardID{3, 4}},
	} {
		if _, err := c.Apply(1, cmd); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestSpreadFormat(t *testing.T) {
	cmd := &CreatePartitions{UUID: UUID{9}, Count: 2, Spread: Spread{{5, 2, []record.NodeID{1, 2, 3}}}}
	if got, want := fmt.Sprintf("%x", cmd.AppendTo(nil)), "3501050203010203"+"0509000000000000000000000000000000"+"04"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if _, err := unevenCatalog(t).Apply(1, cmd); !errors.Is(err, ErrInvalidPartitions) {
		t.Errorf("a spread over an unknown shard: %v", err)
	}
	if _, err := DecodeCatalogCommand((&DeleteTopic{}).AppendTo(fourShards.appendTo(nil))); err == nil {
		t.Error("a deletion with a spread is decoded")
	}
}
