package ops

import (
	"fmt"
	"maps"
	"sync"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// findings holds the problems that this node's verifications have found, for the health checks.
// It is safe for concurrent use.
type findings struct {
	mu sync.Mutex
	// tier and backup are warnings, or "".
	tier, backup string
	// damaged holds the names of the tiered objects whose content was wrong at the last download.
	damaged map[uint64]bool
	// cut is the sequence number of the cut that f.backup is about.
	cut uint64
}

func (f *findings) warnings() (tier, backup string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tier, f.backup
}

// damagedObjects returns a copy of f.damaged.
func (f *findings) damagedObjects() map[uint64]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.damaged)
}

// noteTier records the number of live objects that cannot be read.
func (f *findings) noteTier(unreadable int, damaged map[uint64]bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tier, f.damaged = "", damaged
	if unreadable > 0 {
		f.tier = fmt.Sprintf("a verification has found missing or damaged objects (%d): 'polylog tier verify --read' lists them, and ends this warning once it passes", unreadable)
	}
}

// noteBackup records a report, unless a later cut is known to be incomplete.
func (f *findings) noteBackup(r *apitypes.BackupReport) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case r.Cut.Sequence < f.cut:
	case r.OK:
		f.backup, f.cut = "", 0
	default:
		f.cut = r.Cut.Sequence
		f.backup = fmt.Sprintf("a verification has found that cut %d is incomplete (%s): run 'polylog backup now' and then 'polylog backup verify', which ends this warning once it passes",
			f.cut, r.Problems[0])
	}
}
