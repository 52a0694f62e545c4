package redis

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
)

func TestWatchSeesAKeyThatCameAndWent(t *testing.T) {
	const aborted, ran = "*-1", "*1 +PONG"
	for name, start := range map[string]func(testing.TB) (string, *Server){"local": serveAlone, "remote": serveAtGateway} {
		address, _ := start(t)
		c, other := dial(t, address), dial(t, address)
		for _, step := range []struct{ meanwhile, want string }{
			{"ZADD w 1 a;ZPOPMIN w", aborted},
			{"SET w 1;DEL w", aborted},
			{"XADD w * a b;DEL w", aborted},
			{"ZADD w XX 1 a;DEL w", ran},
			{"ZADD x 1 a;ZPOPMIN x;SET y 1;DEL y;XADD z * a b;DEL z", ran},
		} {
			c.expect("+OK", "WATCH", "w")
			for command := range strings.SplitSeq(step.meanwhile, ";") {
				other.do(strings.Fields(command)...)
			}
			c.do("MULTI")
			c.do("PING")
			if got := c.do("EXEC"); got != step.want {
				t.Errorf("%s, after %s: got %q, want %q", name, step.meanwhile, got, step.want)
			}
		}
	}
}

func TestWatchSeesAStreamsLifetime(t *testing.T) {
	for _, start := range []func(testing.TB) (string, *Server){serveAlone, serveAtGateway} {
		address, _ := start(t)
		c := dial(t, address)
		c.doAll("XADD w * a b", "WATCH w")
		dial(t, address).expect(":1", "EXPIRE", "w", "1000")
		c.transact("*-1", "PING")
	}
}

func TestWatchSeesAPartitionThatCameAndWent(t *testing.T) {
	address, server := serveAlone(t)
	b, c := server.opts.Broker, dial(t, address)
	c.doAll("WATCH events:{1}")
	created := []metadata.TopicRef{{UUID: createTopic(t, b, "events", 2).UUID}}
	if err := broker.Await(func(done func(error)) {
		b.Metadata.DeleteTopics(nil, created, func(r []metadata.TopicResult) { done(r[0].Err) })
	}); err != nil {
		t.Fatal(err)
	}
	c.transact("*-1", "PING")
}
