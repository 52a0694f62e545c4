package cluster

import (
	"flag"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/multiwork"
)

var redisKills = flag.Int("redis-kills", 3, "how often a node is killed during Redis transactions")

// TestRedisTransactionsSurviveKills kills each node in turn, while clients of all three run transactions over several
// shards. Every second time the node restarts at once. Otherwise the others must finish its transactions without it.
func TestRedisTransactionsSurviveKills(t *testing.T) {
	servers, inDoubt := three(t), 0
	whole := func(r *multiwork.Round, at *harness.Server) {
		t.Helper()
		harness.Eventually(t, func() error { return r.Verify(t.Context(), at.Address("redis")) })
	}
	var all []*multiwork.Round
	for round := range *redisKills {
		id := uint64(round%3 + 1)
		victim, second, third := servers[id], servers[id%3+1], servers[(id+1)%3+1]
		safe(t, second, id)
		r := multiwork.Start(t, round, 5+round%7, victim.Address("redis"), second.Address("redis"), third.Address("redis"))
		victim.Kill()
		restartsAtOnce := round%2 == 1
		if restartsAtOnce {
			victim.Restart()
		}
		inDoubt += r.Stop()
		whole(r, second)
		if !restartsAtOnce {
			victim.Restart()
		}
		whole(r, victim)
		all = append(all, r)
	}
	for _, r := range all { // a node that has returned must not repeat a step
		whole(r, servers[1])
	}
	t.Logf("%d kills have left %d transactions in doubt", *redisKills, inDoubt)
}
