package amqp10

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// request is a management request. Package rabbit checks its permissions, which are those of the
// same method in AMQP 0-9-1.
type request struct {
	*rabbit.Channel
	conn  *connection
	name  string     // the * of its path, decoded
	query url.Values // also the parameters of a binding's location
	body  wire.Value
	// invalid is the first error that reading the body has met.
	invalid error
}

// operations lists the management requests by method and path.
var operations = map[string]struct {
	changes bool // see rabbit.Client.Request
	run     func(*request) (status int, body wire.Value, err error)
}{
	"GET /queues/*":             {false, getQueue},
	"PUT /queues/*":             {false, putQueue},
	"DELETE /queues/*":          {true, deleteQueue},
	"DELETE /queues/*/messages": {false, purgeQueue},
	"PUT /exchanges/*":          {false, putExchange},
	"DELETE /exchanges/*":       {true, deleteExchange},
	"GET /bindings":             {true, getBindings},
	"POST /bindings":            {true, postBinding},
	"DELETE /bindings":          {true, deleteBinding},
	"PUT /auth/tokens":          {false, putToken},
}

// manage runs a management request. It returns an error only if no response can report it.
func (l *link) manage(method, target string, body wire.Value) (status int, answer wire.Value, err error) {
	ch := l.ch
	r := &request{Channel: ch, conn: l.conn, body: body}
	path, err := r.parseTarget(target)
	if op, ok := operations[method+" "+path]; ok {
		err = ch.Request(op.changes, func() (err error) { status, answer, err = op.run(r); return err })
	} else if err == nil {
		err = refuse(notImplemented, "the management request %.20s %s is not supported", method, target)
	}
	if err == nil {
		return status, answer, nil
	}
	e := errorOf(err)
	switch {
	case endsConnection(err), e.Condition == unauthorizedAccess:
		return 0, answer, err
	case e.Condition == notFound && method != http.MethodPost:
		status = http.StatusNotFound
	case e.Condition == preconditionFailed && method == http.MethodPut:
		status = http.StatusConflict
	case e.Condition == limitExceeded:
		status = http.StatusServiceUnavailable
	default:
		status = http.StatusBadRequest
	}
	ch.LogRefusal("management", e.Error(), err)
	return status, wire.String(e.Description), nil
}

// parseTarget sets the request's name and query, and returns its path as operations lists it.
func (r *request) parseTarget(target string) (path string, err error) {
	path, query, _ := strings.Cut(target, "?")
	if location, ok := strings.CutPrefix(path, "/bindings/"); ok {
		path, query = "/bindings", strings.NewReplacer(";", "&", "&", "%26", "+", "%2B").Replace(location)
	}
	if r.query, err = url.ParseQuery(query); err != nil {
		return "", refuse(invalidField, "bad query in '%s'", target)
	}
	parts, err := splitPath(path)
	if err != nil {
		return "", err
	}
	if len(parts) > 1 && parts[0] != "auth" {
		r.name, parts[1] = parts[1], "*"
		if r.name == "" || strings.ContainsAny(r.name, "\r\n") {
			return "", refuse(invalidField, "bad name %q: it must not be empty or contain a line break", r.name)
		}
	}
	return "/" + strings.Join(parts, "/"), nil
}

// flag returns a boolean of the body.
func (r *request) flag(key string, absent bool) bool {
	v, _ := r.body.Get(key)
	on, ok := v.Bool()
	if !ok && !v.IsNull() {
		r.invalid = refuse(invalidField, "'%s' must be a boolean", key)
	}
	return on || !ok && absent
}

// text returns a name in the body, or "".
func (r *request) text(key string) string {
	v, _ := r.body.Get(key)
	s, ok := v.Text()
	if !ok && !v.IsNull() {
		r.invalid = refuse(invalidField, "'%s' must be a string", key)
	}
	r.invalid = cmp.Or(r.invalid, checkName(string(s)))
	return string(s)
}

func (r *request) arguments() field.Table {
	v, _ := r.body.Get("arguments")
	t, err := convert.Table(v)
	r.invalid = cmp.Or(r.invalid, err)
	return t
}

// noContent is the result of a request whose response has no body.
func noContent(err error) (int, wire.Value, error) { return http.StatusNoContent, wire.Value{}, err }

func getQueue(r *request) (int, wire.Value, error) {
	if rabbit.IsReplyAddress(r.name) && r.HasReplier([]byte(r.name)) {
		return http.StatusOK, r.encodeQueue(&queues.QueueDefinition{Exclusive: true, AutoDelete: true}, nil, 0, 1), nil
	}
	if err := r.FindQueue(r.name); err != nil {
		return noContent(err)
	}
	return r.describeQueue(http.StatusOK)
}

func putQueue(r *request) (int, wire.Value, error) {
	q := &declare.Queue{
		Name: r.name, Durable: r.flag("durable", true), Exclusive: r.flag("exclusive", false), AutoDelete: r.flag("auto_delete", false),
		Arguments: r.arguments(),
	}
	if r.invalid != nil {
		return noContent(r.invalid)
	}
	_, created, err := r.DeclareQueue(q)
	if err != nil {
		return noContent(err)
	}
	r.CountDeclaration()
	if created {
		return r.describeQueue(http.StatusCreated)
	}
	return r.describeQueue(http.StatusOK)
}

// describeQueue answers with the queue or topic that the request has declared or found.
func (r *request) describeQueue(status int) (int, wire.Value, error) {
	all := r.Broker().QueuesOf(r.Vhost(), r.name)
	if len(all) == 0 {
		return noContent(refusal.NoQueue(r.name, r.Vhost()))
	}
	ready, consumers, err := r.CountQueue(r.name)
	return status, r.encodeQueue(cmp.Or(all[0].Definition(), &queues.QueueDefinition{Durable: true}),
		all[0].Partition(), ready, consumers), err
}

// encodeQueue uses RabbitMQ's types, on which its clients rely. p is nil for direct replies.
func (r *request) encodeQueue(d *queues.QueueDefinition, p *shard.Partition, ready, consumers int64) wire.Value {
	leader, replicas := r.Broker().NodeID(), []string(nil)
	if p != nil {
		leader = cmp.Or(p.Leader(), leader)
		for _, id := range p.Replicas() {
			replicas = append(replicas, rabbit.NameOfNode(id))
		}
	}
	text, args := wire.String, field.Table(d.Arguments)
	return wire.Map(
		text("name"), text(r.name), text("vhost"), text(r.Vhost()), text("type"), text(declare.QueueType(args)),
		text("durable"), wire.Bool(d.Durable), text("auto_delete"), wire.Bool(d.AutoDelete), text("exclusive"), wire.Bool(d.Exclusive),
		text("arguments"), wire.ValueOf(convert.AppendMap(nil, args)),
		text("leader"), text(rabbit.NameOfNode(leader)), text("replicas"), wire.ValueOf(wire.AppendStringArray(nil, replicas...)),
		text("message_count"), wire.Ulong(uint64(max(ready, 0))), text("consumer_count"), wire.Uint(uint32(consumers)),
	)
}

// deleteQueue also detaches the connection's publishers to the queue. Others notice at their next message.
func deleteQueue(r *request) (int, wire.Value, error) {
	n, err := r.DeleteQueue(r.name, false, false)
	if err == nil {
		for p := range r.conn.byQueue[r.name] {
			p.fail(p.queueDeleted())
		}
	}
	return removed(n, err)
}

func purgeQueue(r *request) (int, wire.Value, error) { return removed(r.PurgeQueue(r.name)) }

// removed is the result of a request that has removed n messages.
func removed(n int64, err error) (int, wire.Value, error) {
	return http.StatusOK, wire.Map(wire.String("message_count"), wire.Ulong(uint64(n))), err
}

func putExchange(r *request) (int, wire.Value, error) {
	x := &metadata.ExchangeSpec{
		Name: r.name, Type: cmp.Or(r.text("type"), "direct"), Arguments: route.Table(r.arguments()),
		Durable: r.flag("durable", true), AutoDelete: r.flag("auto_delete", false), Internal: r.flag("internal", false),
	}
	if r.invalid != nil {
		return noContent(r.invalid)
	}
	return noContent(r.DeclareExchange(x))
}

func deleteExchange(r *request) (int, wire.Value, error) {
	return noContent(r.DeleteExchange(r.name, false))
}

// putToken accepts and ignores a new secret, like connection.update-secret: passwords do not expire.
// As in RabbitMQ, it checks the rights of idle publishers again.
func putToken(r *request) (int, wire.Value, error) {
	r.conn.eachPublisher((*publisher).reauthorize)
	return noContent(nil)
}
