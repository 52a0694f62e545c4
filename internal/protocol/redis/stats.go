package redis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// commandStats counts the calls of a command, for INFO.
type commandStats struct {
	calls, rejected, failed atomic.Int64
	// spent is the total time of the calls in ns, including waits for commits and excluding
	// time blocked.
	spent atomic.Int64
}

// streak is a run of consecutive calls of one command on a connection. The calls are counted
// and timed together, so that a pipeline does not read the clock and update a shared counter
// for each call.
type streak struct {
	command *command
	calls   int64
	began   time.Time
}

// track ends the current streak unless it is for c, and starts a new one unless c is nil.
func (s *session) track(c *command) {
	was := s.streak
	if was.command == c {
		return
	}
	now := s.server.opts.Clock.Now()
	if was.command != nil {
		was.command.stats.calls.Add(was.calls)
		was.command.stats.spent.Add(int64(now.Sub(was.began)))
	}
	s.streak = streak{command: c, began: now}
	if c != nil {
		s.about.latest.Store(c)
		s.about.at.Store(now.UnixMilli())
	}
}

// tally counts by name. Any goroutine may use it.
type tally struct {
	mu     sync.Mutex
	counts map[string]int64
}

func (t *tally) add(name string, n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int64{}
	}
	t.counts[name] += n
}

func (t *tally) all() map[string]int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.counts)
}

// countError counts an error reply by its code, and for the command that it answers.
func (s *session) countError(text string) {
	code, _, _ := strings.Cut(text, " ")
	s.server.errors.add(code, 1)
	if s.answering != nil {
		s.answering.stats.failed.Add(1)
	}
}

// every returns the commands and their subcommands, by name.
func (t *table) every() (list []*command) {
	for _, c := range t.all() {
		list = append(list, c)
		for i := range c.subs {
			list = append(list, &c.subs[i])
		}
	}
	return list
}

func infoStats(s *session) string {
	var calls, failures int64
	for _, c := range s.server.table.every() {
		calls += c.stats.calls.Load()
	}
	for _, n := range s.server.errors.all() {
		failures += n
	}
	return fmt.Sprintf("total_connections_received:%d\r\ntotal_commands_processed:%d\r\nevicted_keys:0\r\ntotal_error_replies:%d\r\n",
		s.server.accepted.Load(), calls, failures) + infoChannels(s)
}

func infoCommands(s *session) string {
	var text strings.Builder
	for _, c := range s.server.table.every() {
		calls, rejected, usec := c.stats.calls.Load(), c.stats.rejected.Load(), c.stats.spent.Load()/1000
		if calls+rejected > 0 {
			fmt.Fprintf(&text, "cmdstat_%s:calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d\r\n",
				c.full, calls, usec, float64(usec)/float64(max(calls, 1)), rejected, c.stats.failed.Load())
		}
	}
	return text.String()
}

func infoErrors(s *session) string {
	var text strings.Builder
	counts := s.server.errors.all()
	for _, code := range slices.Sorted(maps.Keys(counts)) {
		if counts[code] > 0 {
			fmt.Fprintf(&text, "errorstat_%s:count=%d\r\n", code, counts[code])
		}
	}
	return text.String()
}

func infoClients(s *session) string {
	open := s.server.gate.Open()
	keys, groupKeys := map[string]bool{}, map[string]bool{}
	blocked := 0
	for _, c := range open {
		a := &c.session.about
		a.mu.Lock()
		for _, key := range a.blockedOn {
			keys[string(key)] = true
			if a.latest.Load().has(write) {
				groupKeys[string(key)] = true
			}
		}
		blocked += min(len(a.blockedOn), 1)
		a.mu.Unlock()
	}
	return fmt.Sprintf("connected_clients:%d\r\ncluster_connections:0\r\nmaxclients:%d\r\nblocked_clients:%d\r\ntracking_clients:0\r\npubsub_clients:%d\r\n"+
		"total_blocking_keys:%d\r\ntotal_blocking_keys_on_nokey:%d\r\n", len(open), listen.Clients().Limit(), blocked,
		s.server.opts.Broker.PubSub.Stats().Subscribers, len(keys), len(groupKeys))
}

func configResetStat(s *session, _ [][]byte) {
	for _, c := range s.server.table.every() {
		for _, n := range []*atomic.Int64{&c.stats.calls, &c.stats.rejected, &c.stats.failed, &c.stats.spent} {
			n.Store(0)
		}
	}
	for code, n := range s.server.errors.all() {
		s.server.errors.add(code, -n)
	}
	s.server.accepted.Store(0)
	s.ok()
}
