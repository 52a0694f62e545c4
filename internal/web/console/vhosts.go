package console

import (
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// vhostRow is a vhost.
type vhostRow struct{ apitypes.Tenant }

// Href returns the URL of the vhost's queues.
func (r *vhostRow) Href() string { return address(r.Name, "queues") }

// Fields returns the form fields with which the vhost is changed or deleted.
func (r *vhostRow) Fields() map[string]string {
	return map[string]string{
		"title":       "Vhost " + r.Name,
		"name":        r.Name,
		"description": r.Description,
		"tags":        r.Tags,
		"queue-type":  r.QueueType,
	}
}

func vhosts(q *request) (*view, error) {
	list, err := accesscontrol.For(q.ops).Vhosts(q.Context())
	if err != nil {
		return nil, err
	}
	var all []*vhostRow
	for _, t := range list {
		all = append(all, &vhostRow{t})
	}
	p := arrange(q, all, columns[*vhostRow]{
		"vhost": func(a, b *vhostRow) int { return compareNames(a.Name, b.Name) },
	}, "vhost", func(r *vhostRow) string { return r.Name + " " + r.Description + " " + r.Tags })
	return &view{page: "vhosts", Title: "Vhosts", Data: p}, nil
}

func putVhost(q *request) (*view, error) {
	t := apitypes.Tenant{
		Name:        q.PostFormValue("name"),
		Description: q.PostFormValue("description"),
		Tags:        q.PostFormValue("tags"),
		QueueType:   q.PostFormValue("queue-type"),
	}
	created, err := accesscontrol.For(q.ops).PutVhost(q.Context(), t)
	if err != nil {
		return nil, err
	}
	if !created {
		return q.done("vhosts", nil, "The vhost %s was changed.", t.Name)
	}
	return q.done("vhosts", nil, "The vhost %s was created. Clients can use it once their users have permissions in it.", t.Name)
}

func protectVhost(q *request) (*view, error) {
	name, protected := q.PostFormValue("name"), q.PostFormValue("protected") == "true"
	if err := accesscontrol.For(q.ops).ProtectVhost(q.Context(), name, protected); err != nil {
		return nil, err
	}
	if !protected {
		return q.done("vhosts", nil, "The vhost %s is no longer protected.", name)
	}
	return q.done("vhosts", nil, "The vhost %s is protected from deletion.", name)
}

func deleteVhost(q *request) (*view, error) {
	name := q.PostFormValue("name")
	if q.PostFormValue("confirm") != name {
		return nil, wrong("the vhost %s was not deleted: type its name to confirm", name)
	}
	if err := accesscontrol.For(q.ops).DeleteVhost(q.Context(), name); err != nil {
		return nil, err
	}
	q.vhost = ops.DefaultVhost // the request's vhost may be the deleted one
	return q.done("vhosts", nil, "The vhost %s was deleted.", name)
}
