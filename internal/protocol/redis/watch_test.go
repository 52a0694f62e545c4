package redis

import (
	"strings"
	"testing"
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
