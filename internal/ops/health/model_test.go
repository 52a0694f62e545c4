package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// flow models a reader's partition. Rates are per minute, and times in seconds. Its settings are:
//
//	in, out             arrivals, and what the consumers can handle
//	every               the consumers commit only at multiples of this time
//	consumers, polls    subscriptions; or clients that receive without one
//	prefetch            messages that a queue's consumers hold
//	ttl, maxlen         removals that the application has chosen, unless maxlen has implicit=1
//	retention           removals that it has not
//	backlog, age        messages that are there at once
//	pending             the age of the pending entry of a Redis group
//	nocommit, latest    the group has not committed; it skips the backlog
//	txn                 arrivals wait for an open transaction
//	fail, drop          the first messages of each step are rejected; or they are delivered, and expire
//	notarget            rejected messages are dropped
//	retrying            messages that wait in a retry queue
//	stuck               one worker keeps the first messages of the queue
//	again               redeliveries in each step
//	leased, attempts    messages under SQS leases; the failed deliveries of each so far
//	visibility          they fail again at multiples of this time; with ready=1 they then wait for one step
//	crashes             members come and go in each step, and are seen at multiples of this time
//	client, sink        the number of the partition's owner; the group copies a sink's position
//	batching, paused
type flow struct {
	reader   Reader
	settings map[string]int64
	waiting  []time.Time // when each waiting or held message became due
	lost     Loss
}

// maxStuck offsets are reserved for the messages of the setting stuck.
const maxStuck = 100

func (f *flow) configure(c *script.Command, now time.Time) {
	for name := range c.Named {
		if name != "stream" {
			f.settings[name] = c.Int(name, 0)
		}
	}
	for range c.Int("backlog", 0) {
		f.waiting = append(f.waiting, now.Add(-f.seconds("age")))
	}
	f.reader.NoCommit = f.settings["nocommit"] > 0
	if f.settings["latest"] > 0 {
		f.reader.Found = f.settings["backlog"]
	}
}

func (f *flow) seconds(name string) time.Duration {
	return time.Duration(f.settings[name]) * time.Second
}

func (f *flow) leasesEnd(now time.Time) bool {
	return f.settings["visibility"] > 0 && now.Unix()%f.settings["visibility"] == 0
}

// addLeased adds the messages of the setting leased, which have been there since the epoch.
func (f *flow) addLeased(r *Reader, now time.Time) {
	s := f.settings
	for i := range s["leased"] * min(s["attempts"], 1) {
		r.Returned = append(r.Returned, Returned{i, s["attempts"]})
	}
	if s["ready"] > 0 && f.leasesEnd(now) {
		r.Waiting, r.Age, r.Measured = r.Waiting+s["leased"], now.Sub(epoch), true
	} else {
		r.InFlight, r.Passed = r.InFlight+s["leased"], r.Passed+s["leased"]
	}
}

// step advances the flow by one Interval.
func (f *flow) step(now time.Time) {
	const steps = int64(time.Minute / Interval)
	r, s := &f.reader, f.settings
	remove := func(n int64) { f.waiting, r.Passed = f.waiting[n:], r.Passed+n }
	if every := max(s["every"], 15); now.Unix()%every == 0 && s["txn"] == 0 {
		n := min(s["out"]*every/60, int64(len(f.waiting)))
		remove(n)
		rejected := min(s["fail"], n)
		expired := min(s["drop"], n-rejected)
		r.Progress, r.Deliveries = r.Progress+n-expired, r.Deliveries+n
		o := &r.Outcomes
		o.Acknowledged, o.Rejected, o.Expired = o.Acknowledged+n-rejected-expired, o.Rejected+rejected, o.Expired+expired
		o.Dropped += rejected * s["notarget"]
	}
	r.Deliveries, r.Redeliveries = r.Deliveries+s["polls"]+s["again"], r.Redeliveries+s["again"]
	if f.leasesEnd(now) {
		s["attempts"]++
		r.Deliveries, r.Redeliveries = r.Deliveries+s["leased"], r.Redeliveries+s["leased"]
	}
	for range s["in"] / steps {
		f.waiting = append(f.waiting, now.Add(-time.Second))
	}
	older := func(name string) int64 {
		n, _ := slices.BinarySearchFunc(f.waiting, now.Add(-f.seconds(name)), time.Time.Compare)
		return int64(n) * min(s[name], 1)
	}
	lose := func(n int64, cause Cause) {
		remove(n)
		if n > 0 {
			f.lost.Amount, f.lost.At, f.lost.Cause = f.lost.Amount+n, now, cause
		}
	}
	r.Outcomes.Expired += older("ttl")
	remove(older("ttl"))
	lose(older("retention"), Retention)
	lose(max(int64(len(f.waiting))-s["maxlen"], 0)*min(s["maxlen"], 1), Overflow)
	r.Use = Use{
		Discards: r.Object.Kind == Topic || s["ttl"]+s["maxlen"] > 0 && r.Object.Kind == Queue, Consumed: r.Progress+s["consumers"] > 0,
		Paused: s["paused"] > 0,
	}
}

func (f *flow) observe(o *Observations, h *History, now time.Time) {
	r, s := f.reader, f.settings
	r.Consumers, r.Batching, r.PendingFor = s["consumers"], f.seconds("batching"), f.seconds("pending")
	r.InFlight = min(s["prefetch"]*r.Consumers, int64(len(f.waiting)))
	r.Waiting, r.Passed = int64(len(f.waiting))-r.InFlight, r.Passed+r.InFlight
	r.Outcomes.Retrying = s["retrying"]
	if r.Object.Kind != Queue && r.Object.Kind != Topic {
		r.Outcomes = Outcomes{}
	}
	if s["stuck"] > 0 {
		r.Leased = []Offsets{{0, s["stuck"] - 1}}
	}
	if r.InFlight > 0 {
		r.Leased = append(r.Leased, Offsets{maxStuck + r.Passed - r.InFlight, maxStuck + r.Passed - 1})
	}
	r.InFlight += s["stuck"]
	r.Commits = r.Object.Kind == Group && r.Object.Stream == ""
	if s["crashes"] > 0 {
		if now.Unix()%s["crashes"] == 0 {
			r.Consumers = 1
		} else {
			r.EmptyGeneration = int32(now.Sub(epoch) / Interval)
		}
	}
	if s["client"] > 0 {
		r.Client = fmt.Sprint("member-", s["client"])
	}
	if s["sink"] > 0 {
		r.Sink = "archive"
	}
	if r.Object.Stream != "" && s["out"] > 0 {
		r.LastSeen = now
	}
	if r.PendingFor > 0 {
		r.InFlight = 1
	}
	r.Blocked = s["txn"] > 0
	if r.Blocked {
		r.Transaction = "payments-1"
	}
	if isLog := r.Object.Kind != Queue && r.Object.Kind != Topic; r.Waiting > 0 && !r.Blocked && (isLog || h.NeedsAge(&r)) {
		r.Age, r.Measured = now.Sub(f.waiting[0]), true
	}
	if 0 < r.Found && r.Found < r.Waiting {
		r.AgeAfterFound = now.Sub(f.waiting[r.Found])
	}
	f.addLeased(&r, now)
	o.Readers = append(o.Readers, r)
	if f.lost.Amount > 0 {
		l := f.lost
		l.Code, l.Object, l.Use, l.Chosen = MessagesLost, r.Object, r.Use, l.Cause == Overflow && s["implicit"] == 0
		l.Message = fmt.Sprintf("%s has lost %d", r.Object.title(), l.Amount)
		o.Losses = append(o.Losses, l)
	}
}
