// Package ignored is the one list of the settings that are accepted, promise something, and have no
// effect. Released programs send them, so they cannot be refused. The broker logs them, and the
// descriptions of their objects show them. Refused DynamoDB requests are logged in the same way.
//
// Settings that only tune another broker's storage, or that Polylog always exceeds, are not listed.
package ignored

import (
	"slices"
	"strconv"
	"strings"
)

// Scope is the kind of object that has a setting, as the manual names it.
type Scope string

// The scopes.
const (
	QueueArgument    Scope = "queue argument"
	ExchangeArgument Scope = "exchange argument"
	BindingArgument  Scope = "binding argument"
	ConsumerArgument Scope = "consumer argument"
	PolicyKey        Scope = "policy key"
	// QueuePolicyKey is a key of a policy that applies to a particular queue.
	QueuePolicyKey Scope = "key of a queue's policy"
	// TopicAsStream is an argument with which a client declares an existing topic as a stream.
	TopicAsStream Scope = "argument for a topic as a stream"
	TopicSetting  Scope = "Kafka topic setting"
	// AWSAttribute is an attribute of an SQS queue, an SNS topic or subscription, or a Kinesis stream.
	AWSAttribute Scope = "SQS, SNS or Kinesis attribute"
	MQTTPublish  Scope = "flag of an MQTT publish"
)

// Facts decide whether a setting has an effect.
type Facts struct {
	// Replicas is the number of replicas of a data shard.
	Replicas int
	// Type is that of the queue (classic, quorum or stream), or of the exchange.
	Type string
	// DelaysRetries is set if a queue's x-delayed-retry arguments give it a retry backoff.
	DelaysRetries bool
}

// condition says when a setting has no effect. The zero value means always.
type condition struct {
	words string // for the manual
	holds func(value string, f Facts) bool
}

// rule says that some settings have no effect, and why.
type rule struct {
	scope Scope
	names string // separated by spaces
	when  condition
	why   string
}

const (
	fixedReplicas   = "a cluster keeps three replicas, and a single node one"
	noDeduplication = "AMQP publishes are not deduplicated"
	needsPrefix     = "the argument's name must begin with x-"
)

var (
	always        = condition{}
	beforeLevel5  = condition{"until the upgrade is finished", func(string, Facts) bool { return true }} // the caller checks the level
	isTrue        = condition{"true", func(v string, _ Facts) bool { return strings.EqualFold(v, "true") }}
	singleNode    = condition{"on a single node", func(_ string, f Facts) bool { return f.Replicas == 1 }}
	snsWithoutARN = condition{
		"type sns, without an ARN",
		func(v string, f Facts) bool { return f.Type == "sns" && !strings.Contains(v, ":sqs:") },
	}
	aboveReplicas = condition{"above the number of replicas", func(v string, f Facts) bool { return number(v) > f.Replicas }}
	aboveMajority = condition{"above a majority of the replicas", func(v string, f Facts) bool { return number(v) > f.Replicas/2+1 }}
	isReturned    = condition{"returned", func(v string, _ Facts) bool { return v == "returned" }}
	withoutDelay  = condition{
		"incomplete or invalid, or for a stream",
		func(v string, f Facts) bool { return !f.DelaysRetries && v != "disabled" && v != "returned" },
	}
)

func ofType(types ...string) condition {
	return condition{"type " + strings.Join(types, " or "), func(_ string, f Facts) bool { return slices.Contains(types, f.Type) }}
}

func unlessType(name string) condition {
	return condition{"any type but " + name, func(_ string, f Facts) bool { return f.Type != name }}
}

// number returns 0 for a value that is no number.
func number(value string) int {
	n, _ := strconv.Atoi(value)
	return n
}

var rules = []rule{
	{QueueArgument, "x-quorum-initial-group-size x-quorum-target-group-size x-initial-cluster-size", aboveReplicas, fixedReplicas},
	{QueueArgument, "x-delayed-retry-type", isReturned, "every requeue counts as a failed delivery; use the type all"},
	{
		QueueArgument, "x-delayed-retry-type x-delayed-retry-min x-delayed-retry-max", withoutDelay,
		"a delay needs a classic or quorum queue, the type all or failed, a minimum, and for each delay a number of milliseconds above 0, not a string",
	},
	{QueueArgument, "x-deliver-limit", always, "the argument's name is x-delivery-limit"}, // RabbitMQ's Python client for AMQP 1.0 sends it
	{QueueArgument, "x-message-deduplication", isTrue, noDeduplication},
	{QueueArgument, "x-consumer-timeout", ofType("stream"), "a stream's consumers hold no messages"},
	{QueueArgument, "message-ttl expires max-length max-length-bytes max-age overflow delivery-limit dead-letter-exchange dead-letter-routing-key", always, needsPrefix},

	{ExchangeArgument, "x-alternate-exchange", always, "the argument's name is alternate-exchange"},
	{ExchangeArgument, "x-delayed-type", unlessType("x-delayed-message"), "only an exchange of type x-delayed-message delays messages"},
	{ExchangeArgument, "x-cache-size x-cache-ttl", always, noDeduplication},
	{BindingArgument, "x-match", unlessType("headers"), "only a headers exchange routes by headers"},

	{ConsumerArgument, "x-stream-filter", unlessType("stream"), "only streams are filtered"},
	{ConsumerArgument, "x-cancel-on-ha-failover", isTrue, "consumers continue after a failover"},
	{ConsumerArgument, "x-consumer-timeout", always, "the timeout is set for the queue"},
	{ConsumerArgument, "no-local", isTrue, "a consumer also receives its own connection's messages"},
	{ConsumerArgument, "exclusive", ofType("stream"), "a stream admits further consumers"},

	{
		MQTTPublish, "qos-2", beforeLevel5,
		"a session does not store its packet identifiers yet, so a reconnection can repeat the message",
	},

	{PolicyKey, "target-group-size initial-cluster-size ha-params", aboveReplicas, fixedReplicas},
	{PolicyKey, "ha-mode", singleNode, fixedReplicas},
	{QueuePolicyKey, "delivery-limit", ofType("classic"), "a classic queue takes only the argument x-delivery-limit"},
	{QueuePolicyKey, "max-age", unlessType("stream"), "only streams have it; queues have message-ttl"},
	{
		QueuePolicyKey, "message-ttl expires max-length overflow delivery-limit consumer-timeout dead-letter-exchange retention-ms rate-limit in-flight-limit",
		ofType("stream"), "a stream is limited only by max-age and max-length-bytes",
	},
	{TopicAsStream, "x-max-age x-max-length-bytes", always, "the topic keeps its own retention"},

	{TopicSetting, "min.insync.replicas", aboveMajority, "a write waits for a majority: two replicas in a cluster, and one on a single node"},
	{TopicSetting, "remote.log.delete.on.disable", isTrue, "tiered records stay until retention removes them"},

	{AWSAttribute, "Policy", always, "only users' permissions and ACLs decide access"},
	{AWSAttribute, "KmsMasterKeyId KeyId", always, "messages are not encrypted at rest; encrypt the disk"},
	{AWSAttribute, "SqsManagedSseEnabled", isTrue, "messages are not encrypted at rest; encrypt the disk"},
	{AWSAttribute, "DeliveryPolicy", ofType("sns"), "a delivery that fails makes the Publish fail"},
	{AWSAttribute, "RedrivePolicy", snsWithoutARN, "deadLetterTargetArn must be the ARN of a queue"},
	{AWSAttribute, "SignatureVersion", always, "notifications are not signed"},
}

// Refused returns the warning, as Check does, about a request that was refused because it needs a
// feature that Polylog lacks. It is for protocols whose clients tend to swallow the error.
func Refused(operation, feature string) string {
	return operation + " has no effect, because it was refused: " + feature + " is not supported"
}
