package console

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/trash"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

// trashRow is an object in the trash.
type trashRow struct{ apitypes.Trashed }

// Fields returns the form fields with which the object is restored or erased.
func (r *trashRow) Fields() map[string]string {
	taken := ""
	if r.NameTaken {
		taken = "Another object has this name now: replace it, or choose another name."
	}
	return map[string]string{"id": strconv.FormatUint(r.ID, 10), "title": r.Type + " " + r.Name, "as": "", "taken": taken}
}

// trashPage is the data of the page "trash".
type trashPage struct {
	Table any
	// Retention is 0 if deletions are permanent.
	Retention time.Duration
}

func trashView(q *request) (*view, error) {
	list, err := trash.For(q.ops).Trash(q.Context())
	if err != nil {
		return nil, err
	}
	var all []*trashRow
	for _, t := range list {
		all = append(all, &trashRow{t})
	}
	table := arrange(q, all, columns[*trashRow]{
		"name":    func(a, b *trashRow) int { return compareNames(a.Name, b.Name) },
		"deleted": func(a, b *trashRow) int { return b.Deleted.Compare(a.Deleted) },
	}, "deleted", func(r *trashRow) string { return r.Name + " " + r.Tenant })
	return &view{page: "trash", Title: "Trash", Data: &trashPage{table, ops.FactsOf(q.c.node).TrashRetention}}, nil
}

// trashed returns the object that a form names by its id.
func (q *request) trashed() (*trash.Entry, error) {
	id, err := q.number("id", 0, 1, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	t, err := trash.For(q.ops).Trashed(uint64(id))
	if err == nil {
		audit.RequestOf(q.Context()).Target = fmt.Sprintf("'%s' in vhost '%s', id %d", t.Name, t.Tenant, id)
	}
	return t, err
}

func restoreTrashed(q *request) (*view, error) {
	t, err := q.trashed()
	if err != nil {
		return nil, err
	}
	how := apitypes.Restore{
		As:      strings.TrimSpace(q.FormValue("as")),
		Replace: q.FormValue("replace") != "",
		Resume:  q.FormValue("resume") != "",
	}
	r, err := trash.For(q.ops).Restore(q.Context(), t, how)
	if err != nil {
		return nil, err
	}
	sentences := []string{fmt.Sprintf("The %s %s was restored.", r.Type, r.Name)}
	for _, remark := range r.Remarks(false) {
		sentences = append(sentences, capital(remark)+".")
	}
	return q.done("trash", nil, "%s", strings.Join(sentences, " "))
}

func eraseTrashed(q *request) (*view, error) {
	t, err := q.trashed()
	if err == nil {
		err = trash.For(q.ops).Erase(q.Context(), t)
	}
	if err != nil {
		return nil, err
	}
	return q.done("trash", nil, "%s was erased.", t.Name)
}

// deletionView says what deleting an object would do. The dialogs load it when they open, because it reads all routes.
func deletionView(q *request) (*view, error) {
	name := q.FormValue("name")
	plan, err := trash.For(q.ops).PlanDeletion(q.Context(), name)
	if err != nil {
		return nil, err
	}
	return &view{page: "deletion", Title: "Deleting " + name, Data: plan}, nil
}

// trashNote returns the sentence to append to the outcome of a deletion, or "" if the object did not go to the trash.
func trashNote(t *apitypes.InTrash) string {
	if t == nil {
		return ""
	}
	return " It is in the trash until " + t.Expires.Format("2 Jan 2006, 15:04 UTC") + "; an administrator can restore it on the page Trash."
}

// permanent reports whether a deletion's form asks to bypass the trash, and notes that in the audit log.
func (q *request) permanent() bool {
	if q.FormValue("permanent") == "" {
		return false
	}
	audit.RequestOf(q.Context()).Target = q.FormValue("name") + ", permanently"
	return true
}
