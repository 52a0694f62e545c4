package console

import (
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// quotaLimit is a limit that a quota can have.
type quotaLimit struct{ Name, Label string }

var quotaLimits = []quotaLimit{
	{access.ProduceRate, "bytes per second"},
	{access.FetchRate, "bytes per second"},
	{access.RequestShare, "percent of one processor"},
	{access.MutationRate, "stored, but not enforced"},
	{access.ConnectionRate, "for an IP address; stored, but not enforced"},
}

// quotaRow is a quota, with the values of its limits as text.
type quotaRow struct {
	Entity apitypes.QuotaEntity
	Limits map[string]string
}

// Fields returns the form fields with which the quota is changed or deleted.
func (r *quotaRow) Fields() map[string]string {
	fields, had := map[string]string{"entity": encodeField(r.Entity), "title": r.Entity.String()}, []string{}
	for _, l := range quotaLimits {
		fields[l.Name] = r.Limits[l.Name]
		if r.Limits[l.Name] != "" {
			had = append(had, l.Name)
		}
	}
	fields["had"] = strings.Join(had, " ")
	return fields
}

type quotasPage struct {
	table[*quotaRow]
	Limits []quotaLimit
}

func quotas(q *request) (*view, error) {
	list, err := accesscontrol.For(q.ops).Quotas()
	if err != nil {
		return nil, err
	}
	var all []*quotaRow
	for _, x := range list {
		r := &quotaRow{x.Entity, map[string]string{}}
		for name, value := range x.Limits {
			r.Limits[name] = strconv.FormatFloat(value, 'f', -1, 64)
		}
		all = append(all, r)
	}
	p := &quotasPage{Limits: quotaLimits, table: arrange(q, all, columns[*quotaRow]{
		"clients": func(a, b *quotaRow) int { return compareNames(a.Entity.String(), b.Entity.String()) },
	}, "clients", func(r *quotaRow) string { return r.Entity.String() })}
	return &view{page: "quotas", Title: "Quotas", Data: p}, nil
}

// quotaEntity reads an existing quota's entity, or the fields that name a new one.
func quotaEntity(q *request) (apitypes.QuotaEntity, error) {
	if q.PostFormValue("entity") != "" {
		return decodeField[apitypes.QuotaEntity](q, "entity")
	}
	entity := apitypes.QuotaEntity{}
	for _, kind := range []string{access.QuotaUser, access.QuotaClient, access.QuotaIP} {
		if name := q.PostFormValue(kind); name == apitypes.DefaultQuotaName {
			entity[kind] = ""
		} else if name != "" {
			entity[kind] = name
		}
	}
	return entity, nil
}

// putQuota sets the limits that are filled in. It removes a limit whose field was emptied; the
// field "had" lists the limits that the form showed.
func putQuota(q *request) (*view, error) {
	entity, err := quotaEntity(q)
	if err != nil {
		return nil, err
	}
	change := apitypes.QuotaChange{Entity: entity, Set: map[string]float64{}}
	for _, l := range quotaLimits {
		text := strings.TrimSpace(q.PostFormValue(l.Name))
		if text == "" {
			if strings.Contains(q.PostFormValue("had"), l.Name) {
				change.Remove = append(change.Remove, l.Name)
			}
		} else if change.Set[l.Name], err = strconv.ParseFloat(text, 64); err != nil {
			return nil, wrong("%s is not a number: %q", l.Name, text)
		}
	}
	if err := accesscontrol.For(q.ops).ChangeQuota(q.Context(), change); err != nil {
		return nil, err
	}
	return q.done("quotas", nil, "The quota for %s was saved.", entity)
}

func deleteQuota(q *request) (*view, error) {
	entity, err := quotaEntity(q)
	if err == nil {
		err = accesscontrol.For(q.ops).DeleteQuota(q.Context(), entity)
	}
	if err != nil {
		return nil, err
	}
	return q.done("quotas", nil, "The quota for %s was deleted.", entity)
}
