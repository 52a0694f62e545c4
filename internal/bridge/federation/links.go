package federation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/regex"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Options holds the links' dependencies.
type Options struct {
	Broker *broker.Broker
	Dialer *link.Dialer
	Logger *slog.Logger
}

// Links runs this node's federation links. It is safe for concurrent use.
type Links struct {
	opts   Options
	fleet  link.Fleet[key, terms, *member]
	ledger ledger
}

// Status describes a link.
type Status struct {
	link.Status
	ID, Vhost string
	// Queue is true for a queue's link, false for an exchange's. Name is the local name,
	// Remote the upstream one.
	Queue        bool
	Name, Remote string
	Upstream     string // name of the upstream's parameter
	// URI is the upstream's address, without secrets. Connection names the local
	// connection.
	URI, Connection string
	// Tag is the upstream consumer tag of a queue's link.
	Tag string
	// Moved counts messages since the link was configured or the server started.
	Moved uint64
}

// New creates a Links. No link runs until Run is called.
func New(o Options) *Links { return &Links{opts: o, ledger: ledger{changed: make(chan struct{}, 1)}} }

// Run maintains the configured links until ctx is done, and returns once all have
// stopped.
func (l *Links) Run(ctx context.Context) {
	defer l.fleet.Wait()
	for l.opts.Broker.Metadata.AwaitDefinitionsContext(ctx) != nil { // a new leader may not have applied the whole ledger yet
		select {
		case <-time.After(minDelay):
		case <-ctx.Done():
			return
		}
	}
	l.ledger.load(l.opts.Broker.Metadata.Parameters())
	for {
		routes := l.opts.Broker.WatchRoutes() // watch before reading, to miss no change
		parameters, changed := l.opts.Broker.Metadata.WatchParameters()
		began := time.Now()
		servers := upstreamsOf(parameters)
		l.adjust(ctx, l.wanted(ctx, servers), parameters)
		for _, m := range l.fleet.Members() {
			m.end.reconcile(ctx)
		}
		var again <-chan time.Time
		if len(servers) == 0 {
			routes = nil
		} else {
			again = time.After(checkEvery)
		}
		select {
		case <-time.After(max(minRest, restShare*time.Since(began))):
		case <-ctx.Done():
			return
		}
		select {
		case <-routes:
		case <-changed:
		case <-l.ledger.changed:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// adjust starts and stops links. A new link of an exchange takes over from those that it replaces.
func (l *Links) adjust(ctx context.Context, wanted map[key]terms, parameters []metadata.Parameter) {
	if ctx.Err() != nil { // wanted may be incomplete
		return
	}
	running := l.fleet.Members()
	predecessors := succeed(running, wanted)
	l.ledger.update(running, wanted)
	if err := l.ledger.save(ctx, l.opts.Broker, parameters); err != nil && ctx.Err() == nil {
		l.opts.Logger.Warn("cannot record which upstream queues the federation links use; this will be retried", "error", err)
	}
	l.fleet.Adjust(ctx, wanted, func(k key, t terms, r *link.Runner) *member {
		m := l.build(k, t, r)
		m.predecessors = predecessors[k]
		return m
	})
}

// Status describes all links, sorted by vhost and name.
func (l *Links) Status() []Status {
	var list []Status
	stranded := l.ledger.warnings()
	for _, m := range l.fleet.Members() {
		s := Status{
			Status: m.Status(), ID: m.key.id(), Vhost: m.key.vhost, Queue: m.key.queue != nil, Name: m.key.name, Remote: m.key.remote,
			Upstream: m.key.upstream, Moved: m.moved.Load(),
		}
		m.mu.Lock()
		s.URI, s.Connection = m.uri, m.local
		m.mu.Unlock()
		if warnings := stranded[key{exchange: m.key.exchange, upstream: m.key.upstream}]; len(warnings) > 0 {
			s.Warning = strings.TrimPrefix(s.Warning+"; "+strings.Join(slices.Sorted(slices.Values(warnings)), "; "), "; ")
		}
		if s.Queue {
			s.Tag = m.up.tag
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Upstream, b.Upstream), cmp.Compare(a.ID, b.ID))
	})
	return list
}

// Restart makes a link reconnect immediately and reports whether it exists.
func (l *Links) Restart(vhost, id string) bool {
	for _, m := range l.fleet.Members() {
		if m.key.vhost == vhost && m.key.id() == id {
			l.ledger.dismiss(m.key)
			m.Restart()
			return true
		}
	}
	return false
}

// servers holds a vhost's upstreams and upstream sets.
type servers struct {
	upstreams map[string]link.Fields
	uris      map[string][]*client.URI // by upstream
	sets      map[string][]link.Fields
	// The authors of upstreams and of sets, by name.
	upstreamAuthors, setAuthors map[string]string
}

// upstreamsOf returns the upstreams by vhost. It skips unreadable parameters, such as
// those of a newer version.
func upstreamsOf(parameters []metadata.Parameter) map[string]*servers {
	all := map[string]*servers{}
	for _, p := range parameters {
		if p.Component != Upstream {
			continue
		}
		if fields, err := link.ReadFields(p.Value); err == nil {
			vhost := route.TenantName(p.Tenant)
			if all[vhost] == nil {
				all[vhost] = &servers{
					upstreams: map[string]link.Fields{}, uris: map[string][]*client.URI{}, sets: map[string][]link.Fields{},
					upstreamAuthors: map[string]string{}, setAuthors: map[string]string{},
				}
			}
			var uris []*client.URI
			_ = link.URIs(&uris, fields["uri"], vhost) // an invalid URI is reported when the link runs
			all[vhost].upstreams[p.Name], all[vhost].uris[p.Name], all[vhost].upstreamAuthors[p.Name] = fields, uris, p.Author
		}
	}
	for _, p := range parameters {
		if s := all[route.TenantName(p.Tenant)]; s != nil && p.Component == UpstreamSet && p.Name != AllUpstreams {
			s.setAuthors[p.Name] = p.Author
			s.sets[p.Name], _ = Members(p.Name, p.Value)
		}
	}
	return all
}

// of returns the upstreams that a policy selects, each in the form of an upstream set member.
func (s *servers) of(p *metadata.Policy) []link.Fields {
	if p == nil {
		return nil
	}
	if name := p.Definition.Text("federation-upstream"); name != "" {
		return []link.Fields{{"upstream": name}}
	}
	set, names := p.Definition.Text("federation-upstream-set"), p.Definition.Text("federation-upstream-pattern")
	if set != AllUpstreams && names == "" {
		return s.sets[set]
	}
	re, err := regex.Compile(names) // "" matches all upstreams
	var list []link.Fields
	for upstream := range s.upstreams {
		if err == nil && re.Match(upstream) {
			list = append(list, link.Fields{"upstream": upstream})
		}
	}
	return list
}

// wanted returns the configured links, or nil if ctx ends first.
func (l *Links) wanted(ctx context.Context, all map[string]*servers) map[key]terms {
	links, cluster := map[key]terms{}, l.opts.Broker.Metadata.ClusterName()
	for vhost, s := range all {
		for x := range l.opts.Broker.Metadata.Exchanges(vhost) {
			if x.Name != "" && !x.Internal {
				s.add(links, key{cluster: cluster, vhost: vhost, exchange: x.ID, name: x.Name}, x.Policy)
			}
		}
		queues := slices.Collect(l.opts.Broker.ListQueues(vhost))
		for some := range slices.Chunk(slices.DeleteFunc(queues, alone), policiesAtOnce) {
			answered := make(chan []*metadata.Policy, 1)
			l.opts.Broker.PoliciesOf(some, func(user, _ []*metadata.Policy) { answered <- user })
			select {
			case policies := <-answered:
				for i, q := range some {
					s.add(links, key{cluster: cluster, vhost: vhost, queue: q, name: q.Name()}, policies[i])
				}
			case <-ctx.Done():
				return nil
			}
		}
	}
	for k, t := range links {
		t.refusal = t.authors.refusal(l.opts.Broker.Metadata, &k, all[k.vhost].uris[k.upstream])
		links[k] = t
	}
	return links
}

// Refused returns the links that must not run, each with its names and the reason, in no order. It works on any node,
// and returns none if ctx ends first.
func Refused(ctx context.Context, b *broker.Broker) (list []Status) {
	for k, t := range New(Options{Broker: b}).wanted(ctx, upstreamsOf(b.Metadata.Parameters())) {
		if t.refusal != "" {
			list = append(list, Status{Status: link.Status{Reason: t.refusal}, Vhost: k.vhost, Name: k.name, Upstream: k.upstream})
		}
	}
	return list
}

// alone reports whether a queue is never federated: a stream, an exclusive queue, or one of
// federation's internal queues.
func alone(q *queues.Queue) bool {
	d := q.Definition()
	return d == nil || d.IsStream() || d.Exclusive || d.Arguments.Text("x-internal-purpose") != ""
}

// add adds the links of an exchange or queue.
func (s *servers) add(links map[key]terms, k key, p *metadata.Policy) {
	if k.queue == nil && strings.ContainsAny(k.name, "\r\n") {
		return // AMQP removes line breaks, so the link would publish to another exchange
	}
	for _, member := range s.of(p) {
		k.upstream, _ = member["upstream"].(string)
		fields, there := s.upstreams[k.upstream]
		if !there {
			continue
		}
		fields = merge(fields, member)
		k.remote = k.name
		kind := "exchange"
		if k.queue != nil {
			kind = "queue"
		}
		if name, _ := fields[kind].(string); name != "" {
			k.remote = name
		}
		k.place = fmt.Sprint(s.uris[k.upstream])
		text, _ := json.Marshal(fields) // cannot fail: parsed from JSON
		by := authors{p.Author, s.setAuthors[p.Definition.Text("federation-upstream-set")], s.upstreamAuthors[k.upstream]}
		links[k] = terms{fields: string(text), policy: p.Name, authors: by}
	}
}

// build creates a link.
func (l *Links) build(k key, t terms, r *link.Runner) *member {
	m := &member{Runner: r, opts: &l.opts, ledger: &l.ledger, key: k, terms: t}
	m.log = l.opts.Logger.With("upstream", k.upstream, "vhost", k.vhost)
	fields, _ := link.ReadFields([]byte(t.fields))
	m.up, m.wrong = parse(k.vhost, k.upstream, fields)
	if t.refusal != "" {
		m.wrong = errors.New(t.refusal)
	}
	if len(m.up.uris) > 0 {
		m.uri = m.up.uris[0].String()
	}
	if k.queue != nil {
		m.log = m.log.With("queue", k.name)
		m.end = &queueEnd{m}
	} else {
		m.log = m.log.With("exchange", k.name)
		m.end = &exchangeEnd{member: m}
	}
	return m
}
