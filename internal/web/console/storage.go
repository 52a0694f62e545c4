package console

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/storage"
)

// storagePage shows object storage and the backup, with the actions of 'polylog tier' and
// 'polylog backup'. It sends no request to the bucket, so live updates cost nothing.
type storagePage struct {
	Tier     apitypes.Tier
	Backup   apitypes.Backup
	Headline string
	Findings findingList
}

func storageView(q *request) (*view, error) {
	tier, err := storage.For(q.ops).Tier()
	if err != nil {
		return nil, err
	}
	backup, err := storage.For(q.ops).Backup()
	if err != nil {
		return nil, err
	}
	found := q.findingsWhere(func(f *finding) bool { return f.Check == "tier" || f.Check == "backup" })
	p := &storagePage{tier, backup, "This cluster has no object storage.", findingList{Rows: found}}
	if tier.Enabled || len(found) > 0 {
		p.Headline = q.headline(found, "Tiering and the backup work.")
	}
	return &view{page: "storage", Title: "Object storage", Data: p}, nil
}

// verified returns to the page with the result of a verification.
func (q *request) verified(ok bool, text string) (*view, error) {
	q.redirect(q.link("storage", "note", q.c.notes.add(note{Text: text, Bad: !ok})))
	return nil, nil
}

func verifyTier(q *request) (*view, error) {
	r, err := storage.For(q.ops).VerifyTier(q.Context(), apitypes.VerifyTier{}, nil)
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("The bucket has every tiered object: %s, %s.", count(r.Objects, "object"), display.Size(r.Bytes))
	if !r.OK {
		first := slices.Concat(r.Missing, r.Damaged)[0]
		text = fmt.Sprintf("The bucket lacks %s of %s, such as %s with the offsets %d to %d of %s. 'polylog tier verify' lists them.",
			count(r.MissingCount+r.DamagedCount), count(r.Objects, "tiered object"), first.Key, first.First, first.Last, first.Of)
	}
	if r.UnknownCount > 0 {
		text += fmt.Sprintf(" It also has %s that the cluster does not know.", count(r.UnknownCount, "object"))
	}
	return q.verified(r.OK, text)
}

func takeOver(q *request) (*view, error) {
	taken, err := storage.For(q.ops).TakeOver(q.Context(), apitypes.TakeOver{})
	if err != nil {
		return nil, err
	}
	if len(taken.Timelines) == 0 {
		return q.done("storage", nil, "Nothing was changed: every timeline of this cluster has an owner.")
	}
	return q.done("storage", nil, "This cluster now owns timeline %s.", list(taken.Timelines))
}

func backUp(q *request) (*view, error) {
	cut, err := storage.For(q.ops).BackUp(q.Context(), apitypes.NewCut{}, nil)
	if err != nil {
		return nil, err
	}
	return q.done("storage", nil, "The cut of %s is in the bucket.", moment(cut.Time.UnixMilli()))
}

func verifyBackup(q *request) (*view, error) {
	r, err := storage.For(q.ops).VerifyBackup(q.Context(), apitypes.VerifyBackup{}, nil)
	if err != nil {
		return nil, err
	}
	at := moment(r.Cut.Time.UnixMilli())
	if !r.OK {
		return q.verified(false, fmt.Sprintf("The cut of %s %s: %s. 'polylog backup now --full' creates a complete one.",
			at, apitypes.CutDamage(r.Restorable), r.Problems[0]))
	}
	return q.verified(true, fmt.Sprintf("The cut of %s is intact: %s, %s.", at, count(r.Objects, "object"), display.Size(r.Bytes)))
}

func resumeRestored(q *request) (*view, error) {
	if err := storage.For(q.ops).Resume(q.Context()); err != nil {
		return nil, err
	}
	return q.done("storage", nil, "The cluster has resumed.")
}
