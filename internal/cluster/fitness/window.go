package fitness

import (
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// Sample is what a node observes at one moment.
type Sample struct {
	At time.Time
	// Facts are the reasons that need no history. Unsettled among them restarts the wait after a trouble.
	Facts Verdict
	// Majority means that the node and a majority of the metadata group's voters hear each other. YoungestVoter
	// is the shortest uptime among the others of them. OnlyVoter means that this node alone is the majority.
	Majority      bool
	YoungestVoter time.Duration
	OnlyVoter     bool
	// Missed are the peers that the node does not reach, although other nodes do.
	Missed []record.NodeID
	// Stalled is how long the disk has completed no pending write. WriteTime is the mean time of the writes of
	// the last second; it is set in at most one sample of each second.
	Stalled, WriteTime time.Duration
	// CommitDelay is the age of the oldest pending commit among the groups that the node leads.
	CommitDelay time.Duration
	// HoldsBack means that a follower lags in a group that the node leads, while it keeps up with all other leaders.
	HoldsBack bool
	// FailedTakeover means that, since the last sample, another node has won a group that was handed to this one.
	FailedTakeover bool
	// Peers are the other nodes with data that the node hears.
	Peers []Peer
}

// Peer is what another node has reported.
type Peer struct {
	Verdict   Verdict
	WriteTime time.Duration
}

func (p Peer) takesClients() bool { return p.Verdict.Serves() && !p.Verdict.Has(Starting) }

// Window is a node's recent evidence about itself.
type Window struct {
	contact contact
	link    link
	disk    disk
	// alarm follows a memory alarm, and trouble any reason that has cost the node its shards.
	alarm, trouble probation
}

// NewWindow returns a window without evidence.
func NewWindow() *Window {
	return &Window{link: link{missing: gaps{}, hiccups: map[record.NodeID]time.Time{}}}
}

// Judge adds a sample and returns the verdict. It needs several samples a second, in the order of their times.
func (w *Window) Judge(s *Sample) Verdict {
	v := s.Facts | w.contact.judge(s)
	if v.Has(Flapping) {
		w.link.poor.note(linked, s.At)
	}
	v |= w.link.judge(s) | w.disk.judge(s)
	if fault.On(fault.MemoryKeepsLeaders) {
		v &^= MemoryAlarm
	}
	if fault.On(fault.HungDiskServes) && v.Has(StalledDisk) {
		v &^= sheds
	}
	if v.Has(MemoryAlarm) {
		w.alarm.note(alarmed, s.At)
	}
	lags := v.Has(Lagging) && s.At.Sub(w.contact.resumedAt) >= lagGrace
	if lags || v.Has(Unsettled|FullDisk|PartialCut|Unreadable|StalledDisk|sheds) {
		w.trouble.note(settling, s.At)
	}
	v |= RecentAlarm.If(w.alarm.lasts(s.At)) | FreshAlarm.If(s.At.Sub(w.alarm.seenAt) < freshAlarmFor)
	return v | Unsettled.If(w.trouble.lasts(s.At) || v.Has(RecentAlarm|PoorLink))
}

// WriteTime returns the typical time of a write to the node's disk, 0 if there were too few.
func (w *Window) WriteTime() time.Duration { return w.disk.writeTime() }
