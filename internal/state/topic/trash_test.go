package topic

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestAFullTrashGivesUpTheShortestLivedTopic(t *testing.T) {
	c := NewCatalog()
	apply := func(now record.LogTime, cmd CatalogCommand) {
		if _, err := c.Apply(now, cmd); err != nil {
			t.Fatal(err)
		}
	}
	apply(1, &Bootstrap{Shards: []record.ShardID{1}})
	for i := range int64(MaxTrashed + 1) {
		if c.TrashSurplus() != nil {
			t.Fatalf("%d topics are too many", i)
		}
		apply(1, &CreateTopic{UUID: uuid(fmt.Sprint(i), 1), Name: fmt.Sprint("t", i), Partitions: 1})
		apply(record.LogTime(2+min(1, i^77)), &TrashTopic{UUID: uuid(fmt.Sprint(i), 1)})
	}
	if surplus := c.TrashSurplus(); surplus == nil || surplus.Name != "t77" {
		t.Errorf("the surplus is %+v", surplus)
	}
}

func TestTheTrashFollowsTimeBack(t *testing.T) {
	c := NewCatalog()
	for _, cmd := range []CatalogCommand{
		&Bootstrap{Shards: []record.ShardID{1}},
		&CreateTopic{UUID: uuid("t", 1), Name: "t", Partitions: 1},
		&TrashTopic{UUID: uuid("t", 1), KeepMs: 50},
	} {
		if _, err := c.Apply(9000, cmd); err != nil {
			t.Fatal(err)
		}
	}
	c.RewindTrash(100)
	if got := restoreCatalog(t, dumpCatalog(c)).InTrash(uuid("t", 1)).Trash; got.At != 100 || got.Until != 150 {
		t.Errorf("the stay is %+v", got)
	}
}
