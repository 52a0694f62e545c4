package cluster

import (
	"flag"
	"testing"

	"github.com/polylog-mq/polylog/test/sharework"
)

var shareKills = flag.Int("share-kills", 1, "how often a node is killed under a share group")

// TestShareGroupOutlivesNodes kills one node after the other under a share group.
func TestShareGroupOutlivesNodes(t *testing.T) {
	t.Parallel()
	servers := three(t)
	defer func() {
		if t.Failed() {
			for _, s := range servers {
				t.Log(s.CLI("", "cluster", "status", "-o", "wide"))
			}
		}
	}()
	load := sharework.Start(t, servers[1].Kafka(), servers[2].Kafka(), servers[3].Kafka())
	for round := range uint64(*shareKills) {
		victim := servers[1+round%3]
		load.Progress(500)
		victim.Kill()
		load.Progress(500)
		victim.Restart()
		until(t, victim, "healthy", healthy)
	}
	load.End()
}
