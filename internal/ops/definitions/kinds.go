package definitions

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
)

// kindOf describes one kind of definition, whose entries have the type T. Export, Plan, Apply, the mirror and its
// guard know a kind only by this description.
type kindOf[T any] struct {
	traits
	// fresh holds the values of the fields that an entry of a file omits.
	fresh T
	// list returns the server's entries. It is nil if an export has the objects in other lists.
	list func(*exporting) []T
	// put returns the definition that imports an entry. It changes the server only through importing.to, so that a
	// dry run can take its place. It is nil for a kind that only mirrors copy.
	put func(*T, *importing) definition

	// key returns what identifies an entry, and has no secret. It is nil unless mirrors copy the kind. The keys of
	// copied entries are stored as hashes of their JSON, which must therefore never change.
	key func(*T) any
	// describe names a mirrored entry for people. It uses only the fields that key does.
	describe func(*T) string
	// copy stores an entry of a kind that has no put, and remove deletes a mirrored entry.
	copy   func(*T, ops.Node, func(error))
	remove func(*T, *broker.Broker, func(error))
}

// traits are the properties of a kind that do not depend on the type of its entries.
type traits struct {
	part string // the list's name in a file
	noun string // the kind's name in messages
	// fields lists the fields that any version of RabbitMQ or Polylog exports, including ignored ones.
	fields string
	// strict makes an entry with an unknown field fail. RabbitMQ does not write such a list, so an unknown field is a
	// mistake, and ignoring it would silently create the object with default settings.
	strict  bool
	global  bool // the objects belong to no vhost
	creates bool // an entry can create a topic, queue or stream
	inOrder bool // the entries are imported one by one
	always  bool // an export has the list even if it is empty, as RabbitMQ's does
}

func (t *traits) about() *traits { return t }

func (t *traits) field() string { return "field '" + t.part + "'" }

// kind is a *kindOf[T]. Its methods pass entries as *T.
type kind interface {
	about() *traits
	holds(entry any) bool
	entries(*exporting) []any
	read(*importing, json.RawMessage) (definition, error)

	mirrored() bool
	decode(list json.RawMessage) ([]any, error)
	identity(entry any) string
	name(entry any) string
	copyEntry(entry any, n ops.Node) error
	removeEntry(entry any, b *broker.Broker) error
}

func (*kindOf[T]) holds(entry any) bool {
	_, ok := entry.(*T)
	return ok
}

func (k *kindOf[T]) entries(e *exporting) []any {
	if k.list == nil {
		return nil
	}
	return pointers(k.list(e))
}

func pointers[T any](list []T) []any {
	all := make([]any, len(list))
	for i := range list {
		all[i] = &list[i]
	}
	return all
}

func (k *kindOf[T]) read(im *importing, text json.RawMessage) (definition, error) {
	x := k.fresh
	if err := textfile.UnmarshalJSON(text, &x); err != nil {
		return definition{}, err
	}
	return k.put(&x, im), nil
}

func (k *kindOf[T]) mirrored() bool { return k.key != nil }

func (*kindOf[T]) decode(list json.RawMessage) ([]any, error) {
	var all []T
	err := textfile.UnmarshalJSON(list, &all)
	return pointers(all), err
}

func (k *kindOf[T]) identity(entry any) string { return text(k.key(entry.(*T))) }

func (k *kindOf[T]) name(entry any) string { return k.describe(entry.(*T)) }

func (k *kindOf[T]) copyEntry(entry any, n ops.Node) error {
	return broker.Await(func(done func(error)) { k.copy(entry.(*T), n, done) })
}

func (k *kindOf[T]) removeEntry(entry any, b *broker.Broker) error {
	if k.remove == nil {
		return nil
	}
	return broker.Await(func(done func(error)) { k.remove(entry.(*T), b, done) })
}

// kinds lists the kinds of a definitions file in import order. Policies precede queues and exchanges, so they apply
// from the start. Parameters come last, because vhost limits could refuse imported objects, and shovels and federation
// links would declare the objects themselves. Global parameters precede policies, because a cluster with federated
// exchanges cannot be renamed.
var kinds = []kind{
	&kindOf[User]{
		traits: traits{
			part:   "users",
			noun:   "user",
			global: true,
			fields: "name password_hash hashing_algorithm tags limits password polylog_scram",
		},
		list: (*exporting).users, put: (*User).definition,
		key:      func(u *User) any { return u.Name },
		describe: func(u *User) string { return "the user '" + u.Name + "'" },
		remove:   func(u *User, b *broker.Broker, done func(error)) { b.Metadata.DeleteUser(shard.NoClient, u.Name, done) },
	},
	&kindOf[Vhost]{ // it has no remove, because a vhost holds data
		traits: traits{
			part: "vhosts", noun: "vhost", global: true, inOrder: true,
			fields: "name description tags default_queue_type metadata limits tracing protected_from_deletion",
		},
		list: (*exporting).allVhosts, put: (*Vhost).definition,
		key:      func(v *Vhost) any { return v.Name },
		describe: func(v *Vhost) string { return "the vhost '" + v.Name + "'" },
	},
	&kindOf[Permission]{
		traits: traits{part: "permissions", noun: "permission", global: true, fields: "user vhost configure write read"},
		list:   func(e *exporting) []Permission { return Permissions(e.broker) }, put: (*Permission).definition,
		key:      func(p *Permission) any { return []string{p.User, p.Vhost} },
		describe: func(p *Permission) string { return called("the permission of user", p.User, p.Vhost) },
		remove: func(p *Permission, b *broker.Broker, done func(error)) {
			b.Metadata.ClearPermission(shard.NoClient, p.User, p.Vhost, done)
		},
	},
	&kindOf[TopicPermission]{
		traits: traits{part: "topic_permissions", noun: "topic permission", global: true, fields: "user vhost exchange write read"},
		list:   func(e *exporting) []TopicPermission { return TopicPermissions(e.broker) }, put: (*TopicPermission).definition,
		key: func(p *TopicPermission) any { return []string{p.User, p.Vhost, p.Exchange} },
		describe: func(p *TopicPermission) string {
			return called("the topic permission for '"+p.Exchange+"' of user", p.User, p.Vhost)
		},
		remove: func(p *TopicPermission, b *broker.Broker, done func(error)) {
			b.Metadata.ClearTopicPermission(shard.NoClient, p.User, p.Vhost, p.Exchange, done)
		},
	},
	&kindOf[ruleInfo]{
		traits: traits{
			part:   "access_rules",
			noun:   "access rule",
			global: true,
			fields: "principal principal_type permission operation resource pattern name host",
		},
		list: func(e *exporting) []ruleInfo { return allRules(e.broker) }, put: (*ruleInfo).definition,
		key: func(r *ruleInfo) any { return r }, describe: (*ruleInfo).describe, remove: (*ruleInfo).remove,
	},
	&kindOf[GlobalParameter]{
		traits: traits{part: "global_parameters", noun: "global parameter", global: true, inOrder: true, fields: "name value"},
		list:   func(e *exporting) []GlobalParameter { return GlobalParameters(e.broker) }, put: (*GlobalParameter).definition,
	},
	&kindOf[Policy]{
		traits: traits{
			part:    "policies",
			noun:    "policy",
			inOrder: true,
			always:  true,
			fields:  "vhost name pattern apply-to definition priority polylog_author",
		},
		list: (*exporting).policies, put: (*Policy).definition,
		key:      func(p *Policy) any { return []string{p.Vhost, p.Name} },
		describe: func(p *Policy) string { return called("the policy", p.Name, p.Vhost) },
		remove: func(p *Policy, b *broker.Broker, done func(error)) {
			b.Metadata.DeletePolicy(shard.NoClient, p.Vhost, p.Name, false, done)
		},
	},
	&kindOf[Exchange]{
		traits: traits{
			part:   "exchanges",
			noun:   "exchange",
			always: true,
			fields: "name vhost type durable auto_delete internal arguments policy",
		},
		fresh: Exchange{Type: "direct", Durable: true}, list: (*exporting).exchanges, put: (*Exchange).definition,
		key:      func(x *Exchange) any { return []string{x.Vhost, x.Name} },
		describe: func(x *Exchange) string { return called("the exchange", x.Name, x.Vhost) },
		remove: func(x *Exchange, b *broker.Broker, done func(error)) {
			b.Metadata.DeleteExchange(shard.NoClient, x.Vhost, x.Name, false, done)
		},
	},
	&kindOf[snsTopicInfo]{
		traits: traits{part: "sns_topics", noun: "SNS topic", strict: true, fields: "name vhost attributes tags"},
		put:    (*snsTopicInfo).definition,
	},
	&kindOf[topicInfo]{
		traits: traits{part: "topics", noun: "topic", strict: true, creates: true, fields: "name vhost partitions config"},
		list:   func(e *exporting) []topicInfo { return e.objects().topics }, put: (*topicInfo).definition,
	},
	&kindOf[exportedQueue]{
		traits: traits{
			part:    "queues",
			noun:    "queue",
			creates: true,
			always:  true,
			fields:  "name vhost durable auto_delete arguments type exclusive polylog_sqs",
		},
		fresh: exportedQueue{Queue: Queue{Durable: true}},
		list:  func(e *exporting) []exportedQueue { return e.objects().queues }, put: (*exportedQueue).definition,
	},
	&kindOf[kinesisInfo]{
		traits: traits{
			part: "kinesis_streams", noun: "Kinesis stream", strict: true, creates: true,
			fields: "name vhost shards mode retention_hours max_record_kib distribution warm_throughput_mibps key_id shard_level_metrics " +
				"tags policy consumers closed_shards",
		},
		list: func(e *exporting) []kinesisInfo { return e.objects().kinesisStreams }, put: (*kinesisInfo).definition,
	},
	&kindOf[sqsInfo]{
		traits: traits{part: "sqs_queues", noun: "SQS queue", strict: true, creates: true, fields: "name vhost attributes tags"},
		list:   func(e *exporting) []sqsInfo { return e.objects().sqsQueues }, put: (*sqsInfo).definition,
	},
	&kindOf[redisInfo]{
		traits: traits{
			part:    "redis_streams",
			noun:    "Redis stream",
			strict:  true,
			creates: true,
			fields:  "name vhost partition groups groups_base64 idmp_duration idmp_maxsize",
		},
		list: func(e *exporting) []redisInfo { return e.objects().redisStreams }, put: (*redisInfo).definition,
	},
	&kindOf[kafkaNameInfo]{
		traits: traits{part: partKafkaNames, noun: "Kafka name", inOrder: true, fields: "name kafka_name"},
		list:   func(e *exporting) []kafkaNameInfo { return e.objects().kafkaNames }, put: (*kafkaNameInfo).definition,
	},
	&kindOf[topicConfigInfo]{
		traits: traits{part: "topic_configs", noun: "topic settings", strict: true, fields: "name vhost config"},
		list:   func(e *exporting) []topicConfigInfo { return e.objects().topicConfigs }, put: (*topicConfigInfo).definition,
	},
	&kindOf[queueSettingsInfo]{
		traits: traits{part: "queue_settings", noun: "queue settings", strict: true, fields: "name vhost settings"},
		list:   func(e *exporting) []queueSettingsInfo { return e.objects().queueSettings }, put: (*queueSettingsInfo).definition,
	},
	&kindOf[Binding]{
		traits: traits{
			part: "bindings", noun: "binding", always: true,
			fields: "source vhost destination destination_type routing_key arguments properties_key polylog_author polylog_by_name",
		},
		fresh: Binding{Kind: "queue"}, list: (*exporting).bindings, put: (*Binding).definition,
		key: func(x *Binding) any { return x.withoutSNS() },
		describe: func(x *Binding) string {
			return called(fmt.Sprintf("the binding with the key '%s' of '%s' to", x.Key, x.Destination), x.Source, x.Vhost)
		},
		remove: (*Binding).remove,
	},
	&kindOf[subscriptionInfo]{
		traits: traits{part: "sns_subscriptions", noun: "subscription", strict: true, fields: "topic queue vhost attributes"},
		put:    (*subscriptionInfo).definition,
	},
	&kindOf[statementInfo]{
		traits: traits{part: "sql_statements", noun: "SQL statement", strict: true, inOrder: true, fields: statementFields()},
		list:   (*exporting).statements, put: (*statementInfo).definition,
	},
	&kindOf[healthRuleInfo]{
		traits: traits{
			part:    "health_rules",
			noun:    "health rule",
			strict:  true,
			inOrder: true,
			fields:  "vhost kind name stream mute max_lag reason",
		},
		list: (*exporting).healthRules, put: (*healthRuleInfo).definition,
		key:      func(x *healthRuleInfo) any { return []string{x.Vhost, x.Kind, x.Name, x.Stream, x.Mute} },
		describe: (*healthRuleInfo).describe, remove: (*healthRuleInfo).remove,
	},
	&kindOf[parameterInfo]{
		traits: traits{part: "parameters", noun: "parameter", inOrder: true, always: true, fields: "vhost component name value polylog_author"},
		list:   (*exporting).parameters, put: (*parameterInfo).definition,
		key:      func(p *parameterInfo) any { return []string{p.Vhost, p.Component, p.Name} },
		describe: func(p *parameterInfo) string { return called("the "+p.Component+" parameter", p.Name, p.Vhost) },
		remove:   (*parameterInfo).remove,
	},
}

// mirrorKinds lists what a mirror copies and no file has. Export never reads this table, because it has secrets.
var mirrorKinds = []kind{
	&kindOf[sharedAccessKey]{
		traits: traits{part: "access_keys"}, list: (*exporting).accessKeys, key: func(k *sharedAccessKey) any { return k.ID },
		describe: (*sharedAccessKey).describe, copy: (*sharedAccessKey).put, remove: (*sharedAccessKey).remove,
	},
	&kindOf[sharedToken]{
		traits: traits{part: "tokens"}, list: (*exporting).tokens, key: func(t *sharedToken) any { return t.ID },
		describe: (*sharedToken).describe, copy: (*sharedToken).put, remove: (*sharedToken).remove,
	},
	&kindOf[sharedQuota]{
		traits: traits{part: "quotas"}, list: (*exporting).quotas, key: func(q *sharedQuota) any { return q.For },
		describe: (*sharedQuota).describe, copy: (*sharedQuota).put, remove: (*sharedQuota).remove,
	},
	&kindOf[sharedGroupConfig]{
		traits: traits{part: "group_configs"}, list: (*exporting).groupConfigs, key: func(g *sharedGroupConfig) any { return g.Group },
		describe: (*sharedGroupConfig).describe, copy: (*sharedGroupConfig).put, remove: (*sharedGroupConfig).remove,
	},
	&kindOf[mirrors.InactiveJob]{
		traits:   traits{part: partJobs},
		list:     (*exporting).jobs,
		key:      func(j *mirrors.InactiveJob) any { return j.Identity() },
		describe: func(j *mirrors.InactiveJob) string { return "the inactive " + j.String() },
		copy:     (*mirrors.InactiveJob).Store,
		remove:   (*mirrors.InactiveJob).Delete,
	},
}

// sharedKinds lists the kinds that a mirror copies, in the order in which they can be created.
var sharedKinds = slices.DeleteFunc(slices.Concat(kinds, mirrorKinds), func(k kind) bool { return !k.mirrored() })

// sharedKindOf returns the kind of an entry that mirrors copy.
func sharedKindOf(entry any) kind {
	return sharedKinds[slices.IndexFunc(sharedKinds, func(k kind) bool { return k.holds(entry) })]
}
