package crash

import (
	"net"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/multiwork"
)

// TestRedisTransactionsSurviveKills kills a single node during transactions over several shards. Even the first read that
// it answers after its restart must not show a part of one.
func TestRedisTransactionsSurviveKills(t *testing.T) {
	rng, s := random(t), harness.Start(t)
	address, inDoubt := s.Address("redis"), 0
	var all []*multiwork.Round
	for round := range *rounds {
		r := multiwork.Start(t, round, 2+rng.IntN(30), address)
		s.Kill()
		inDoubt += r.Stop()
		if err := r.Check(firstRead(t, s, r)); err != nil {
			t.Fatalf("at the first read after kill %d:\n%v", round+1, err)
		}
		all = append(all, r)
	}
	for _, r := range all { // a later start must not repeat a step
		if err := r.Verify(t.Context(), address); err != nil {
			t.Errorf("at the end:\n%v", err)
		}
	}
	t.Logf("%d kills have left %d transactions in doubt", *rounds, inDoubt)
}

// firstRead restarts the server, and reads a round's keys without waiting until the server says that it is ready.
func firstRead(t *testing.T, s *harness.Server, r *multiwork.Round) (counts multiwork.Counts) {
	t.Helper()
	address, started := s.Address("redis"), make(chan error, 1)
	go func() { started <- s.TryRestart() }()
	defer func() {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}()
	harness.EventuallyEvery(t, time.Millisecond, func() error {
		probe, err := new(net.Dialer).DialContext(t.Context(), "tcp", address) // go-redis would pause after a refusal
		if err != nil {
			return err
		}
		_ = probe.Close()
		counts, err = r.Read(t.Context(), address)
		return err
	})
	return counts
}
