package definitions

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
)

// Document is a definitions file, in the format of RabbitMQ's definitions.json. RabbitMQ ignores the lists that only
// Polylog has.
type Document struct {
	fields []documentField
}

type documentField struct {
	name  string
	value any
}

// MarshalJSON implements json.Marshaler. The lists are in import order.
func (d *Document) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	separator := '{'
	for _, f := range d.fields {
		fmt.Fprintf(&b, "%c%q:", separator, f.name)
		if err := e.Encode(f.value); err != nil {
			return nil, fmt.Errorf("encoding %s: %w", f.name, err)
		}
		separator = ','
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// productName tells Polylog's exports from RabbitMQ's.
const productName = "Polylog"

// Export returns the definitions of the whole server, or those of one vhost in a form that can be imported into
// any vhost. They hold password hashes, and the passwords of shovels and upstreams.
func Export(o *ops.Operator, vhost string) (*Document, error) {
	if err := authorize(o, vhost); err != nil {
		return nil, err
	}
	e := newExport(o.Node(), vhost)
	d := &Document{[]documentField{
		{"rabbit_version", amqp.DefaultVersion},
		{"rabbitmq_version", amqp.DefaultVersion},
		{"product_name", productName},
		{"product_version", e.node.Version()},
	}}
	for _, k := range kinds {
		if k.about().global && !e.whole {
			continue
		}
		if list := k.entries(e); len(list) > 0 || k.about().always {
			d.fields = append(d.fields, documentField{k.about().part, list})
		}
	}
	if e.err != nil {
		return nil, e.err
	}
	return d, nil
}

// authorize returns an error unless the principal is an administrator, and the vhost, if one is named, exists.
func authorize(o *ops.Operator, vhost string) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	_, err := ops.NewOperator(o.Node(), o.Who, vhost)
	return err
}

// exporting is one reading of the server's definitions.
type exporting struct {
	node   ops.Node
	broker *broker.Broker
	vhosts []string
	whole  bool     // all vhosts are exported
	found  *objects // nil until exporting.objects is called
	err    error    // why a list is incomplete
}

// newExport starts the export of a vhost, or of the whole server if vhost is "".
func newExport(n ops.Node, vhost string) *exporting {
	e := &exporting{node: n, broker: n.Broker(), vhosts: []string{vhost}, whole: vhost == ""}
	if e.whole {
		e.vhosts = slices.Collect(e.broker.Metadata.Tenants())
	}
	return e
}

// named returns the vhost field of an entry. As in RabbitMQ, the export of one vhost has it only in parameters, so
// that it can be imported into another vhost.
func (e *exporting) named(vhost string) string {
	if !e.whole {
		return ""
	}
	return vhost
}

func (e *exporting) users() (list []User) {
	for _, u := range e.broker.Metadata.Users() {
		info := DescribeUser(e.broker, u)
		for _, v := range u.Verifiers {
			info.Scram = append(info.Scram, scramInfo{v.Mechanism.String(), v.Iterations, v.Salt, v.StoredKey, v.ServerKey})
		}
		list = append(list, info)
	}
	return list
}

func (e *exporting) allVhosts() []Vhost {
	return slices.SortedFunc(maps.Values(Vhosts(e.broker)), func(x, y Vhost) int { return strings.Compare(x.Name, y.Name) })
}

func (e *exporting) policies() []Policy {
	list := Policies(e.broker, e.vhosts, false)
	for i := range list {
		list[i].Vhost = e.named(list[i].Vhost)
	}
	return list
}

func (e *exporting) exchanges() (list []Exchange) {
	for _, vhost := range e.vhosts {
		for x := range e.broker.Metadata.Exchanges(vhost) {
			if x.Name != "" && !strings.HasPrefix(x.Name, "amq.") {
				list = append(list, DescribeExchange(e.named(vhost), x))
			}
		}
	}
	return list
}

func (e *exporting) bindings() (list []Binding) {
	for _, x := range Bindings(e.broker, e.vhosts) {
		t := e.broker.Metadata.TopicOf(x.Vhost, x.Destination)
		if exclusive := x.Kind == "queue" && t != nil && t.Definition != nil && t.Definition.Exclusive; x.Source != "" && !exclusive {
			x.Vhost, x.Properties = e.named(x.Vhost), ""
			list = append(list, x)
		}
	}
	return list
}

func (e *exporting) parameters() (list []parameterInfo) {
	for _, p := range Parameters(e.broker, e.vhosts) {
		list = append(list, parameterInfo(p))
	}
	return list
}

// objects returns the entries for topics, queues and streams. They are read in one pass, so that the lists agree.
func (e *exporting) objects() *objects {
	if e.found != nil {
		return e.found
	}
	b, o := e.broker, new(objects)
	redis, err := broker.AwaitValue(b.RedisGroups.SurveyStreams)
	e.found, e.err = o, cmp.Or(e.err, err)
	for _, vhost := range e.vhosts {
		named := e.named(vhost)
		for t := range b.Metadata.TopicsOf(vhost) {
			q := b.QueueOf(t.Partitions[0])
			info, exclusive, declared := DescribeQueue(q)
			if exclusive {
				continue
			}
			if whole := o.add(b, t, named); !whole || declared {
				info.Vhost = named
				o.queues = append(o.queues, exportedQueue{info, whole})
			}
			if settings := ops.AlteredSettings(b, q); len(settings) > 0 {
				o.queueSettings = append(o.queueSettings, queueSettingsInfo{t.Name, named, settings})
			}
			o.addRedis(redis, t, named)
			o.addKafka(b, t, named)
		}
	}
	return o
}
