package fitness

import (
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// link is the evidence on a network that keeps the node in contact with the majority, but carries too little.
// An overloaded cluster looks the same to each of its nodes, so a node is blamed only if the others fare better.
type link struct {
	missing gaps
	// cuts are the gaps of the last outageWindow that have reached partialAfter, oldest first.
	cuts []cut
	// delays are the periods in which a commit had been pending for delayedAfter.
	delays periods
	// takeoverFailedAt is when the node last failed to take a group over.
	takeoverFailedAt time.Time
	poor             probation
	// hiccups holds when a cut from each peer last ended by itself within hiccupLimit.
	hiccups map[record.NodeID]time.Time
	// lags are the periods in which the node alone has been lagging.
	lags   periods
	behind probation
}

// cut is a gap to a peer.
type cut struct {
	peer  record.NodeID
	began time.Time
}

func (l *link) judge(s *Sample) Verdict {
	partial := l.partlyCut(s)
	l.delays.note(s.CommitDelay >= delayedAfter, s.At)
	// A node that has handed its shards over has no commits that could show its poor link, but it still lags.
	stillPoor := l.poor.lasts(s.At) && s.Facts.Has(Lagging)
	failsAgain := l.takeoverFailsAgain(s)
	if l.missesSeveral(s.At) || failsAgain || stillPoor || l.commitsSlowly(s) {
		l.poor.note(linked, s.At)
	}
	return PartialCut.If(partial) | Unsettled.If(l.missing.longest(s.At) >= partialAfter) |
		Delayed.If(l.delays.countSince(s.At.Add(-delayedFor)) > 0) | PoorLink.If(l.poor.lasts(s.At)) | LeftBehind.If(l.leftBehind(s))
}

// commitsSlowly reports whether clients suffer from this node's commits, and from no other node's: one takes
// CommitLimit, or they keep being delayed while a follower lags. One delay is enough if the follower lags behind
// this node alone, since it would otherwise shed its clients for this node's fault.
func (l *link) commitsSlowly(s *Sample) bool {
	if slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Verdict.Has(Delayed) }) {
		return false
	}
	since := s.At.Add(-shedWindow)
	if !l.delays.open {
		return s.HoldsBack && l.delays.countSince(since) > 0
	}
	recurs := l.delays.countSince(since) >= recurringDelays || l.delays.totalSince(since) >= recurringDelays*delayedAfter
	lags := func(p Peer) bool { return p.Verdict.Has(Lagging) && !p.Verdict.Has(Starting) }
	return s.CommitDelay >= CommitLimit || s.HoldsBack || recurs && slices.ContainsFunc(s.Peers, lags)
}

// takeoverFailsAgain reports whether the node keeps losing the groups that are handed to it, as it does if a round trip
// takes as long as an election. It then has no commit that could show its poor link, and keeps up as a follower.
func (l *link) takeoverFailsAgain(s *Sample) bool {
	if !s.FailedTakeover {
		return false
	}
	since := s.At.Sub(l.takeoverFailedAt)
	l.takeoverFailedAt = s.At
	return since >= takeoversApart && since <= takeoverMemory
}

// partlyCut updates the gaps, and reports whether one has lasted too long. A peer that loses packets is missed by one
// healthy node after the other, each time briefly, and those nodes must not pass their shards around for that.
func (l *link) partlyCut(s *Sample) (tooLong bool) {
	for peer, began := range l.missing {
		if age := s.At.Sub(began); age >= partialAfter && age < hiccupLimit && !slices.Contains(s.Missed, peer) {
			l.hiccups[peer] = s.At
		}
	}
	maps.DeleteFunc(l.hiccups, func(_ record.NodeID, at time.Time) bool { return s.At.Sub(at) > hiccupMemory })
	l.missing.update(s.Missed, s.At)
	for peer, began := range l.missing {
		limit := partialAfter
		if _, again := l.hiccups[peer]; again {
			limit = hiccupLimit
		}
		tooLong = tooLong || s.At.Sub(began) >= limit
	}
	return tooLong
}

// missesSeveral records the current gaps, and reports whether a new one shows that this node is to blame. A healthy
// node misses only its sick peer, while that peer misses one node after the other.
func (l *link) missesSeveral(now time.Time) bool {
	l.cuts = slices.DeleteFunc(l.cuts, func(c cut) bool { return now.Sub(c.began) > outageWindow })
	known := len(l.cuts)
	for _, peer := range slices.Sorted(maps.Keys(l.missing)) {
		c := cut{peer, l.missing[peer]}
		if age := now.Sub(c.began); age >= partialAfter && age <= outageWindow && !slices.Contains(l.cuts, c) {
			l.cuts = append(l.cuts, c)
		}
	}
	if len(l.cuts) == known {
		return false
	}
	cutsOf, most := map[record.NodeID]int{}, 0
	for _, c := range l.cuts {
		cutsOf[c.peer]++
		most = max(most, cutsOf[c.peer])
	}
	return len(l.cuts)-most >= strayCuts
}

// leftBehind reports whether the node's clients wait for its replicas, while most other nodes would serve them.
func (l *link) leftBehind(s *Sample) bool {
	keepUp := 0
	for _, p := range s.Peers {
		if p.takesClients() && !p.Verdict.Has(Lagging|Delayed) { // a delayed leader may be the cause of the lag
			keepUp++
		}
	}
	alone := s.Facts.Has(Lagging) && !s.Facts.Has(Starting) && keepUp > len(s.Peers)/2
	l.lags.note(alone, s.At)
	if alone && (l.lags.totalSince(s.At.Add(-shedWindow)) >= leftBehindAfter || l.behind.lasts(s.At)) {
		l.behind.note(caughtUp, s.At)
	}
	return l.behind.lasts(s.At)
}

// gaps holds since when each missed peer has been missed. Each has its own time: among many peers, brief
// gaps overlap, and together they must not look like one long gap.
type gaps map[record.NodeID]time.Time

// longest returns the age of the oldest gap.
func (g gaps) longest(now time.Time) (age time.Duration) {
	for _, began := range g {
		age = max(age, now.Sub(began))
	}
	return age
}

// update notes which peers are missed now.
func (g gaps) update(missed []record.NodeID, now time.Time) {
	maps.DeleteFunc(g, func(id record.NodeID, _ time.Time) bool { return !slices.Contains(missed, id) })
	for _, id := range missed {
		if _, ok := g[id]; !ok {
			g[id] = now
		}
	}
}
