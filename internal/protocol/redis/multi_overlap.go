package redis

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

// A write to a string waits for its commit. Once a transaction's intent is stored, the order of its writes to different
// keys no longer matters: all will be done, and the keys are locked. So consecutive writes to strings run at the same
// time, in a session for each key, and share their syncs and read barriers.

// overlaps reports whether a command writes one string, and has a short reply.
func (q queued) overlaps() bool {
	c := q.command
	return c.group == stringGroup && c.has(write) &&
		(c.name != "set" || !slices.ContainsFunc(q.args[3:], func(option []byte) bool { return is(option, "get") }))
}

// worthOverlapping reports whether a queue begins with enough such commands, and not with two for the same key.
func worthOverlapping(queue []queued) bool {
	return len(queue) >= leastOverlapped && !slices.ContainsFunc(queue[:leastOverlapped], func(q queued) bool { return !q.overlaps() }) &&
		!bytes.Equal(queue[0].args[1], queue[1].args[1])
}

// overlapStrings runs the leading commands of a queue if they can overlap, and returns how many it has run.
func (s *session) overlapStrings(queue []queued) (n int) {
	t := &s.multi
	if !worthOverlapping(queue) {
		return 0
	}
	t.steps.enter(queue[:1])
	s.settle()
	if !t.steps.begun() || t.halted || s.abandoned {
		return 0
	}
	for n < min(len(queue), overlapWindow) && queue[n].overlaps() {
		n++
	}
	defer s.server.overlapping.Add(int64(-n))
	if s.server.overlapping.Add(int64(n)) > maxOverlapping {
		return 0
	}
	s.track(nil) // the sessions count the calls and their time
	s.runOverlapped(queue[:n])
	s.reserveWritten()
	return n
}

// runOverlapped runs commands for which overlaps is true, and writes their replies.
func (s *session) runOverlapped(commands []queued) {
	t, byKey := &s.multi, stepsByKey(commands, commands, func(*command) bool { return true })
	sessions, replies := make([]*session, len(byKey)), make([][]byte, len(commands))
	ended := make(chan struct{}, len(byKey))
	for i, own := range byKey {
		sessions[i] = s.sessionFor(own[0].key())
		s.server.opts.Tasks.Go(func() {
			sessions[i].runOnKey(own, commands, replies)
			ended <- struct{}{}
		})
	}
	for range sessions {
		clock.Receive(s.server.opts.Clock, ended)
	}
	for i, w := range sessions {
		t.halted, t.steps.delay, s.over = t.halted || w.multi.halted, cmp.Or(t.steps.delay, w.multi.steps.delay), s.over || w.over
		t.read.forgetStrings(byKey[i][0].key())
	}
	for _, reply := range replies {
		s.B = append(s.B, reply...)
	}
}

// sessionFor returns a session without a client, which continues the running transaction for one key.
func (s *session) sessionFor(key []byte) *session {
	t, w := &s.multi, newSession(s.server, noPeer{}, s.principal)
	w.tenant, w.Three, w.quiet, w.finishing = s.tenant, s.Three, silent, s.finishing
	if w.finishing != nil {
		w.OnError = w.haltIfDenied
	}
	w.multi = transaction{running: true, started: t.started, steps: steps{enabled: true, sender: t.steps.sender}}
	if read, ok := t.read.strings[string(key)]; ok {
		w.multi.read.strings = map[string]stringRead{string(key): read}
	}
	return w
}

// runOnKey runs one key's share of all overlapping commands, and stores each reply at its command's index. A commit
// completes the steps before all of them, and this key's so far, including those that had nothing to commit.
func (s *session) runOnKey(own, all []queued, replies [][]byte) {
	x := &s.multi.steps
	x.overlapped = intent.Progress{Below: all[0].step}
	for _, q := range own {
		x.first, x.end, x.overlapped.Steps = q.step, q.step+1, append(x.overlapped.Steps, q.step)
		s.run(q.command, q.args)
		s.multi.read.forgetStrings(q.key())
		i, _ := slices.BinarySearchFunc(all, q.step, func(c queued, step uint32) int { return cmp.Compare(c.step, step) })
		replies[i], s.B = s.B, nil
	}
	s.track(nil)
}
