package reach

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/connect/webhook"
	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// deadLetterSetting names the dead-letter topic of a share group, and also that of a connector.
const deadLetterSetting = "errors.deadletterqueue.topic.name"

// Node is the part of a serving node that Build reads. Its methods may be called from any goroutine.
type Node interface {
	Broker() *broker.Broker
	Connectors() *connect.Service
	// KafkaAllowsWithoutRules returns the setting kafka.allow-without-rules.
	KafkaAllowsWithoutRules() bool
}

// Build reads the routes of all vhosts. It works on any node that serves, and fails rather than
// leave out a route that it cannot read.
func Build(ctx context.Context, n Node) (*Graph, error) {
	b := n.Broker()
	g := &Graph{
		broker:       b,
		withoutRules: n.KafkaAllowsWithoutRules(),
		in:           map[Object][]edge{},
		out:          map[Object][]edge{},
		objects:      map[string][]Object{},
	}
	var steps []func(context.Context) error
	for tenant := range b.Metadata.Tenants() {
		steps = append(steps,
			func(ctx context.Context) error { return g.addExchanges(ctx, tenant) },
			func(ctx context.Context) error { return g.addTopics(ctx, tenant) })
	}
	steps = append(steps, g.addShareGroups, g.addShovels, g.addFederation, g.addQueries,
		func(ctx context.Context) error { return g.addConnectors(ctx, n.Connectors()) })
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, fmt.Errorf("reading the routes: %w", err)
		}
	}
	g.index()
	return g, nil
}

// published returns where a message goes that is published to an exchange. key is its routing
// key, or nil if each message has its own.
func published(tenant, exchange string, key *string) Object {
	switch {
	case exchange != "":
		return Object{Kind: Exchange, Tenant: tenant, Name: exchange}
	case key != nil:
		return Object{Kind: Topic, Tenant: tenant, Name: *key}
	}
	return Object{Kind: anyQueue, Tenant: tenant}
}

func (g *Graph) addExchanges(ctx context.Context, tenant string) error {
	meta := g.broker.Metadata
	for x := range meta.Exchanges(tenant) {
		from := g.Named(Exchange, tenant, x.Name)
		g.objects[tenant] = append(g.objects[tenant], from)
		if x.HasAlternate {
			g.add(byAlternate, "", from, published(tenant, x.Alternate, nil))
		}
	}
	bindings, err := broker.AwaitValueContext(ctx, func(done func(iter.Seq[metadata.Binding], error)) {
		meta.Bindings(tenant, func(all iter.Seq[metadata.Binding]) { done(all, nil) })
	})
	if err != nil {
		return err
	}
	for x := range bindings {
		kind, to := byBinding, Object{Kind: Topic, Tenant: tenant, Name: x.Destination}
		if x.ToExchange {
			to.Kind = Exchange
		} else if source := meta.Exchange(tenant, x.Source); source != nil && source.Arguments.SNSAttribute(route.Region) != "" {
			kind = bySubscription
		}
		g.add(kind, "", Object{Kind: Exchange, Tenant: tenant, Name: x.Source}, to)
		if letters := sns.DeadLetterQueue(tenant, x.Arguments); letters != "" {
			g.add(bySubscription, "", Object{Kind: Exchange, Tenant: tenant, Name: x.Source}, Object{Kind: Topic, Tenant: tenant, Name: letters})
		}
	}
	return nil
}

func (g *Graph) addTopics(ctx context.Context, tenant string) error {
	var plain []*shard.Topic
	for t := range g.broker.Metadata.TopicsOf(tenant) {
		x := Object{Kind: Topic, Tenant: tenant, Name: t.Name}
		g.objects[tenant] = append(g.objects[tenant], x)
		if t.Mirror.Phase.Closed() {
			g.add(byMirror, "", Object{Kind: outside, Name: "the source of a mirror"}, x)
		}
		if t.Definition == nil {
			plain = append(plain, t)
		} else if s := g.broker.QueueOf(t.Partitions[0]).Settings(); s != nil && s.DeadLetter {
			key := &s.DeadLetterKey
			if s.KeepKeys {
				key = nil
			}
			g.add(byDeadLetter, "", x, published(tenant, s.DeadLetterExchange, key))
		}
	}
	for some := range slices.Chunk(plain, policiesAtOnce) {
		if err := g.addTopicPolicies(ctx, tenant, some); err != nil {
			return err
		}
	}
	return nil
}

// addTopicPolicies adds the dead-letter targets that policies give to topics, for their share
// groups and queue consumers. Only a partition's leader has these as settings.
func (g *Graph) addTopicPolicies(ctx context.Context, tenant string, topics []*shard.Topic) error {
	asQueues := make([]*shard.Topic, len(topics))
	for i, t := range topics {
		asQueues[i] = &shard.Topic{Tenant: t.Tenant, Name: t.Name, Definition: &route.Queue{Durable: true}}
	}
	policies, err := broker.AwaitValueContext(ctx, func(done func([]*metadata.Policy, error)) {
		g.broker.Metadata.PoliciesOf(asQueues, func(user, _ []*metadata.Policy) { done(user, nil) })
	})
	for i, p := range policies {
		if p == nil {
			continue
		}
		var key *string
		if _, ok := p.Definition.Lookup("dead-letter-routing-key"); ok {
			key = new(p.Definition.Text("dead-letter-routing-key"))
		}
		if _, ok := p.Definition.Lookup("dead-letter-exchange"); ok {
			g.add(byDeadLetter, "", Object{Kind: Topic, Tenant: tenant, Name: topics[i].Name},
				published(tenant, p.Definition.Text("dead-letter-exchange"), key))
		}
	}
	return err
}

func (g *Graph) addShareGroups(ctx context.Context) error {
	settings := g.broker.Metadata.DynamicSettings()
	for _, group := range settings.Groups() {
		letters := settings.Group(group).Text(deadLetterSetting)
		if letters == "" {
			continue
		}
		read, err := broker.AwaitValueContext(ctx, func(done func([]sharegroups.Offset, error)) {
			g.broker.ShareGroups.ShareOffsets(group, done)
		})
		if err != nil {
			return err
		}
		for _, offset := range read {
			g.add(byShareGroup, group, g.Named(Topic, "", offset.Topic.Name), g.Named(Topic, "", letters))
		}
	}
	return nil
}

// withoutLineBreaks returns a name as AMQP reads it from a link.
var withoutLineBreaks = strings.NewReplacer("\r", "", "\n", "").Replace

// at returns the objects that a link uses at its URIs. local returns that of a vhost of this
// server. A URI with a host counts as another system, even if it leads back here.
func at(uris []*client.URI, local func(vhost string) Object) (all []Object) {
	for _, u := range uris {
		if !u.Local() {
			all = append(all, Object{Kind: outside, Name: "the server " + u.String()})
			continue
		}
		x := local(u.Vhost)
		x.Name = withoutLineBreaks(x.Name)
		all = append(all, x)
	}
	return all
}

func (g *Graph) addShovels(context.Context) error {
	for _, p := range g.broker.Metadata.Parameters() {
		if p.Component != shovel.Component {
			continue
		}
		c, err := shovel.Parse(p.Name, p.Value)
		if err != nil {
			return fmt.Errorf("the shovel '%s': %w", p.Name, err)
		}
		sources := at(c.Source.URIs, func(vhost string) Object { return published(vhost, c.Source.Exchange, &c.Source.Queue) })
		for _, to := range at(c.Destination.URIs, func(vhost string) Object { return shovelled(vhost, &c.Destination) }) {
			for _, from := range sources {
				g.add(byShovel, p.Name, from, to)
			}
		}
	}
	return nil
}

// shovelled returns where a shovel's messages go in a vhost.
func shovelled(vhost string, to *shovel.Destination) Object {
	switch {
	case to.Queue != nil:
		return published(vhost, "", to.Queue)
	case to.Exchange == nil:
		return Object{Kind: anyExchange, Tenant: vhost}
	}
	return published(vhost, *to.Exchange, to.Key)
}

func (g *Graph) addFederation(ctx context.Context) error {
	links, err := federation.Routes(ctx, g.broker)
	for _, l := range links {
		kind := Exchange
		if l.Queue {
			kind = Topic
		}
		for _, from := range at(l.URIs, func(vhost string) Object { return Object{Kind: kind, Tenant: vhost, Name: l.Remote} }) {
			g.add(byFederation, l.Upstream, from, Object{Kind: kind, Tenant: l.Vhost, Name: l.Name})
		}
	}
	return err
}

func (g *Graph) addQueries(context.Context) error {
	for _, j := range g.broker.Metadata.Jobs().Jobs.All() {
		if j.Kind != task.KindName {
			continue
		}
		spec, err := task.Decode(j.Spec)
		if err != nil {
			return fmt.Errorf("the query '%s': %w", j.Name, err)
		}
		for _, source := range spec.Plan.Sources() {
			for _, sink := range []string{spec.Plan.Sink.Topic, spec.Plan.Settings.DeadLetterTopic} {
				if sink != "" {
					g.add(byQuery, j.Name, g.Named(Topic, j.Tenant, source.Topic), g.Named(Topic, j.Tenant, sink))
				}
			}
		}
	}
	return nil
}

// ConnectorTopics returns the topics and queues that a sink reads or a source has written so far. A webhook
// source writes outside its task, which therefore records no topic, so its configured target is returned.
func ConnectorTopics(ctx context.Context, connectors *connect.Service, c *connect.Connector) ([]string, error) {
	config := connectors.Describe(c).Config
	if class := connectors.Class(config["connector.class"]); class != nil && class.Receives {
		return []string{strings.TrimSpace(config[webhook.TargetSetting])}, nil
	}
	return connectors.Topics(ctx, c)
}

// addConnectors adds the topics that sinks read, and those that sources have written so far.
func (g *Graph) addConnectors(ctx context.Context, connectors *connect.Service) error {
	for _, c := range connectors.All() {
		if c.State() == rest.Deleted {
			continue
		}
		names, err := ConnectorTopics(ctx, connectors, c)
		if err != nil {
			return fmt.Errorf("the connector '%s': %w", c.Name(), err)
		}
		d := connectors.Describe(c)
		for _, name := range names {
			x, system := g.Named(Topic, c.Tenant(), name), Object{Kind: outside, Name: "another system"}
			if d.Type != rest.Sink {
				g.add(byConnector, c.Name(), system, x)
				continue
			}
			g.add(byConnector, c.Name(), x, system)
			if letters := strings.TrimSpace(d.Config[deadLetterSetting]); letters != "" {
				g.add(byConnector, c.Name(), x, g.Named(Topic, c.Tenant(), letters))
			}
		}
	}
	return nil
}
