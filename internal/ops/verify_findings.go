package ops

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

// MaxFindings bounds the objects that a list of warnings names.
const MaxFindings = 3

// VerifyFindings holds the problems that this node's verifications have found, for the health checks.
// It is safe for concurrent use.
type VerifyFindings struct {
	// saving is held from a change until it is saved, so that readers do not wait for the disk.
	saving sync.Mutex
	save   func([]byte) error

	mu      sync.Mutex
	current SavedFindings
}

// SavedFindings is the JSON form of findings (docs/format/backup.md). Its slices are never changed.
type SavedFindings struct {
	Objects []BadObject `json:"objects,omitempty"`
	Cuts    []badCut    `json:"cuts,omitempty"`
}

// BadObject is a tiered object that was missing or damaged.
type BadObject struct {
	Name      uint64             `json:"name"`
	Partition record.PartitionID `json:"partition"`
	First     record.Offset      `json:"first"`
	// Content is set if only a download shows the damage.
	Content bool `json:"content,omitempty"`
}

// badCut is a cut that needs a missing or damaged object.
type badCut struct {
	Sequence uint64    `json:"sequence"`
	Time     time.Time `json:"time"`
	Problem  string    `json:"problem"`
	// Newest is set if the newest cut had the problem too, so that later cuts may inherit it.
	Newest bool `json:"newest,omitempty"`
	// Restorable is set if only tiered objects were affected.
	Restorable bool `json:"restorable,omitempty"`
}

// KeepFindings lets the findings of verifications outlast a restart. saved holds the bytes that were
// last passed to save, or nothing. If they cannot be decoded, the findings start empty. It must be
// called before the node serves.
func (all *Operations) KeepFindings(saved []byte, save func([]byte) error) error {
	f := &all.Findings
	f.save = save
	if len(saved) == 0 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return json.Unmarshal(saved, &f.current)
}

// Get returns the current findings.
func (f *VerifyFindings) Get() SavedFindings {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// Change replaces the findings, and saves them if they differ.
func (f *VerifyFindings) Change(edit func(*SavedFindings)) error {
	f.saving.Lock()
	defer f.saving.Unlock()
	before := f.Get()
	after := before
	edit(&after)
	f.mu.Lock()
	f.current = after
	f.mu.Unlock()
	if f.save == nil || slices.Equal(before.Objects, after.Objects) && slices.Equal(before.Cuts, after.Cuts) {
		return nil
	}
	data, err := json.Marshal(after)
	if err != nil {
		return err
	}
	return f.save(data)
}

// WrongContent returns the names of the objects whose content was wrong at the last download.
func (s *SavedFindings) WrongContent() map[uint64]bool {
	names := map[uint64]bool{}
	for _, o := range s.Objects {
		if o.Content {
			names[o.Name] = true
		}
	}
	return names
}

// TierWarning returns "" once the records of all bad objects have been deleted.
func (s *SavedFindings) TierWarning(b *broker.Broker) string {
	live := 0
	for _, o := range s.Objects {
		if b.HasTieredObject(o.Partition, o.First, o.Name) {
			live++
		}
	}
	if live == 0 {
		return ""
	}
	return fmt.Sprintf("a verification has found missing or damaged objects (%d): 'polylog tier verify --read' lists them, and ends this warning once it passes", live)
}

// NoteCut records a report. A cut that passes ends its own finding, and those that earlier cuts
// might have passed on to it. oldest is the time of the oldest kept cut.
func (s *SavedFindings) NoteCut(r *apitypes.BackupReport, oldest time.Time) {
	s.Cuts = slices.DeleteFunc(slices.Clone(s.Cuts), func(c badCut) bool {
		replaced := c.Newest && c.Sequence < r.Cut.Sequence && (r.OK || r.Newest)
		return replaced || c.Sequence == r.Cut.Sequence || c.expired(oldest)
	})
	if !r.OK {
		s.Cuts = append(s.Cuts, badCut{r.Cut.Sequence, r.Cut.Time, r.Problems[0], r.Newest, r.Restorable})
	}
}

func (c *badCut) expired(oldest time.Time) bool { return !c.Newest && c.Time.Before(oldest) }

// BackupWarnings returns a warning for each of the latest bad cuts that still matter.
func (s *SavedFindings) BackupWarnings(oldest time.Time) (all []string) {
	older := 0
	for _, c := range slices.Backward(s.Cuts) {
		switch {
		case c.Newest:
			all = append(all, fmt.Sprintf("a verification has found that cut %d is incomplete (%s), and later cuts may be too: "+
				"run 'polylog backup now' and then 'polylog backup verify', which ends this warning once it passes", c.Sequence, c.Problem))
		case !c.expired(oldest) && older < MaxFindings:
			older++
			all = append(all, fmt.Sprintf("the older cut %d %s (%s): this warning ends when that cut expires, or when 'polylog backup verify --at %s' passes",
				c.Sequence, apitypes.CutDamage(c.Restorable), c.Problem, c.Time.Format(apitypes.CutTimeLayout)))
		}
	}
	return all
}
