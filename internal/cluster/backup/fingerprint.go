package backup

import (
	"context"
	"errors"
	"fmt"

	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Fingerprint identifies a backup key without revealing it. 0 stands for no key.
type Fingerprint uint64

// String returns 16 hexadecimal digits, or "none".
func (f Fingerprint) String() string {
	if f == 0 {
		return "none"
	}
	return fmt.Sprintf("%016x", uint64(f))
}

// wrongKey returns ErrKey for objects that need the key with the given id.
func (e encryption) wrongKey(needed uint64) error {
	return fmt.Errorf("%w (it needs key %s, and this node has %s)", ErrKey, Fingerprint(needed), Fingerprint(e.id))
}

// checkKey returns ErrKey unless this node may continue after a base. Only the operator may replace
// or remove a key: after a mistake, no key that the operator has kept would restore the new cuts.
func (e encryption) checkKey(base state.Base) error {
	if base.KeyID == 0 || base.KeyID == e.id {
		return nil
	}
	return fmt.Errorf("%w: put that key back; or restart every node with the new key, and only then confirm the change with 'polylog backup now --full'", e.wrongKey(base.KeyID))
}

// ErrKeysDiffer reports that new bases were written with another key than this node's.
var ErrKeysDiffer = errors.New("the nodes have different backup keys")

// checkConfirmed returns ErrKeysDiffer unless the new base of a cut has this node's key. The base is
// empty if a later request has discarded it.
func (e encryption) checkConfirmed(cut Cut, base state.Base) error {
	if base.ID == 0 || base.KeyID == e.id {
		return nil
	}
	return fmt.Errorf("%w: cut %d is in the bucket with the key of the node that leads the metadata (%s), and not with this node's (%s): "+
		"restart the nodes with the same backup.key-file; 'polylog backup status' shows each node's key",
		ErrKeysDiffer, cut.Sequence, Fingerprint(base.KeyID), Fingerprint(e.id))
}

// CutKey is a cut with the key that a restore of it needs.
type CutKey struct {
	Cut
	Key Fingerprint
	// Known is false if the cut's manifest is damaged or has expired meanwhile.
	Known bool

	listed listedCut
	base   uint64 // the id of the metadata group's base
}

// List returns the cuts of all timelines in the cluster's bucket, ordered by timeline and then
// oldest first. Error: ErrNoBackup.
func (b *Backup) List(ctx context.Context) (all []CutKey, err error) {
	t, err := b.retryingTarget()
	if err != nil {
		return nil, err
	}
	err = eachTimeline(ctx, t.bucket, func(t timeline, cuts []listedCut) error {
		first := len(all)
		for _, c := range cuts {
			all = append(all, CutKey{Cut: t.describe(c), listed: c})
		}
		return t.findKeys(ctx, all[first:])
	})
	return all, err
}

// findKeys fills in the keys of consecutive cuts. The key belongs to the base, and a replaced base
// is never used again, so a bisection needs only a few of the day's manifests.
func (t timeline) findKeys(ctx context.Context, cuts []CutKey) error {
	if len(cuts) == 0 {
		return nil
	}
	first, last := &cuts[0], &cuts[len(cuts)-1]
	for _, c := range []*CutKey{first, last} {
		if err := t.readKey(ctx, c); err != nil {
			return err
		}
	}
	if first.Known && first.base == last.base {
		for i := range cuts {
			cuts[i].Key, cuts[i].Known, cuts[i].base = first.Key, true, first.base
		}
		return nil
	}
	if len(cuts) <= 2 {
		return nil
	}
	if err := t.findKeys(ctx, cuts[:len(cuts)/2+1]); err != nil {
		return err
	}
	return t.findKeys(ctx, cuts[len(cuts)/2:])
}

func (t timeline) readKey(ctx context.Context, c *CutKey) error {
	if c.Known {
		return nil
	}
	m, err := t.readManifest(ctx, c.listed)
	switch {
	case err == nil:
		c.Key, c.Known, c.base = Fingerprint(m.Positions[0].Base.KeyID), true, m.Positions[0].Base.ID
	case !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNewerFormat) && !errors.Is(err, bucket.ErrNotFound):
		return err
	}
	return nil
}
