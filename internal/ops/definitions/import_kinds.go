package definitions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// kind describes one kind of definition, such as users or queues.
type kind struct {
	part     string // the top-level JSON field
	noun     string // the kind's name in messages
	together int    // how many may be imported concurrently
	global   bool   // the objects belong to no vhost
	// fields lists the fields that any RabbitMQ version exports, including ignored ones.
	fields []string
	// read parses an entry, which is a pointer such as *User.
	read func(*importing, json.RawMessage) (d definition, entry any, err error)
}

func (k *kind) field() string { return "field '" + k.part + "'" }

// kinds lists the kinds of definitions in import order. Policies precede queues and exchanges,
// so they apply from the start. Parameters come last, because vhost limits could refuse
// imported objects, and shovels and federation links would declare the objects themselves.
var kinds = []kind{
	{
		"users", "user", importsAtOnce, true,
		[]string{"name", "password_hash", "hashing_algorithm", "tags", "limits", "password", "polylog_scram"},
		reader(User{}),
	}, {
		"vhosts", "vhost", 1, true,
		[]string{"name", "description", "tags", "default_queue_type", "metadata", "limits", "tracing", "protected_from_deletion"},
		reader(Vhost{}),
	}, {
		"permissions", "permission", importsAtOnce, true,
		[]string{"user", "vhost", "configure", "write", "read"},
		reader(Permission{}),
	}, {
		"topic_permissions", "topic permission", importsAtOnce, true,
		[]string{"user", "vhost", "exchange", "write", "read"},
		reader(TopicPermission{}),
	}, {
		"access_rules", "access rule", importsAtOnce, true,
		[]string{"principal", "principal_type", "permission", "operation", "resource", "pattern", "name", "host"},
		reader(ruleInfo{}),
	}, {
		"policies", "policy", 1, false,
		[]string{"vhost", "name", "pattern", "apply-to", "definition", "priority", "polylog_author"},
		reader(Policy{}),
	}, {
		"exchanges", "exchange", importsAtOnce, false,
		[]string{"name", "vhost", "type", "durable", "auto_delete", "internal", "arguments", "policy"},
		reader(Exchange{Type: "direct", Durable: true}),
	}, {
		"sns_topics", "SNS topic", importsAtOnce, false,
		[]string{"name", "vhost", "attributes", "tags"},
		reader(snsTopicInfo{}),
	}, {
		"topics", "topic", importsAtOnce, false,
		[]string{"name", "vhost", "partitions", "config"},
		reader(topicInfo{}),
	}, {
		"queues", "queue", importsAtOnce, false,
		[]string{"name", "vhost", "durable", "auto_delete", "arguments", "type", "exclusive", "polylog_sqs"},
		reader(Queue{Durable: true}),
	}, {
		"kinesis_streams", "Kinesis stream", importsAtOnce, false,
		[]string{
			"name", "vhost", "shards", "mode", "retention_hours", "max_record_kib", "distribution", "warm_throughput_mibps", "key_id",
			"shard_level_metrics", "tags", "policy", "consumers", "closed_shards",
		},
		reader(kinesisInfo{}),
	}, {
		"sqs_queues", "SQS queue", importsAtOnce, false,
		[]string{"name", "vhost", "attributes", "tags"},
		reader(sqsInfo{}),
	}, {
		"redis_streams", "Redis stream", importsAtOnce, false,
		[]string{"name", "vhost", "partition", "groups", "groups_base64", "idmp_duration", "idmp_maxsize"},
		reader(redisInfo{}),
	}, {
		partKafkaNames, "Kafka name", 1, false,
		[]string{"name", "kafka_name"},
		reader(kafkaNameInfo{}),
	}, {
		"topic_configs", "topic settings", importsAtOnce, false,
		[]string{"name", "vhost", "config"},
		reader(topicConfigInfo{}),
	}, {
		"bindings", "binding", importsAtOnce, false,
		[]string{"source", "vhost", "destination", "destination_type", "routing_key", "arguments", "properties_key"},
		reader(Binding{Kind: "queue"}),
	}, {
		"sns_subscriptions", "subscription", importsAtOnce, false,
		[]string{"topic", "queue", "vhost", "attributes"},
		reader(subscriptionInfo{}),
	}, {
		"sql_statements", "SQL statement", 1, false,
		statementFields(),
		reader(statementInfo{}),
	}, {
		"parameters", "parameter", 1, false,
		[]string{"vhost", "component", "name", "value", "polylog_author"},
		reader(parameterInfo{}),
	}, {
		"global_parameters", "global parameter", 1, true,
		[]string{"name", "value"},
		reader(GlobalParameter{}),
	},
}

// strictParts are the lists in which an entry with an unknown field fails. RabbitMQ does not
// write these lists, so an unknown field is a mistake, and ignoring it would silently create
// the object with default settings.
var strictParts = []string{"topics", "kinesis_streams", "sqs_queues", "sns_topics", "sns_subscriptions", "redis_streams", "topic_configs", "sql_statements"}

// remarks are the top-level fields that describe the export itself.
var remarks = []string{
	"rabbit_version", "rabbitmq_version", "product_name", "product_version", "rabbitmq_definition_format", "explanation",
	"original_cluster_name", "original_vhost_name", "metadata", "description", "limits", "default_queue_type",
}

// reader returns a parser for definitions of type T. The parameter fresh holds the default
// values.
func reader[T any, P interface {
	*T
	definition(*importing) definition
}](fresh T) func(*importing, json.RawMessage) (definition, any, error) {
	return func(im *importing, text json.RawMessage) (definition, any, error) {
		x := fresh
		if err := textfile.UnmarshalJSON(text, &x); err != nil {
			return definition{}, nil, err
		}
		return P(&x).definition(im), &x, nil
	}
}

// called describes a definition in messages.
func called(noun, name, vhost string) string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", noun, name, vhost)
}

func (u *User) definition(im *importing) definition {
	what := "user '" + u.Name + "'"
	return definition{what, func() error {
		err := u.load(context.Background(), im.definer())
		if !errors.Is(err, broker.ErrInvalidUser) || u.Hash == "" {
			return err
		}
		// Polylog cannot use this password hash. Create the user anyway, so that the user's
		// permissions are kept.
		spec := &metadata.UserSpec{Name: u.Name, Tags: TagList(u.Tags), KeepPassword: im.broker.Metadata.User(u.Name) != nil}
		if _, failed := im.definer().PutUser(context.Background(), spec); failed != nil {
			return failed
		}
		im.note(what, importWarning{fmt.Errorf("nobody can log in with its password, set another one: %w", err)})
		return nil
	}}
}

func (v *Vhost) definition(im *importing) definition {
	return definition{"vhost '" + v.Name + "'", func() error {
		if err := im.putVhost(v); err != nil {
			return err
		}
		protected, said := v.Metadata[parameter.Protected].(bool)
		if !said || protected == im.broker.Metadata.TenantProtected(v.Name) {
			return nil
		}
		return broker.Await(func(done func(error)) { im.broker.Metadata.ProtectTenant(im.client, v.Name, protected, done) })
	}}
}

// putVhost creates a vhost, or updates its metadata.
func (im *importing) putVhost(v *Vhost) error {
	if err := ops.CheckVhostName(v.Name); err != nil {
		return err
	}
	info := v.info()
	if im.vhosts == nil {
		im.vhosts = Vhosts(im.broker)
	}
	if old, ok := im.vhosts[v.Name]; ok { // omitted fields keep their values
		was := old.info()
		info = metadata.TenantInfo{
			Description: cmp.Or(info.Description, was.Description), Tags: cmp.Or(info.Tags, was.Tags), QueueType: cmp.Or(info.QueueType, was.QueueType),
		}
		if info == was {
			return nil
		}
	}
	_, err := im.definer().PutVhost(context.Background(), v.Name, info, im.user)
	return err
}

func (p *Permission) definition(im *importing) definition {
	return definition{called("permission of user", p.User, p.Vhost), func() error {
		return broker.Await(func(done func(error)) {
			im.broker.Metadata.SetPermission(im.client, p.User, p.Vhost, p.Configure, p.Write, p.Read, done)
		})
	}}
}

func (p *TopicPermission) definition(im *importing) definition {
	return definition{called("topic permission of user", p.User, p.Vhost), func() error {
		return broker.Await(func(done func(error)) {
			im.broker.Metadata.SetTopicPermission(im.client, p.User, p.Vhost, p.Exchange, p.Write, p.Read, done)
		})
	}}
}

func (p *Policy) definition(im *importing) definition {
	p.Vhost = im.home(p.Vhost)
	d := im.policy(p, false)
	return definition{d.what, func() error {
		err := d.make()
		if err == nil {
			im.trust(p.Vhost, p.referrer())
		}
		return err
	}}
}

// policy imports a policy without its unsupported settings.
func (im *importing) policy(p *Policy, operator bool) definition {
	what := called("policy", p.Name, p.Vhost)
	if operator {
		what = "operator " + what
	}
	return definition{what, func() error {
		if im.hasPolicy(p, operator) {
			return nil
		}
		err := p.put(im.client, im.broker, operator)
		unknown, ok := errors.AsType[*broker.UnknownSettingsError](err)
		if !ok {
			return err
		}
		for _, name := range unknown.Names {
			delete(p.Definition, name)
		}
		if len(p.Definition) == 0 {
			return importWarning{err}
		}
		im.note(what, importWarning{err})
		return p.put(im.client, im.broker, operator)
	}}
}

// policyID names a policy.
type policyID struct {
	vhost, name string
	operator    bool
}

// hasPolicy reports whether an identical policy existed before the import.
func (im *importing) hasPolicy(p *Policy, operator bool) bool {
	if im.policies == nil {
		im.policies = map[policyID]Policy{}
		vhosts := slices.Collect(im.broker.Metadata.Tenants())
		for _, operator := range []bool{false, true} {
			for _, old := range Policies(im.broker, vhosts, operator) {
				im.policies[policyID{old.Vhost, old.Name, operator}] = old
			}
		}
	}
	old, ok := im.policies[policyID{p.Vhost, p.Name, operator}]
	return ok && old.Pattern == p.Pattern && old.ApplyTo == cmp.Or(p.ApplyTo, "all") && old.Priority == p.Priority && old.Author == p.Author &&
		text(old.Definition) == text(p.Definition)
}

// kept converts a conflict with an existing object into a warning. The object is unchanged.
func kept(err error) error {
	if errors.Is(err, broker.ErrNotEquivalent) {
		return importWarning{fmt.Errorf("it exists and stays as it is: %w", err)}
	}
	return err
}

func (x *Exchange) spec() (*metadata.ExchangeSpec, error) {
	args, err := wire.FromJSON(x.Arguments)
	return &metadata.ExchangeSpec{
		Tenant: x.Vhost, Name: x.Name, Type: x.Type, Durable: bool(x.Durable), AutoDelete: bool(x.AutoDelete), Internal: bool(x.Internal),
		Arguments: route.Table(args),
	}, err
}

func (x *Exchange) definition(im *importing) definition {
	x.Vhost = im.home(x.Vhost)
	return definition{called("exchange", x.Name, x.Vhost), func() error {
		spec, err := x.spec()
		if err != nil {
			return err
		}
		if spec.Trusts = im.trusts; im.broker.Metadata.Exchange(x.Vhost, x.Name) == nil {
			im.trust(x.Vhost, x.referrer()) // first, since its alternate exchange may be imported concurrently
		}
		err = broker.Await(func(done func(error)) {
			im.broker.Metadata.DeclareExchange(im.client, spec, func(_ bool, err error) { done(err) })
		})
		if spec.Arguments.SNSAttributes() != nil {
			return pass(im.topicResult(x.Vhost, x.Name, err), broker.ErrReserved)
		}
		return pass(kept(err), broker.ErrReserved)
	}}
}

func (x *Queue) definition(im *importing) definition {
	x.Vhost = im.home(x.Vhost)
	return definition{called("queue", x.Name, x.Vhost), func() error {
		if strings.HasPrefix(x.Name, "amq.") {
			return importWarning{errors.New("its name was generated by the server, so no client would use it again")}
		}
		err := im.creating(x.Vhost, x.Name, func() error { return x.declare(im.client, im.broker) })
		if err == nil {
			im.warnOfFIFOName(x)
		}
		return pass(err, broker.ErrLocked)
	}}
}

func (x *Binding) binding() (*metadata.Binding, error) {
	args, err := wire.FromJSON(x.Arguments)
	if err == nil && x.Kind != "queue" && x.Kind != "exchange" {
		err = fmt.Errorf("destination_type is queue or exchange, not '%s'", x.Kind)
	}
	return &metadata.Binding{
		Tenant: x.Vhost, Source: x.Source, Destination: x.Destination, ToExchange: x.Kind == "exchange", Key: x.Key, Arguments: route.Table(args),
	}, err
}

func (x *Binding) definition(im *importing) definition {
	x.Vhost = im.home(x.Vhost)
	what := fmt.Sprintf("binding of %s '%s' to exchange '%s' in vhost '%s'", x.Kind, x.Destination, x.Source, x.Vhost)
	return definition{what, func() error {
		binding, err := x.binding()
		if err != nil {
			return err
		}
		if x.binds(func(exchange objectID) bool { _, refused := im.refusedTopics.Load(exchange); return refused }) {
			return errors.New("its SNS topic could not be imported")
		}
		err = broker.Await(func(done func(error)) { im.broker.Metadata.ImportBinding(im.client, binding, done) })
		// RabbitMQ also exports the bindings of its clients' temporary queues, so a binding
		// that cannot be created for these reasons is only a warning.
		return pass(kept(err), broker.ErrUnknownQueue, broker.ErrUnknownExchange, broker.ErrReserved, broker.ErrLocked)
	}}
}

func (p *parameterInfo) definition(im *importing) definition {
	p.Vhost = im.home(p.Vhost)
	if operators := p.Component == componentOperatorPolicy; operators || p.Component == componentPolicy {
		policy := Policy{}
		if err := textfile.UnmarshalJSON(p.Value, &policy); err != nil {
			return definition{called(p.Component, p.Name, p.Vhost), func() error { return err }}
		}
		policy.Vhost, policy.Name = p.Vhost, p.Name
		return im.policy(&policy, operators)
	}
	return definition{called(p.Component, p.Name, p.Vhost), func() error {
		if slices.Contains(bookkeeping, p.Component) {
			return nil
		}
		if _, err := (*ops.Parameter)(p).Check(); err != nil {
			if im.skip {
				err = importWarning{err}
			}
			return err
		}
		_, err := im.definer().PutParameter(context.Background(), (*ops.Parameter)(p))
		return err
	}}
}

// bookkeeping lists the parameter components in which RabbitMQ stores internal state.
var bookkeeping = []string{"exchange-delete-in-progress", "imported_definition_hash_value"}

func (g *GlobalParameter) definition(im *importing) definition {
	return definition{"global parameter '" + g.Name + "'", func() error {
		if g.Name == ClusterIDParameter { // the exporting cluster's id
			return nil
		}
		_, err := im.definer().PutGlobalParameter(context.Background(), g.Name, g.Value)
		return err
	}}
}
