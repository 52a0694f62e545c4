package rabbitapi

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
)

// definitions holds all declared objects, in the format of RabbitMQ's definitions.json.
type definitions struct {
	RabbitVersion    string                `json:"rabbit_version"`
	RabbitMQVersion  string                `json:"rabbitmq_version"`
	ProductName      string                `json:"product_name"`
	ProductVersion   string                `json:"product_version"`
	Users            []userInfo            `json:"users,omitempty"`
	Vhosts           []vhostInfo           `json:"vhosts,omitempty"`
	Permissions      []permissionInfo      `json:"permissions,omitempty"`
	TopicPermissions []topicPermissionInfo `json:"topic_permissions,omitempty"`
	AccessRules      []ruleInfo            `json:"access_rules,omitempty"` // a Polylog extension
	Parameters       []parameterInfo       `json:"parameters"`
	GlobalParameters []globalInfo          `json:"global_parameters,omitempty"`
	Policies         []policyInfo          `json:"policies"`
	Queues           []exportedQueue       `json:"queues"`
	Exchanges        []exchangeInfo        `json:"exchanges"`
	Bindings         []bindingInfo         `json:"bindings"`
	objects
}

func (a *api) exportDefinitions(q *request) {
	vhosts, ok := q.tenants()
	if !ok {
		return
	}
	d := definitions{
		RabbitVersion: amqp.DefaultVersion, RabbitMQVersion: amqp.DefaultVersion, ProductName: "Polylog", ProductVersion: a.node.Version(),
		Queues: []exportedQueue{}, Exchanges: []exchangeInfo{}, Bindings: []bindingInfo{},
	}
	redis, err := surveyRedis(q.broker)
	if err != nil {
		q.refused(err)
		return
	}
	whole := q.r.PathValue("vhost") == ""
	if whole {
		d.addGlobal(q.broker)
	}
	d.addRouting(q.broker, vhosts)
	for _, vhost := range vhosts {
		said := vhost
		if !whole {
			said = ""
		}
		if err := d.addSQL(a.node.SQL(), vhost, said); err != nil {
			q.refused(err)
			return
		}
		for t := range q.broker.Metadata.TopicsOf(vhost) {
			switch info, exclusive, declared := describeQueue(q.broker.QueueOf(t.Partitions[0])); {
			case exclusive:
				continue
			case !d.add(q.broker, t, said):
				d.Queues = append(d.Queues, exportedQueue{info, false})
			case declared:
				d.Queues = append(d.Queues, exportedQueue{info, true})
			}
			d.addRedis(redis, t, said)
			d.addKafka(q.broker, t, said)
		}
	}
	if !whole {
		d.forget()
	}
	q.answer(d)
}

// addRouting exports the parameters, policies, exchanges and bindings of vhosts.
func (d *definitions) addRouting(b *broker.Broker, vhosts []string) {
	d.Parameters = append(allParameters(b, vhosts), operatorParameters(b, vhosts)...)
	d.Policies = allPolicies(b, vhosts, false)
	for _, vhost := range vhosts {
		for x := range b.Metadata.Exchanges(vhost) {
			if x.Name != "" && !strings.HasPrefix(x.Name, "amq.") {
				d.Exchanges = append(d.Exchanges, describeExchange(vhost, x))
			}
		}
	}
	for _, x := range allBindings(b, vhosts) {
		t := b.Metadata.TopicOf(x.Vhost, x.Destination)
		if exclusive := x.Kind == "queue" && t != nil && t.Definition != nil && t.Definition.Exclusive; x.Source != "" && !exclusive {
			x.Properties = ""
			d.Bindings = append(d.Bindings, x)
		}
	}
}

// addGlobal exports the definitions that belong to no vhost.
func (d *definitions) addGlobal(b *broker.Broker) {
	for _, u := range b.Metadata.Users() {
		info := describeUser(b, u)
		for _, v := range u.Verifiers {
			info.Scram = append(info.Scram, scramInfo{v.Mechanism.String(), v.Iterations, v.Salt, v.StoredKey, v.ServerKey})
		}
		d.Users = append(d.Users, info)
	}
	for _, v := range describeVhosts(b) {
		d.Vhosts = append(d.Vhosts, v)
	}
	slices.SortFunc(d.Vhosts, func(x, y vhostInfo) int { return strings.Compare(x.Name, y.Name) })
	d.Permissions, d.TopicPermissions = allPermissions(b), allTopicPermissions(b)
	d.GlobalParameters, d.AccessRules = globals(b), allRules(b)
}

// forget clears the vhost field of all definitions except parameters, as RabbitMQ does, so that
// one vhost's definitions can be imported into another vhost.
func (d *definitions) forget() {
	for i := range d.Policies {
		d.Policies[i].Vhost = ""
	}
	for i := range d.Exchanges {
		d.Exchanges[i].Vhost = ""
	}
	for i := range d.Queues {
		d.Queues[i].Vhost = ""
	}
	for i := range d.Bindings {
		d.Bindings[i].Vhost = ""
	}
}

// operatorParameters returns the operator policies, which definitions store as parameters.
func operatorParameters(b *broker.Broker, vhosts []string) []parameterInfo {
	var list []parameterInfo
	for _, p := range allPolicies(b, vhosts, true) {
		value, _ := json.Marshal(map[string]any{ // cannot fail: the definition was decoded from JSON
			"pattern": p.Pattern, "apply-to": p.ApplyTo, "definition": p.Definition, "priority": p.Priority,
		})
		list = append(list, parameterInfo{p.Vhost, componentOperatorPolicy, p.Name, value, ""})
	}
	return list
}
