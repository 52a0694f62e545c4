package cluster

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/lab"
)

var (
	chaosTime = flag.Duration("chaos", 0, "run TestChaos for this long")
	chaosSeed = flag.Uint64("seed", 1, "chooses the faults of TestChaos")
	chaosOnly = flag.String("fault", "", "only the faults whose name contains this")
)

// chaosLab is a cluster of three nodes, each with a network and a disk of its own.
type chaosLab struct {
	*lab.Lab
	t       *testing.T
	servers map[uint64]*harness.Server
	disks   map[uint64]string // mount points
}

func startChaosLab(t *testing.T, network *lab.Lab) *chaosLab {
	t.Helper()
	l := &chaosLab{Lab: network, t: t, servers: map[uint64]*harness.Server{}, disks: map[uint64]string{}}
	for id := uint64(1); id <= 3; id++ {
		var flags []string
		if id > 1 {
			flags = []string{"--cluster-join", invite(t, l.servers[1], "--listen", lab.PeerAddress(1))}
		}
		l.disks[id] = lab.MountDisk(t)
		l.servers[id] = l.Start(id, l.disks[id], "", flags...)
	}
	until(t, l.servers[1], "healthy", healthy)
	return l
}

// failure is a fault around node a; b and c are the other nodes.
type failure struct {
	name string
	// total is set if the fault leaves no majority, so clients cannot work while it lasts.
	total  bool
	inject func(l *chaosLab, a, b, c uint64) (undo func())
}

// cut returns a fault that drops matching packets between pairs of a, b and c: "ab" is
// from a to b.
func cut(match string, pairs ...string) func(l *chaosLab, a, b, c uint64) func() {
	return func(l *chaosLab, a, b, c uint64) func() {
		nodes := map[byte]uint64{'a': a, 'b': b, 'c': c}
		for _, p := range pairs {
			l.Drop(nodes[p[0]], nodes[p[1]], match)
		}
		return l.Reconnect
	}
}

var failures = []failure{
	{"cut off", false, cut("", "ab", "ba", "ac", "ca")},
	{"cut from one node", false, cut("", "ab", "ba")},
	{"cut outbound", false, cut(lab.Dialled, "ab", "ac")},
	{"cut inbound", false, cut(lab.Dialled, "ba", "ca")},
	{"cut towards one node", false, cut(lab.Dialled, "ab")},
	{"cut everywhere", true, cut("", "ab", "bc", "ca")},
	{"SIGSTOP", false, func(l *chaosLab, a, _, _ uint64) func() { l.servers[a].Freeze(); return l.servers[a].Thaw }},
	{"SIGTERM", false, func(l *chaosLab, a, _, _ uint64) func() { l.servers[a].Stop(); return l.servers[a].Restart }},
	{"SIGTERM of two", true, func(l *chaosLab, a, b, _ uint64) func() { return l.stop(a, b) }},
	{"SIGTERM of all", true, func(l *chaosLab, a, b, c uint64) func() { return l.stop(a, b, c) }},
	{"kill -9", false, func(l *chaosLab, a, _, _ uint64) func() { return l.kill(a) }},
	{"kill -9 of two", true, func(l *chaosLab, a, b, _ uint64) func() { return l.kill(a, b) }},
	{"kill -9 of all", true, func(l *chaosLab, a, b, c uint64) func() { return l.kill(a, b, c) }},
	{"disk full", false, func(l *chaosLab, a, _, _ uint64) func() { return lab.FillDisk(l.t, l.disks[a]) }},
	{"disk stalled", false, func(l *chaosLab, a, _, _ uint64) func() { return lab.StallDisk(l.t, l.disks[a]) }},
}

// kill kills nodes. The returned function restarts them together, since each waits for a
// majority.
func (l *chaosLab) kill(ids ...uint64) (undo func()) {
	for _, id := range ids {
		l.servers[id].Kill()
	}
	return func() { together(l.t, l.servers, ids, (*harness.Server).TryRestart) }
}

// stop is like kill with SIGTERM. It fails the test unless each node exits in time and with the code 0.
func (l *chaosLab) stop(ids ...uint64) (undo func()) {
	together(l.t, l.servers, ids, stopSoon)
	return func() { together(l.t, l.servers, ids, (*harness.Server).TryRestart) }
}

// TestChaos injects one fault after another under Kafka and AMQP load. While a majority is
// left, clients of the other nodes must make progress; after the fault all clients must. Each
// Kafka record must be stored once (see audit). No confirmed AMQP message may be lost, or duplicated
// without the redelivered flag.
func TestChaos(t *testing.T) {
	if *chaosTime == 0 {
		t.Skip("run by make chaos")
	}
	network := lab.Enter(t)
	if network == nil {
		return
	}
	l := startChaosLab(t, network)
	records := produce(t, l.servers[1].Kafka(), l.servers[2].Kafka(), l.servers[3].Kafka())
	messages := startQueues(t, l.servers, true)
	random := rand.New(rand.NewPCG(*chaosSeed, 0))
	chosen := slices.DeleteFunc(slices.Clone(failures), func(f failure) bool { return !strings.Contains(f.name, *chaosOnly) })
	began, rounds := time.Now(), 0
	for ; time.Since(began) < *chaosTime && !t.Failed(); rounds++ {
		if rounds%len(chosen) == 0 {
			random.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
		}
		l.endure(chosen[rounds%len(chosen)], random, records, messages)
		l.restartHung()
		messages.progress(1, 2, 3)
		records.progress(1)
		until(t, l.servers[1], "healthy", healthy)
		<-time.After(time.Duration(random.Int64N(int64(10 * time.Second))))
	}
	records.end(l.servers[1].Kafka())
	messages.end()
	t.Logf("%d faults in %s; %d Kafka records and %d AMQP messages checked",
		rounds, time.Since(began).Round(time.Second), records.total, len(messages.all))
}

// endure maintains a fault for a random time, and at least until the clients have made
// progress.
func (l *chaosLab) endure(f failure, random *rand.Rand, records *load, messages *queueLoad) {
	order := random.Perm(3)
	a, b, c := uint64(order[0]+1), uint64(order[1]+1), uint64(order[2]+1)
	over := time.After(time.Duration(random.ExpFloat64() * float64(8*time.Second)))
	l.t.Logf("%s %s: node %d (then %d, %d)", time.Now().Format(time.TimeOnly), f.name, a, b, c)
	defer f.inject(l, a, b, c)()
	if !f.total {
		began := time.Now()
		messages.progress(b, c)
		amqp := time.Since(began)
		records.progress(1)
		l.t.Logf("  AMQP works after %s, Kafka after at most %s", amqp.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
	}
	<-over
}

// restartHung restarts the nodes that exited because their disk stalled. No other exit is
// expected.
func (l *chaosLab) restartHung() {
	for id, s := range l.servers {
		// A node that is shutting down because of its disk may not have exited yet.
		eventually(l.t, "a node answers or exits", func() bool {
			_, _, code := s.CLI("", "cluster", "status")
			return code == 0 || s.Exited()
		})
		if !s.Exited() {
			continue
		}
		if log := s.Log(); !strings.Contains(log[max(len(log)-1000, 0):], "disk") {
			l.t.Fatalf("node %d has exited", id)
		}
		l.t.Logf("  node %d gave up on its disk", id)
		s.Restart()
	}
}
