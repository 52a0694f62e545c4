package redis

import (
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
)

// An XADD races with the deletion of its stream at the end that the stream had before. The entry prevents the
// deletion, or lands in a new stream.
func TestAddWhileSealed(t *testing.T) {
	t.Parallel()
	address, s := serve(t)
	b, adder := s.opts.Broker, dial(t, address)
	for round := range 100 {
		key := "s" + strconv.Itoa(round)
		adder.do("XADD", key, "*", "n", "old")
		view := b.Metadata.TopicOf("", key)
		deleted, err := broker.AwaitValue(func(done func(bool, error)) {
			b.DeleteTopicIfEnd(nil, view, 1, done)
			for range round % 4 { // so that either may come first
				adder.do("PING")
			}
			if reply := adder.do("XADD", key, "*", "n", "new"); strings.HasPrefix(reply, "-") {
				t.Errorf("round %d: XADD answers %q", round, reply)
			}
		})
		entries := adder.do("XRANGE", key, "-", "+")
		if err != nil || !strings.Contains(entries, "new") || strings.Contains(entries, "old") == deleted {
			t.Fatalf("round %d: the stream has %q; deleted: %t, %v", round, entries, deleted, err)
		}
	}
}
