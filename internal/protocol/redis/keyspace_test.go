package redis

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// counting is an Authorizer that counts its checks. If restricted, it hides the keys that begin
// with "x".
type counting struct {
	restricted bool
	judged     atomic.Int64
}

func (c *counting) Authorize(_ access.Principal, a access.Action, r access.Resource) error {
	if a != access.Describe || r.Type != access.Topic {
		return nil
	}
	c.judged.Add(1)
	if c.restricted && strings.HasPrefix(r.Name, "x") {
		return access.ErrDenied
	}
	return nil
}

func (c *counting) DescribesAll(access.Principal, string) bool { return !c.restricted }

func createStreams(t *testing.T, b *broker.Broker, names []string) {
	answers := make(chan error, len(names))
	for _, name := range names {
		b.CreateStream(nil, "", name, func(_ *shard.Topic, _ bool, err error) { answers <- err })
	}
	for range names {
		if err := <-answers; err != nil {
			t.Fatal(err)
		}
	}
}

// TestKeyspaceCost: SCAN, DBSIZE and INFO do not look at every stream.
func TestKeyspaceCost(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	var names []string
	for i := range 300 {
		names = append(names, fmt.Sprint("s", i), fmt.Sprint("x", i))
	}
	createStreams(t, b, names)
	for _, x := range []struct {
		by   *counting
		keys int
	}{{&counting{}, 601}, {&counting{restricted: true}, 301}} {
		address, _ := serveOver(t, b, x.by)
		c := dial(t, address)
		c.do("SET", "value", "1")
		c.expect(fmt.Sprint(":", x.keys), "DBSIZE")
		if !x.by.restricted && x.by.judged.Load() > 0 {
			t.Errorf("the first DBSIZE judged %d keys", x.by.judged.Load())
		}
		x.by.judged.Store(0)
		c.expectPart(fmt.Sprint("db0:keys=", x.keys, ","), "INFO")
		c.do("SCAN", "0", "COUNT", "10")
		if n := x.by.judged.Load(); n > 30 {
			t.Errorf("restricted %t: INFO and SCAN judged %d keys", x.by.restricted, n)
		}
		var seen []string
		for cursor := "0"; cursor != "0" || seen == nil; {
			c.send("SCAN", cursor, "COUNT", "70")
			lines := c.answer()
			for i := 5; i < len(lines); i += 2 {
				seen = append(seen, lines[i])
			}
			cursor = lines[2]
		}
		slices.Sort(seen)
		if len(seen) != x.keys || len(slices.Compact(seen)) != x.keys {
			t.Errorf("restricted %t: SCAN returned %d keys, want %d distinct ones", x.by.restricted, len(seen), x.keys)
		}
		c.do("XADD", "new", "*", "a", "b")
		c.expect(fmt.Sprint(":", x.keys+1), "DBSIZE")
		c.do("DEL", "new")
		c.expect(fmt.Sprint(":", x.keys), "DBSIZE")
	}
}

// TestValuesAreListedInOrder: SCAN returns each value once, also after overwrites and deletes,
// and RANDOMKEY does not look at every key.
func TestValuesAreListedInOrder(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	createStreams(t, b, []string{"s1", "s2"})
	by := &counting{}
	address, _ := serveOver(t, b, by)
	c := dial(t, address)
	want := []string{"s1", "s2"}
	for i := range 300 {
		name := fmt.Sprint("v", i)
		c.do("SET", name, "1")
		c.do("SET", name, "2")
		if i%3 == 0 {
			c.do("DEL", name)
			continue
		}
		want = append(want, name)
	}
	var seen []string
	for cursor := "0"; cursor != "0" || seen == nil; {
		c.send("SCAN", cursor, "COUNT", "7")
		lines := c.answer()
		for i := 5; i < len(lines); i += 2 {
			seen = append(seen, lines[i])
		}
		cursor = lines[2]
	}
	slices.Sort(want)
	slices.Sort(seen)
	if !slices.Equal(seen, want) {
		t.Errorf("SCAN returned %v", seen)
	}
	by.judged.Store(0)
	random := map[string]bool{}
	for range 100 {
		c.send("RANDOMKEY")
		name := c.answer()[1]
		random[name] = true
		if !slices.Contains(want, name) {
			t.Fatalf("RANDOMKEY returned %q", name)
		}
	}
	if n := by.judged.Load(); n > 100 || len(random) < 3 {
		t.Errorf("100 RANDOMKEYs judged %d keys and returned %d different ones", n, len(random))
	}
}
