package rabbitapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// queueState is a queue with its current state.
type queueState struct {
	definitions.Queue
	Exclusive bool   `json:"exclusive"`
	Type      string `json:"type"`
	Node      string `json:"node"`
	State     string `json:"state"`
	Policy    any    `json:"policy"`
	Operator  any    `json:"operator_policy"`
	// Effective merges the policy and the operator policy.
	Effective map[string]any `json:"effective_policy_definition"`
	queueTotals
	queueRates
	placed
	Bytes     int64 `json:"message_bytes"`
	Consumers int64 `json:"consumers"`
	// Capacity is the fraction of time in which the consumers could have taken more messages
	// (see series.capacity). Utilised is the same value under RabbitMQ's older name.
	Capacity  float64        `json:"consumer_capacity"`
	Utilised  float64        `json:"consumer_utilisation"`
	Memory    int64          `json:"memory"`
	Scheduled int64          `json:"messages_scheduled"`
	Stats     map[string]any `json:"message_stats"`
	*queueDetails
	*replicas
}

// downQueue is a queue in a silent shard. As in RabbitMQ, it has no counts.
type downQueue struct {
	definitions.Queue
	Exclusive bool   `json:"exclusive"`
	Type      string `json:"type"`
	Node      string `json:"node"`
	State     string `json:"state"`
}

func (s *queueState) down() downQueue {
	return downQueue{s.Queue, s.Exclusive, s.Type, s.Node, "down"}
}

// placed reports where messages are stored. All are reported as on disk, since the cache is not
// attributed to queues.
type placed struct {
	Persistent      int64 `json:"messages_persistent"`
	PersistentBytes int64 `json:"message_bytes_persistent"`
	PagedOut        int64 `json:"messages_paged_out"`
	PagedOutBytes   int64 `json:"message_bytes_paged_out"`
	RAM             int64 `json:"messages_ram"`
	RAMBytes        int64 `json:"message_bytes_ram"`
	ReadyRAM        int64 `json:"messages_ready_ram"`
	UnackedRAM      int64 `json:"messages_unacknowledged_ram"`
}

// queueDetails are included only when a single queue is requested. Messages are not counted per
// exchange or channel.
type queueDetails struct {
	ConsumerDetails []consumerInfo `json:"consumer_details"`
	Incoming        []any          `json:"incoming"`
	Deliveries      []any          `json:"deliveries"`
}

// replicas are reported only for the replicated queue types: quorum queues and streams.
type replicas struct {
	Leader  string   `json:"leader"`
	Members []string `json:"members"`
	Online  []string `json:"online"`
	Dying   int64    `json:"messages_dlx"`
}

// addFollowers adds the replicas other than the leader.
func (r *replicas) addFollowers(p *shard.Partition) {
	for _, id := range p.Replicas() {
		if name := rabbit.NameOfNode(id); name != r.Leader {
			r.Members = append(r.Members, name)
			if !p.Offline(id) {
				r.Online = append(r.Online, name)
			}
		}
	}
}

func (a *api) showQueue(r *http.Request, b *broker.Broker, queue *queues.Queue) (queueState, bool) {
	info, exclusive, ok := definitions.DescribeQueue(queue)
	if !ok {
		return queueState{}, false
	}
	s := queue.Stats()
	state := queueState{
		Queue:     info,
		Exclusive: exclusive,
		Type:      typeOf(queue.Definition()),
		Node:      rabbit.NameOfNode(cmp.Or(queue.Partition().Leader(), b.NodeID())),
		State:     "running",
		Bytes:     s.Bytes,
		Consumers: s.Consumers,
		Scheduled: s.Scheduled,
	}
	if state.Type != "classic" {
		state.replicas = &replicas{state.Node, []string{state.Node}, []string{state.Node}, s.DeadLettering}
		state.addFollowers(queue.Partition())
	}
	state.add(s)
	state.placed = placed{Persistent: s.Ready + s.Unacked, PersistentBytes: s.Bytes, PagedOut: s.Ready + s.Unacked, PagedOutBytes: s.Bytes}
	now := queueNumbers(s)
	past := a.rates.of(seriesName(info.Vhost, info.Name), now)
	state.queueRates, state.Stats = past.totals(ageOf(r, lengths)), past.stats(len(totalNames), queueNames, now, ageOf(r, messageRates))
	if s.Consumers > 0 {
		state.Capacity = past.capacity()
		state.Utilised = state.Capacity
	}
	return state, true
}

// addPolicies fills in the policies that apply to each queue. states[i] describes queues[i].
func addPolicies(b *broker.Broker, queues []*queues.Queue, states []queueState) {
	answered := make(chan struct{})
	b.PoliciesOf(queues, func(user, operator []*metadata.Policy) {
		for i := range states {
			s := &states[i]
			s.Effective = map[string]any{}
			if p := user[i]; p != nil {
				s.Policy, s.Effective = p.Name, definitions.ObjectOf(field.Table(p.Definition))
			}
			if p := operator[i]; p != nil {
				s.Operator = p.Name
				s.limit(definitions.ObjectOf(field.Table(p.Definition)))
			}
		}
		close(answered)
	})
	<-answered
}

// limit merges an operator policy into the effective policy. For numbers the lower value wins;
// for other values the operator policy wins.
func (s *queueState) limit(operator map[string]any) {
	for name, v := range operator {
		old, both := s.Effective[name].(int64)
		if n, ok := v.(int64); both && ok {
			v = min(n, old)
		}
		s.Effective[name] = v
	}
}

func (a *api) queues(q *request) {
	vhosts, ok := q.tenants()
	if !ok {
		return
	}
	silent := ops.FindSilent(q.r.Context(), q.broker)
	l := listing[*queues.Queue, any]{
		name:   (*queues.Queue).Name,
		column: func(path string, all []*queues.Queue) ([]any, bool) { return a.queueColumn(q.broker, path, all) },
		make:   func(some []*queues.Queue) []any { return a.showQueues(q, some, silent) },
	}
	for _, vhost := range vhosts {
		l.all = slices.AppendSeq(l.all, q.broker.ListQueues(vhost))
	}
	l.answer(q)
}

// showQueues describes queues, omitting deleted ones. Policies are looked up in small batches,
// because a lookup blocks other operations.
func (a *api) showQueues(q *request, matching []*queues.Queue, silent ops.Silent) []any {
	all := make([]any, 0, len(matching))
	for some := range slices.Chunk(matching, governedAtOnce) {
		states, shown := make([]queueState, 0, len(some)), make([]*queues.Queue, 0, len(some))
		for _, queue := range some {
			if s, ok := a.showQueue(q.r, q.broker, queue); ok {
				states, shown = append(states, s), append(shown, queue)
			}
		}
		addPolicies(q.broker, shown, states)
		for i := range states {
			if silent.Hides(shown[i].Partition()) {
				all = append(all, states[i].down())
			} else {
				all = append(all, &states[i])
			}
		}
	}
	return all
}

// queueColumn returns one field of each queue, for sorting. ok is false unless the field is one
// that tools commonly sort by.
func (a *api) queueColumn(b *broker.Broker, path string, all []*queues.Queue) (values []any, ok bool) {
	if path != "policy" && path != "operator_policy" {
		return column(all, func(queue *queues.Queue) (any, bool) { return a.queueField(queue, path) })
	}
	for some := range slices.Chunk(all, governedAtOnce) {
		states := make([]queueState, len(some))
		addPolicies(b, some, states)
		for i := range states {
			values = append(values, map[string]any{"policy": states[i].Policy, "operator_policy": states[i].Operator}[path])
		}
	}
	return values, true
}

func (a *api) queueField(queue *queues.Queue, path string) (v any, ok bool) {
	v, ok = declaredField(queue, path)
	if ok {
		return v, true
	}
	s := queue.Stats()
	now := queueNumbers(s)
	var name string
	isRate := false
	switch path {
	case "consumers":
		return s.Consumers, true
	case "message_bytes", "message_bytes_persistent", "message_bytes_paged_out":
		return s.Bytes, true
	case "messages_persistent", "messages_paged_out":
		name = totalNames[0]
	default:
		name, isRate = strings.CutSuffix(path, "_details.rate")
	}
	i := slices.Index(totalNames, name)
	if counted, is := strings.CutPrefix(name, "message_stats."); is {
		i = slices.Index(queueNames, counted)
		if i >= 0 {
			i += len(totalNames)
		}
	}
	switch {
	case i < 0:
		return nil, false
	case !isRate:
		return now[i], true
	}
	rate := a.rates.of(seriesName(queue.Tenant(), queue.Name()), now).rate(i)
	if i >= len(totalNames) {
		rate = max(rate, 0) // as in series.stats
	}
	return rate, true
}

// declaredField returns a field of a queue's declaration.
func declaredField(queue *queues.Queue, path string) (v any, ok bool) {
	switch path {
	case "name":
		return queue.Name(), true
	case "vhost":
		return queue.Tenant(), true
	case "state", "node": // equal for all queues
		return "", true
	}
	d := queue.Definition()
	if d == nil {
		return nil, false
	}
	switch path {
	case "durable":
		return d.Durable, true
	case "auto_delete":
		return d.AutoDelete, true
	case "exclusive":
		return d.Exclusive, true
	case "type":
		return typeOf(d), true
	}
	return nil, false
}

// typeOf returns the type of a queue.
func typeOf(d *queues.QueueDefinition) string {
	if v, ok := d.Arguments.Lookup("x-queue-type"); ok {
		if t, ok := v.Text(); ok {
			return t
		}
	}
	return "classic"
}

// named returns the queue that the path names, or writes an error response and returns nil.
func (q *request) named() *queues.Queue {
	queue := q.broker.Queue(q.r.PathValue("vhost"), q.r.PathValue("name"))
	if queue == nil {
		q.notFound()
	}
	return queue
}

func (a *api) queue(q *request) {
	queue := q.named()
	if queue == nil {
		return
	}
	s, ok := a.showQueue(q.r, q.broker, queue)
	if !ok {
		q.notFound()
		return
	}
	if len(ops.FindSilentOf(q.r.Context(), q.broker, queue.Partition())) > 0 {
		q.answer(s.down())
		return
	}
	one := []queueState{s}
	addPolicies(q.broker, []*queues.Queue{queue}, one)
	s = one[0]
	details := []consumerInfo{}
	if s.Consumers > 0 { // otherwise there is no need to query the connections
		for _, c := range a.allConsumers(q, []string{s.Vhost}) {
			if c.Queue.Name == s.Name {
				details = append(details, c)
			}
		}
	}
	s.queueDetails = &queueDetails{details, []any{}, []any{}}
	q.answer(s)
}

func (a *api) putQueue(q *request) {
	vhost, name := q.r.PathValue("vhost"), q.r.PathValue("name")
	old := q.broker.Queue(vhost, name)
	x := definitions.Queue{}
	if old != nil { // if the request omits "durable", keep the existing queue's value
		x.Durable = definitions.Flag(old.Definition() == nil || old.Definition().Durable)
	}
	if !q.read(&x) {
		return
	}
	args, err := field.FromJSON(x.Arguments)
	if err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	name = withoutLineBreaks(name)
	if a.operateWithClient(q, name, func(ctx context.Context, o *ops.Operator, c localClient) error {
		_, _, err := o.DeclareQueue(ctx, name, &apitypes.NewQueue{Durable: bool(x.Durable), AutoDelete: bool(x.AutoDelete), Table: args})
		if err == nil {
			// The metrics count declarations by channel, passive ones included. A failure loses only the count.
			_ = c.Call(&wire.QueueDeclare{Queue: []byte(name), Passive: true}, &wire.QueueDeclareOk{})
		}
		return err
	}) {
		q.done(old == nil)
	}
}

func (a *api) deleteQueue(q *request) {
	name := q.r.PathValue("name")
	if q.named() != nil && a.operate(q, name, func(ctx context.Context, o *ops.Operator) error {
		_, err := o.DeleteQueue(ctx, name, q.r.FormValue("if-unused") == "true", q.r.FormValue("if-empty") == "true", false)
		return unlessMissing(err)
	}) {
		q.done(false)
	}
}

// unlessMissing returns nil if a deletion failed only because another request came first.
func unlessMissing(err error) error {
	if ops.KindOf(err) == ops.NotFound {
		return nil
	}
	return err
}

func (a *api) purgeQueue(q *request) {
	name := q.r.PathValue("name")
	if q.named() != nil && a.operate(q, name, func(ctx context.Context, o *ops.Operator) error {
		_, err := o.PurgeQueue(ctx, name)
		return err
	}) {
		q.done(false)
	}
}
