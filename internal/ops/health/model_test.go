package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record/removal"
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
//	forwards            expired messages have a dead-letter target
//	exhausted           messages in each step that reach the delivery limit, without a target
//	purge               the waiting messages are purged in the next step
//	temporary, gone     the queue is exclusive; it has been deleted permanently
//	batching, paused
type flow struct {
	reader   Reader
	settings map[string]int64
	waiting  []time.Time // when each waiting or held message became due
	removed  []Removed
}

// count adds n removals to the flow's account.
func (f *flow) count(why removal.Reason, outcome removal.Outcome, n int64, now time.Time) {
	if n == 0 {
		return
	}
	i := slices.IndexFunc(f.removed, func(r Removed) bool { return r.Reason == why && r.Outcome == outcome })
	if i < 0 {
		i, f.removed = len(f.removed), append(f.removed, Removed{Count: removal.Count{Reason: why, Outcome: outcome}})
	}
	f.removed[i].Messages, f.removed[i].At = f.removed[i].Messages+n, now
}

// addRemovals adds the account of a queue or topic, or what a group has missed.
func (f *flow) addRemovals(o *Observations, r *Reader) {
	s := f.settings
	if r.Object.Kind == Queue || r.Object.Kind == Topic {
		x := Removals{
			Object: r.Object, Use: r.Use, Acknowledged: r.Outcomes.Acknowledged, Counts: f.removed,
			Connected: r.Consumers > 0, Busy: r.InFlight > 0 && r.Waiting > 0,
		}
		if s["maxlen"] > 0 && s["implicit"] == 0 {
			x.Intent |= DropsHead
		}
		if s["temporary"] > 0 {
			x.Intent |= Temporary
		}
		o.Removals = append(o.Removals, x)
		return
	}
	for _, c := range f.removed {
		if c.Reason == removal.Retention || c.Reason == removal.MaxLength && s["implicit"] > 0 {
			l := Loss{Condition: Condition{Code: MessagesLost, Object: r.Object, Amount: c.Messages}, At: c.At}
			l.Cause, l.Message = RulingOf(c.Reason, c.Outcome).Cause, fmt.Sprintf("%s has lost %d", r.Object.title(), c.Messages)
			o.Losses = append(o.Losses, l)
		}
	}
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
		f.count(removal.Rejected, removal.Dropped, rejected*s["notarget"], now)
		f.count(removal.DeliveryLimit, removal.Dropped, s["exhausted"], now)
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
	lose := func(n int64, why removal.Reason, outcome removal.Outcome) {
		remove(n)
		f.count(why, outcome, n, now)
	}
	ofExpired := removal.Dropped
	if s["forwards"] > 0 {
		ofExpired = removal.DeadLettered
	}
	r.Outcomes.Expired += older("ttl")
	lose(older("ttl"), removal.Expired, ofExpired)
	lose(older("retention"), removal.Retention, removal.NoOutcome)
	lose(max(int64(len(f.waiting))-s["maxlen"], 0)*min(s["maxlen"], 1), removal.MaxLength, removal.Dropped)
	lose(int64(len(f.waiting))*s["purge"], removal.Purged, removal.NoOutcome)
	s["purge"] = 0
	r.Use = Use{
		Discards: r.Object.Kind == Topic || s["ttl"]+s["maxlen"] > 0 && r.Object.Kind == Queue, Consumed: r.Progress+s["consumers"] > 0,
		Paused: s["paused"] > 0,
	}
}

func (f *flow) observe(o *Observations, h *History, now time.Time) {
	r, s := f.reader, f.settings
	if s["gone"] > 0 {
		return
	}
	r.Log = 1
	o.Logs[r.Log] = true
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
		r.Member = r.Client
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
	f.addRemovals(o, &r)
}
