package definitions

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
)

// Document holds all declared objects, in the format of RabbitMQ's definitions.json.
type Document struct {
	RabbitVersion    string            `json:"rabbit_version"`
	RabbitMQVersion  string            `json:"rabbitmq_version"`
	ProductName      string            `json:"product_name"`
	ProductVersion   string            `json:"product_version"`
	Users            []User            `json:"users,omitempty"`
	Vhosts           []Vhost           `json:"vhosts,omitempty"`
	Permissions      []Permission      `json:"permissions,omitempty"`
	TopicPermissions []TopicPermission `json:"topic_permissions,omitempty"`
	AccessRules      []ruleInfo        `json:"access_rules,omitempty"` // a Polylog extension
	Parameters       []parameterInfo   `json:"parameters"`
	GlobalParameters []GlobalParameter `json:"global_parameters,omitempty"`
	Policies         []Policy          `json:"policies"`
	Queues           []exportedQueue   `json:"queues"`
	Exchanges        []Exchange        `json:"exchanges"`
	Bindings         []Binding         `json:"bindings"`
	objects
}

// Export returns the definitions of the whole server, or those of one vhost in a form that can be imported into
// any vhost. They hold password hashes, and the passwords of shovels and upstreams.
func Export(o *ops.Operator, vhost string) (*Document, error) {
	if err := authorize(o, vhost); err != nil {
		return nil, err
	}
	n, whole, vhosts := o.Node(), vhost == "", []string{vhost}
	b := n.Broker()
	if whole {
		vhosts = slices.Collect(b.Metadata.Tenants())
	}
	d := Document{
		RabbitVersion: amqp.DefaultVersion, RabbitMQVersion: amqp.DefaultVersion, ProductName: "Polylog", ProductVersion: n.Version(),
		Queues: []exportedQueue{}, Exchanges: []Exchange{}, Bindings: []Binding{},
	}
	redis, err := surveyRedis(b)
	if err != nil {
		return nil, err
	}
	if whole {
		d.addGlobal(b)
	}
	d.addRouting(b, vhosts)
	for _, vhost := range vhosts {
		said := vhost
		if !whole {
			said = ""
		}
		if err := d.addSQL(n.SQL(), vhost, said); err != nil {
			return nil, err
		}
		for t := range b.Metadata.TopicsOf(vhost) {
			switch info, exclusive, declared := DescribeQueue(b.QueueOf(t.Partitions[0])); {
			case exclusive:
				continue
			case !d.add(b, t, said):
				d.Queues = append(d.Queues, exportedQueue{info, false})
			case declared:
				d.Queues = append(d.Queues, exportedQueue{info, true})
			}
			d.addRedis(redis, t, said)
			d.addKafka(b, t, said)
		}
	}
	if !whole {
		d.forget()
	}
	return &d, nil
}

// addRouting exports the parameters, policies, exchanges and bindings of vhosts.
func (d *Document) addRouting(b *broker.Broker, vhosts []string) {
	d.Parameters = []parameterInfo{}
	for _, p := range Parameters(b, vhosts) {
		d.Parameters = append(d.Parameters, parameterInfo(p))
	}
	d.Policies = Policies(b, vhosts, false)
	for _, vhost := range vhosts {
		for x := range b.Metadata.Exchanges(vhost) {
			if x.Name != "" && !strings.HasPrefix(x.Name, "amq.") {
				d.Exchanges = append(d.Exchanges, DescribeExchange(vhost, x))
			}
		}
	}
	for _, x := range Bindings(b, vhosts) {
		t := b.Metadata.TopicOf(x.Vhost, x.Destination)
		if exclusive := x.Kind == "queue" && t != nil && t.Definition != nil && t.Definition.Exclusive; x.Source != "" && !exclusive {
			x.Properties = ""
			d.Bindings = append(d.Bindings, x)
		}
	}
}

// addGlobal exports the definitions that belong to no vhost.
func (d *Document) addGlobal(b *broker.Broker) {
	for _, u := range b.Metadata.Users() {
		info := DescribeUser(b, u)
		for _, v := range u.Verifiers {
			info.Scram = append(info.Scram, scramInfo{v.Mechanism.String(), v.Iterations, v.Salt, v.StoredKey, v.ServerKey})
		}
		d.Users = append(d.Users, info)
	}
	for _, v := range Vhosts(b) {
		d.Vhosts = append(d.Vhosts, v)
	}
	slices.SortFunc(d.Vhosts, func(x, y Vhost) int { return strings.Compare(x.Name, y.Name) })
	d.Permissions, d.TopicPermissions = Permissions(b), TopicPermissions(b)
	d.GlobalParameters, d.AccessRules = GlobalParameters(b), allRules(b)
}

// forget clears the vhost field of all definitions except parameters, as RabbitMQ does, so that
// one vhost's definitions can be imported into another vhost.
func (d *Document) forget() {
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

// authorize returns an error unless the principal is an administrator, and the vhost, if one is named, exists.
func authorize(o *ops.Operator, vhost string) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	_, err := ops.NewOperator(o.Node(), o.Who, vhost)
	return err
}
