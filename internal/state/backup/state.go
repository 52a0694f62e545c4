package backup

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

var (
	// ErrStale refuses a command that was based on an earlier state.
	ErrStale = errors.New("the backup has changed meanwhile")
	// ErrNotPaused refuses a Resume.
	ErrNotPaused = errors.New("the cluster is not paused: it was not restored, or has been resumed")
)

// GroupIndex is an index in a group's log.
type GroupIndex struct {
	Group record.ShardID
	Index record.Index
}

// Kept describes the cuts whose manifests are in the bucket, and the ownership of timelines.
type Kept struct {
	// Count is the number of cuts; Oldest and Newest are times as in Cut.Time.
	Count          uint64
	Oldest, Newest int64
	// Sequence is the newest cut's sequence number, and Covered its index in the metadata group.
	Sequence uint64
	Covered  record.Index
	// Horizon holds the oldest cut's indexes. No cut needs a tiered object that was released at
	// or before them.
	Horizon []GroupIndex
	// Deletable lists the timelines whose tiered objects the cluster may delete. Stopped lists
	// the timelines in which no cluster deletes until the operator chooses one, and Disowned those
	// that another cluster owns.
	Deletable, Stopped, Disowned []uint64
}

// Snapshot is the state at one moment. It never changes and may be used from any goroutine.
type Snapshot struct {
	// URL and Timeline say where the backup is written. They are empty before the first Begin.
	URL      string
	Timeline uint64
	// Generation increases whenever the existing bases and log objects must no longer be used.
	Generation uint64
	// Sequence is the sequence number of the last cut of any generation.
	Sequence uint64
	// Latest is the last cut of this generation. It has no positions if there is none.
	Latest Cut
	// Known lists the cuts of this timeline, from the newest one that was found in the bucket.
	Known []CutID
	Kept  Kept
	// Former lists the cluster's earlier timelines, oldest first. They may hold tiered objects.
	Former []uint64
	// Left is a timeline that the cluster has left, until the stop markers are written; else 0.
	Left uint64
	// Requested is the index of the entry with the latest Request.
	Requested record.Index
	// Paused is set from a Restore until a Resume. Resumed is the time of that Resume.
	Paused  bool
	Resumed record.LogTime
}

// Foreign reports whether the newest cut in the timeline was made by another cluster. A forgotten
// sequence number proves nothing: the newer manifests may have been lost, or this one may have
// landed very late. If there is another cluster, it notices this cluster's next cut instead.
func (s *Snapshot) Foreign(newest CutID) bool {
	if i := slices.IndexFunc(s.Known, func(id CutID) bool { return id.Sequence == newest.Sequence }); i >= 0 {
		return s.Known[i] != newest
	}
	return len(s.Known) == 0 || newest.Sequence > s.Known[len(s.Known)-1].Sequence
}

// Expired reports whether no kept cut needs the tiered objects of a group that were released at
// an index.
func (s *Snapshot) Expired(g record.ShardID, released record.Index) bool {
	return slices.ContainsFunc(s.Kept.Horizon, func(h GroupIndex) bool { return h.Group == g && h.Index >= released })
}

// State is the state machine. It is not safe for concurrent use: it belongs to the metadata
// group's loop.
type State struct {
	snapshot *Snapshot
	pages    *page.Set[struct{}]
}

// New returns the state of a cluster without a backup. The page of a checkpoint may follow.
func New() *State {
	s := &State{snapshot: &Snapshot{}}
	s.pages = page.New(func(dst []byte, _ struct{}) ([]byte, bool) { return s.snapshot.appendTo(dst), true })
	return s
}

// Snapshot returns the present state.
func (s *State) Snapshot() *Snapshot { return s.snapshot }

// Apply carries out a command of the entry with the given time and index, or changes nothing and
// returns one of the errors of this package. The state retains the command's slices.
func (s *State) Apply(now record.LogTime, index record.Index, cmd Command) error {
	next := *s.snapshot
	if err := next.apply(now, index, cmd); err != nil {
		return err
	}
	page.Touch(s.pages, struct{}{})
	s.snapshot = &next
	return nil
}

// Recovered notes that a group has gone back in time, so that its objects are not continued: its next
// leader begins with a new base. The cuts in the bucket stay valid.
func (s *State) Recovered(g record.ShardID) {
	if s.snapshot.URL == "" {
		return
	}
	next := *s.snapshot
	next.Generation++
	next.Latest.Positions = slices.DeleteFunc(slices.Clone(next.Latest.Positions), func(p Position) bool { return p.Group == g })
	page.Touch(s.pages, struct{}{})
	s.snapshot = &next
}

// apply changes a copy of the published snapshot, and so must not write to its slices.
func (s *Snapshot) apply(now record.LogTime, index record.Index, cmd Command) error {
	switch cmd := cmd.(type) {
	case *Begin:
		if cmd.Generation != s.Generation || cmd.Sequence != s.Sequence {
			return ErrStale
		}
		if cmd.Timeline != s.Timeline {
			s.Left = s.Timeline
		}
		s.begin(cmd.URL, cmd.Timeline)
	case *AddCut:
		if cmd.Generation != s.Generation || cmd.Sequence != s.Sequence+1 {
			return ErrStale
		}
		s.Sequence, s.Latest, s.Known = cmd.Sequence, cmd.Cut, append(slices.Clone(s.Known), cmd.CutID)
		if len(s.Known) > maxUnconfirmed {
			s.Known = slices.Delete(s.Known, 1, 2) // the first is in the bucket
		}
	case *SetKept:
		if cmd.Generation != s.Generation || cmd.Sequence > s.Sequence {
			return ErrStale
		}
		s.Kept, s.Left = cmd.Kept, 0
		s.Known = slices.DeleteFunc(slices.Clone(s.Known), func(id CutID) bool { return id.Sequence < cmd.Sequence })
	case *Request:
		s.Requested = index
		if cmd.NewBases {
			s.Generation, s.Latest = s.Generation+1, Cut{}
		}
	case *Restore:
		s.begin(cmd.URL, cmd.Timeline)
		s.Left, s.Paused = 0, true
	case *Resume:
		if !s.Paused {
			return ErrNotPaused
		}
		s.Paused, s.Resumed = false, now
	}
	return nil
}

// begin starts a generation.
func (s *Snapshot) begin(url string, timeline uint64) {
	if timeline != s.Timeline && s.Timeline != 0 {
		s.Former = append(slices.Clone(s.Former[max(len(s.Former)+1-maxFormer, 0):]), s.Timeline)
		s.Known = nil
	}
	s.URL, s.Timeline, s.Generation, s.Latest, s.Kept = url, timeline, s.Generation+1, Cut{}, Kept{}
}
