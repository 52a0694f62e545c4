package cluster

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// throttle is a proxy in front of a node. While it is on, each connection carries 80 KiB/s
// towards the node: enough for heartbeats and reports, which have their own connections, but
// not for log replication.
type throttle struct {
	address string
	on      atomic.Bool
}

func startThrottle(t *testing.T, target string) *throttle {
	t.Helper()
	p := &throttle{address: harness.Reserve(t)}
	l, err := net.Listen("tcp", p.address)
	check(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go p.forward(conn, target)
		}
	}()
	return p
}

func (p *throttle) forward(from net.Conn, target string) {
	defer from.Close()
	to, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer to.Close()
	go func() {
		defer from.Close()
		_, _ = io.Copy(from, to) // either side may close
	}()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, err := io.CopyN(to, from, 4<<10); err != nil {
			return
		}
		if p.on.Load() {
			<-tick.C
		}
	}
}

// readiness returns the status and the text of /readyz.
func readiness(t *testing.T, s *harness.Server) (int, string) {
	t.Helper()
	resp, err := http.Get(s.HTTP() + "/readyz")
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, string(text)
}

// TestALaggingNode: status, readiness and safe-to-stop agree on a node that answers but is behind.
func TestALaggingNode(t *testing.T) {
	t.Parallel()
	first := harness.Start(t, fewShards...)
	join(t, invite(t, first, "--listen", harness.Reserve(t)))
	listen := harness.Reserve(t)
	link := startThrottle(t, listen)
	slow := join(t, invite(t, first), "--cluster-listen", listen, "--cluster-advertise", link.address)
	until(t, first, "healthy", healthy)
	eventually(t, "node 3 leads nothing", func() bool {
		_, _, code := first.CLI("", "cluster", "drain", "3")
		return code == 0
	})

	link.on.Store(true)
	addEntries(t, first, strings.Repeat("x", 64<<10), 300)
	eventually(t, "all three say that node 3 is behind", func() bool {
		const behind = "node 3 is behind"
		_, refusal, _ := first.CLI("", "cluster", "safe-to-stop", "2")
		st := statusOf(t, first)
		code, text := readiness(t, slow)
		return strings.Contains(refusal, behind) && st.Health == "degraded" && strings.Contains(st.Why, behind) &&
			code == http.StatusServiceUnavailable && strings.Contains(text, behind)
	})
	safe(t, first, 3)
	eventually(t, "node 1 is ready", func() bool { code, _ := readiness(t, first); return code == http.StatusOK })

	link.on.Store(false)
	until(t, first, "healthy again", healthy)
	safe(t, first, 2)
	eventually(t, "node 3 is ready", func() bool { code, _ := readiness(t, slow); return code == http.StatusOK })
}
