package guardtest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// confidential is the body of the messages that denied users must not receive.
// confidentialBase64 is its encoding in protocols that send each body as base64.
const (
	confidential       = "confidential"
	confidentialBase64 = "Y29uZmlkZW50aWFs"
)

func leaks(answer string) bool {
	return strings.Contains(answer, confidential) || strings.Contains(answer, confidentialBase64)
}

// named is a topic, queue or stream with all its names.
type named struct {
	own, kafka string
	// named.partition is the Redis key of the object's first partition, or "" if the object has
	// only one partition.
	partition string
	create    func(n *node)
}

func namedTopic(name string) named {
	return named{name, name, name + ":{0}", func(n *node) { n.createTopic(name, 2) }}
}

func namedQueue(name string) named {
	return named{name, name, "", func(n *node) { n.define("PUT /v1/queues/"+name, `{"durable":true}`) }}
}

// namedStream returns a stream whose name is not a valid Kafka topic name.
func namedStream(name string) named {
	return named{"acct:" + name, "acct." + name, "", func(n *node) {
		n.await(func(done func(error)) {
			n.Broker().CreateStream(nil, "", "acct:"+name, func(_ *shard.Topic, _ bool, err error) { done(err) })
		})
	}}
}

// names returns all names, each once.
func (o named) names() []string {
	list := []string{o.own}
	if o.kafka != o.own {
		list = append(list, o.kafka)
	}
	if o.partition != "" {
		list = append(list, o.partition)
	}
	return list
}

// The method in returns the object's name as a protocol's clients use it.
func (o named) in(p *protocol) string {
	switch {
	case p == &kafkaProtocol, p == &registryProtocol:
		return o.kafka
	case p == &redisProtocol && o.partition != "":
		return o.partition
	}
	return o.own
}

// produceRequest appends a confidential message to a topic's first partition.
func (n *node) produceRequest(name string) []byte {
	n.t.Helper()
	var b record.Builder
	b.Add(record.Record{Value: []byte(confidential), Timestamp: n.Started().UnixMilli()})
	batch, err := b.Batch()
	if err != nil {
		n.t.Fatal(err)
	}
	return kafkaFrame(&kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}})
}

// write appends a confidential message as a trusted client.
func (n *node) write(o named) {
	n.t.Helper()
	if answer := n.ask(&kafkaProtocol, n.connect(&kafkaProtocol, ""), n.produceRequest(o.kafka)); !strings.Contains(answer, "ErrorCode:0 ") {
		n.t.Fatalf("writing to %s: %s", o.kafka, answer)
	}
}

func topicRule(user, name string, deny bool) access.Rule {
	return access.Rule{
		Principal: user,
		Type:      access.Topic,
		Matching:  access.Literal,
		Name:      name,
		Operation: access.OpAll,
		Deny:      deny,
		Host:      access.Any,
	}
}

// addUser creates a user with an access key, who may use the management API, groups and
// transactional ids, and has these rules.
func (n *node) addUser(name string, rules ...access.Rule) {
	n.t.Helper()
	n.define("PUT /v1/users/"+name, `{"password":%q,"tags":["management"]}`, password)
	n.define("POST /v1/access-keys", `{"id":%q,"user":%[1]q,"secret":%q}`, name, password)
	for _, t := range []access.Type{access.Group, access.TransactionalID} {
		r := topicRule(name, access.Any, false)
		r.Type = t
		rules = append(rules, r)
	}
	n.await(func(done func(error)) { n.Broker().Metadata.PutRules(nil, rules, done) })
}

// creates matches the operations that may create an object. Only a rule on the name in the
// request can allow them, and rules on a partition do not affect them.
var creates = regexp.MustCompile(`^(CreateTopics|queue\.declare|management, PUT /queues/\*|sqs:CreateQueue|kinesis:CreateStream|PUT /api/queues/[^/]*/[^/]*|PUT /v1/(topics|queues|streams)/[^/]*)$|^(SEND, queue|SUBSCRIBE, (queue|topic))$`)

// onChannel matches the operations on Redis channels. A channel that is named like a partition is no
// part of that topic; see TestRightOnATopicCoversNoValue.
var onChannel = regexp.MustCompile(`^S?(PUBLISH|SUBSCRIBE)$`)

// TestEveryNameOfAnObject runs every operation on objects that have several names. A rule on any
// name must have the effect of a rule on the name in the request, and a denied user must neither
// see nor change the object.
func TestEveryNameOfAnObject(t *testing.T) {
	t.Parallel()
	for _, p := range protocols {
		if p == &mqttProtocol {
			continue // its packets name no topic or stream
		}
		if p == &connectProtocol {
			continue // its routes need a tag, and a connector's rights on objects are those of a job
		}
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			n, guarded := start(t), 0
			for _, o := range []named{namedTopic("ledger"), namedStream("pay")} {
				w := &nameWalk{node: n, p: p, o: o}
				used := o.in(p)
				denied, allowed := w.refusals(used, true), w.refusals(used, false)
				for op, count := range denied {
					if count > allowed[op] {
						guarded++
					}
				}
				for _, name := range o.names() {
					if name == used {
						continue
					}
					w.compare(name, true, denied)
					if name != o.partition { // that rule allows only the partition's Redis key
						w.compare(name, false, allowed)
					}
				}
			}
			t.Logf("%d requests depend on the rule", guarded)
			if guarded == 0 {
				t.Error("the generated requests do not name the objects")
			}
		})
	}
}

// nameWalk runs a protocol's operations on one object.
type nameWalk struct {
	*node
	p     *protocol
	o     named
	users int
}

// compare checks that a rule on the given name produces the expected number of refusals for
// each operation.
func (w *nameWalk) compare(name string, deny bool, want map[string]int) {
	for op, got := range w.refusals(name, deny) {
		if !deny && onChannel.MatchString(op) {
			continue
		}
		if got != want[op] && (deny && name != w.o.partition || !creates.MatchString(op)) {
			w.t.Errorf("%s on %s with a rule for %s (deny: %t): %d refusals, want %d", op, w.o.in(w.p), name, deny, got, want[op])
		}
	}
}

// refusals counts the refusals of each operation for a new user. The user may access only the
// given name or, if the parameter deny is set, everything except that name.
func (w *nameWalk) refusals(name string, deny bool) map[string]int {
	w.users++
	user := fmt.Sprint(strings.ReplaceAll(w.o.kafka, ".", "-"), w.users)
	rules := []access.Rule{topicRule(user, name, deny)}
	if deny {
		rules = append(rules, topicRule(user, access.Any, false))
	}
	w.addUser(user, rules...)
	w.target = w.o.in(w.p)
	w.recreate()
	ops, counts := w.p.operations(w.node, user), map[string]int{}
	for i := range ops {
		op, before := ops[i], w.contents()
		answer := w.ask(w.p, w.connect(w.p, user), op.plain)
		if after := w.contents(); deny && (leaks(answer) || after != before) {
			w.t.Errorf("%s on %s passes a denial on %s: %.300q\nbefore %s\nafter  %s", op.name, w.target, name, answer, before, after)
		}
		// Each Redis command is sent with many argument lists, some of which name other keys.
		counts[op.name] = strings.Count(answer, "-NOPERM ")
		if w.p != &redisProtocol && w.p.refusal.MatchString(answer) {
			counts[op.name] = 1
		}
		if w.recreate() {
			counts[op.name], ops = 0, w.p.operations(w.node, user) // requests name the new topic id
		}
	}
	return counts
}

// recreate creates the object, with one message, if it is missing. It reports whether the
// object was missing.
func (w *nameWalk) recreate() bool {
	if w.Broker().Metadata.TopicOf("", w.o.own) != nil {
		return false
	}
	w.o.create(w.node)
	w.write(w.o)
	return true
}

// contents describes the state of the object that a denied request must not change.
func (w *nameWalk) contents() string {
	t := w.Broker().Metadata.TopicOf("", w.o.own)
	if t == nil {
		return "deleted"
	}
	p := t.Partitions[0]
	return fmt.Sprint(t.UUID, t.Config, string(t.ProtocolAttributes),
		len(t.Partitions), p.Replica().LogStartOffset(), p.Replica().HighWatermark())
}
