package opstest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// These tests judge with a limit of 1 ms, so that whatever waits for an expected reader is a finding at once. Each
// verdict is then compared in all displays.

func TestHealthyQueuesAndStreams(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"workers": healthyWorkers, "retry loop": healthyRetryLoop, "delay queues": healthyDelayQueues, "buffer": healthyBuffer,
		"SNS filter": healthyFilter, "one SQS receive from a topic": healthyTopicReceive, "Kinesis polling": healthyPolling,
		"capped stream": healthyCappedStream, "NOACK": healthyNoAck, "XDEL": healthyCancellation, "sleeping device": healthySleepingDevice,
	})
}

func TestFailingQueuesAndStreams(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"absent worker": findAbsentWorker, "dead worker and a TTL": findDeadWorker, "hung worker": findHungWorker,
		"hung SQS poller": findHungPoller, "misspelt queue": findMisspeltQueue, "parked messages": findParkedMessages,
		"SQS retention": findRetention, "burst": findOverflow, "trimmed pending entries": findTrimmedPending,
		"failing retry loop": findFailingLoop, "dead Redis worker and MAXLEN": findDeadRedisWorker, "one hung worker of two": findOneHungWorker,
		"many findings": listManyFindings,
	})
}

func TestARuleThatMatchesNothingIsPointedOut(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){"kinds and names": func(n *node) {
		n.cli("queue", "create", "imports")
		n.redisScript("XGROUP CREATE clicks counters 0 MKSTREAM")
		for rule, want := range map[string]string{
			`"kind":"group","name":"counters"`:                   "name the stream too",
			`"kind":"group","name":"count*"`:                     "name the stream too",
			`"kind":"group","name":"count"`:                      "",
			`"kind":"group","name":"counters","stream":"clicks"`: "",
			`"kind":"queue","name":"imports"`:                    "",
			`"kind":"queue","name":"imp*"`:                       "",
			`"kind":"queue","name":"*ports"`:                     "there is no queue",
			`"kind":"topic","name":"imports"`:                    "is a queue",
		} {
			got := decoded[apitypes.HealthRule](n, n.api("POST", "/v1/health/rules", "{"+rule+"}")).Warning
			if (got == "") != (want == "") || !strings.Contains(got, want) {
				n.t.Errorf("%s: the warning is %q, want %q", rule, got, want)
			}
		}
	}})
}

// alarms returns the warnings about the objects whose names begin with a prefix, and a line for each.
func (n *node) alarms(prefix string) (found []apitypes.Finding, lines []string) {
	n.t.Helper()
	for _, c := range decoded[apitypes.Health](n,
		n.api("GET", "/v1/health?checks=queues,lag,losses,dead-letters,flows&max-lag=1ms", "")).Checks {
		for _, f := range c.Findings {
			if strings.HasPrefix(f.Object.Name, prefix) || f.Code == "UNKNOWN" {
				found, lines = append(found, f), append(lines, strings.TrimSpace(f.Object.Name+" "+f.Code+" "+f.Cause))
			}
		}
	}
	return found, lines
}

// raises waits until the alarms are exactly those given, each as "NAME CODE [CAUSE]", and returns them as a text.
func (n *node) raises(prefix string, want ...string) (text string) {
	n.t.Helper()
	var before []string
	var last []apitypes.Finding
	n.eventually(fmt.Sprintf("the alarms are %q", want), func() bool {
		found, lines := n.alarms(prefix)
		text = fmt.Sprintf("%+v", found)
		if !slices.Equal(lines, before) {
			n.t.Logf("the alarms of %s: %q", prefix, lines)
		}
		before, last = lines, found
		return slices.Equal(lines, want)
	})
	n.withPrefix(prefix).displays(last...)
	return text
}

func (n *node) withPrefix(prefix string) pattern {
	return pattern{node: n, owns: func(name string) bool { return strings.HasPrefix(name, prefix) }}
}

// staysQuiet is raises without alarms. It looks several times, because a stall needs two observations.
func (n *node) staysQuiet(prefix string) {
	n.t.Helper()
	n.raises(prefix)
	for range 3 {
		if found, _ := n.alarms(prefix); len(found) > 0 {
			n.t.Fatalf("a false alarm: %+v", found)
		}
	}
}

// amqpWorker consumes one queue.
type amqpWorker struct {
	n *node
	*client.Conn
}

func (n *node) startWorker(queue string, prefetch uint16) amqpWorker {
	n.t.Helper()
	return n.consumeOn(n.amqp(), queue, prefetch)
}

func (n *node) consumeOn(c *client.Conn, queue string, prefetch uint16) amqpWorker {
	n.t.Helper()
	n.must(c.Call(&wire.BasicQos{PrefetchCount: prefetch}, &wire.BasicQosOk{}))
	n.must(c.Call(&wire.BasicConsume{Queue: []byte(queue)}, &wire.BasicConsumeOk{}))
	return amqpWorker{n, c}
}

// next waits for a delivery, and returns its tag.
func (w amqpWorker) next() uint64 {
	w.n.t.Helper()
	_, args, err := w.Next()
	w.n.must(err)
	var d wire.BasicDeliver
	w.n.must(wire.Parse(&d, args))
	return d.DeliveryTag
}

func (w amqpWorker) acknowledge(count int) {
	w.n.t.Helper()
	for range count {
		w.Send(client.Channel, &wire.BasicAck{DeliveryTag: w.next()})
	}
}

func (w amqpWorker) reject() { w.Send(client.Channel, &wire.BasicReject{DeliveryTag: w.next()}) }

func (n *node) publishJobs(queue string, count int) {
	n.t.Helper()
	for range count {
		n.publishAMQP("", queue, false)
	}
}

// awaitStats waits until a queue's current counts satisfy a condition.
func (n *node) awaitStats(queue string, holds func(queues.QueueStats) bool) {
	n.t.Helper()
	q := n.Broker().Queue("/", queue)
	n.eventually("the counts of "+queue+" are as expected", func() bool { return broker.Await(q.Recount) == nil && holds(q.Stats()) })
}

// countsAsDeadLetterQueue reports whether the node, which must lead the queue, gives it the metric of dead letters.
func (n *node) countsAsDeadLetterQueue(queue string) bool {
	return strings.Contains(n.api("GET", "/metrics/per-object", ""), `polylog_queue_dead_letters{queue="`+queue+`"`)
}

func (n *node) leads(queue string) bool {
	return n.Broker().Queue("/", queue).Partition().Leader() == n.Broker().NodeID()
}

func healthyWorkers(n *node) {
	n.cli("queue", "create", "steady")
	w := n.startWorker("steady", 2)
	n.publishJobs("steady", 5)
	w.acknowledge(5)
	n.staysQuiet("steady")
}

func healthyRetryLoop(n *node) {
	n.cli("queue", "create", "loop-work", "--argument", "x-dead-letter-exchange=", "--argument", "x-dead-letter-routing-key=loop-retry")
	n.cli("queue", "create", "loop-retry", "--dead-letter-queue", "loop-work", "--set", "message-ttl=1ms")
	w := n.startWorker("loop-work", 1)
	n.publishJobs("loop-work", 1)
	w.reject()
	tag := w.next()
	n.cli("queue", "alter", "loop-retry", "message-ttl=1h")
	w.Send(client.Channel, &wire.BasicReject{DeliveryTag: tag})
	n.awaitStats("loop-retry", func(s queues.QueueStats) bool { return s.Ready == 1 })
	n.staysQuiet("loop")
}

func healthyDelayQueues(n *node) {
	n.cli("queue", "create", "later-work")
	n.cli("queue", "create", "later-soon", "--dead-letter-queue", "later-work", "--argument", "x-message-ttl=1")
	n.cli("queue", "create", "later-hour", "--dead-letter-queue", "later-work", "--argument", "x-message-ttl=3600000")
	n.cli("queue", "create", "later-own", "--dead-letter-queue", "later-work")
	n.publishJobs("later-hour", 1)
	ownTTL := &field.Properties{Flags: field.HasExpiration, Expiration: []byte("3600000")}
	_, err := n.amqp().Publish(&wire.BasicPublish{RoutingKey: []byte("later-own")}, ownTTL, nil)
	n.must(err)
	n.publishJobs("later-soon", 2)
	n.raises("later", "later-work READER_BEHIND no-consumer")
	if n.countsAsDeadLetterQueue("later-work") {
		n.t.Error("the work queue has the metric of dead letters")
	}
	n.startWorker("later-work", 1).acknowledge(2)

	peek := n.amqp() // an operator's look at a message is no consumer
	n.must(peek.Call(&wire.BasicGet{Queue: []byte("later-hour")}, &wire.BasicGetOk{}))
	peek.Abort()
	n.awaitStats("later-hour", func(s queues.QueueStats) bool { return s.Unacked == 0 })
	n.staysQuiet("later")
}

func healthyBuffer(n *node) {
	n.cli("queue", "create", "buffer", "--argument", "x-max-length=10")
	n.publishJobs("buffer", 12)
	n.awaitStats("buffer", func(s queues.QueueStats) bool { return s.Ready == 10 })
	n.staysQuiet("buffer")
}

func healthyFilter(n *node) {
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"filter-paid"}`)
	n.cli("sns", "create", "filter")
	n.cli("sns", "subscribe", "filter", "filter-paid", "--filter", `{"kind":["paid"]}`)
	for _, kind := range texts("other", "paid", "other") {
		n.publishSNS("filter", "x", kind)
		n.alarms("filter")
	}
	n.deleteSQS("filter-paid", n.receiveSQS("filter-paid"))
	n.staysQuiet("filter")
}

// receiveSQS receives one message for an hour, and returns its receipt handle.
func (n *node) receiveSQS(queue string) string {
	response := n.aws("AmazonSQS.ReceiveMessage", fmt.Sprintf(`{"QueueUrl":%q,"VisibilityTimeout":3600,"WaitTimeSeconds":20}`, queue))
	return decoded[struct {
		Messages [1]struct{ ReceiptHandle string }
	}](n, response).Messages[0].ReceiptHandle
}

func (n *node) deleteSQS(queue, handle string) {
	n.aws("AmazonSQS.DeleteMessage", fmt.Sprintf(`{"QueueUrl":%q,"ReceiptHandle":%q}`, queue, handle))
}

func healthyTopicReceive(n *node) {
	n.cli("topic", "create", "glimpsed", "-p", "1", "-c", "retention.ms=-1")
	n.produceLines("1000 a\n1000 b\n1000 c\n", "glimpsed", "-f", `%d %v\n`)
	n.receiveSQS("glimpsed")
	n.cli("topic", "trim", "glimpsed", "--before", "2", "--partition", "0")
	n.staysQuiet("glimpsed")
	n.cli("topic", "alter", "glimpsed", "-c", "retention.ms=3600000")
	n.awaitStats("glimpsed", func(s queues.QueueStats) bool { return s.Held() == 0 })
	n.staysQuiet("glimpsed")
}

func healthyPolling(n *node) {
	n.aws("Kinesis_20131202.CreateStream", `{"StreamName":"polled","ShardCount":1}`)
	iterator := n.oldestIterator("polled")
	for range 2 {
		n.aws("Kinesis_20131202.PutRecord", `{"StreamName":"polled","PartitionKey":"k","Data":"eA=="}`)
		response := n.aws("Kinesis_20131202.GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, iterator))
		iterator = decoded[struct{ NextShardIterator string }](n, response).NextShardIterator
	}
	n.staysQuiet("polled")
}

// startGroup creates a stream with a group of the same name, which has read and acknowledged the entries 1 to 3.
func (n *node) startGroup(name string) (script func(string)) {
	script = func(s string) { n.redisScript(strings.ReplaceAll(s, "NAME", name)) }
	for _, s := range texts("XGROUP CREATE NAME NAME 0 MKSTREAM", "XADD NAME 1 f v", "XADD NAME 2 f v", "XADD NAME 3 f v",
		"XREADGROUP GROUP NAME w STREAMS NAME >", "XACK NAME NAME 1 2 3") {
		script(s)
	}
	return script
}

// The cap may take an entry that its worker still has in hand.
func healthyCappedStream(n *node) {
	script := n.startGroup("capped")
	const read = "XREADGROUP GROUP NAME w STREAMS NAME >"
	script("XADD NAME MAXLEN 1 4 f v;" + read + ";XADD NAME MAXLEN 1 5 f v;" + read + ";XACK NAME NAME 4 5")
	n.staysQuiet("capped")
}

func healthyNoAck(n *node) {
	n.startGroup("noack")("XADD NAME 4 f v;XREADGROUP GROUP NAME w NOACK STREAMS NAME >;XTRIM NAME MAXLEN 0")
	n.staysQuiet("noack")
}

func healthyCancellation(n *node) {
	script := n.startGroup("cancelled")
	script("XDEL NAME 1 2 3;XADD NAME 4 f v;XDEL NAME 4")
	n.staysQuiet("cancelled")
	script("XADD NAME 5 f v;XADD NAME 6 f v;XDEL NAME 6;XREADGROUP GROUP NAME w NOACK STREAMS NAME >;XTRIM NAME MAXLEN 0")
	script("XADD NAME 7 f v;XREADGROUP GROUP NAME w NOACK STREAMS NAME >")
	n.staysQuiet("cancelled")
}

func findAbsentWorker(n *node) {
	n.cli("queue", "create", "absent")
	n.publishJobs("absent", 2)
	n.raises("absent", "absent READER_BEHIND no-consumer")
	n.startWorker("absent", 1).acknowledge(2)
	n.raises("absent")
}

// The worker has never acknowledged, so only its subscription tells the queue from a delay queue.
func findDeadWorker(n *node) {
	n.cli("queue", "create", "young", "--argument", "x-message-ttl=500")
	n.cli("health", "mute", "MESSAGES_LOST", "queue/young") // findExpiredJobs covers the loss
	w := n.startWorker("young", 1)
	n.awaitStats("young", func(s queues.QueueStats) bool { return s.Consumers == 1 })
	w.Abort()
	n.awaitStats("young", func(s queues.QueueStats) bool { return s.Consumers == 0 })
	young := n.withPrefix("young")
	young.step = func() {
		n.publishJobs("young", 1)
		n.alarms("young") // a new backlog ages from its first observation
	}
	var found []apitypes.Finding
	n.eventually("the queue has no consumer", func() bool {
		var lines []string
		young.step()
		found, lines = n.alarms("young")
		return slices.Equal(lines, texts("young READER_BEHIND no-consumer"))
	})
	young.displays(found...)
	n.raises("young") // the publisher has stopped
}

func findHungWorker(n *node) {
	for _, prefetch := range []uint16{1, 0} {
		name := fmt.Sprint("hung-", prefetch)
		n.cli("queue", "create", name)
		w := n.startWorker(name, prefetch)
		n.publishJobs(name, 3)
		n.contains(n.raises(name, name+" READER_BEHIND hung"), "{Name:client Value:", " at inside:", "channel 1")
		w.acknowledge(3)
		n.raises(name)
	}
}

// A poller that keeps returning its message is there, although it has nothing in flight.
func findHungPoller(n *node) {
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"poller"}`)
	n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"poller","MessageBody":"x"}`)
	if n.leads("poller") { // other nodes see only the deliveries that follow their first observation
		n.aws("AmazonSQS.ReceiveMessage", `{"QueueUrl":"poller","VisibilityTimeout":0}`)
		n.awaitStats("poller", func(s queues.QueueStats) bool { return s.Ready == 1 })
		n.raises("poller", "poller READER_BEHIND hung")
	}
	handle := n.receiveSQS("poller")
	n.raises("poller", "poller READER_BEHIND hung")
	n.deleteSQS("poller", handle)
	n.raises("poller")
}

func findMisspeltQueue(n *node) {
	n.eventually("the key is dropped repeatedly", func() bool {
		n.publishJobs("emials", 1)
		_, lines := n.alarms("amq.default")
		return len(lines) > 0
	})
	n.contains(n.raises("amq.default", "amq.default UNROUTABLE"), "{Name:routing key Value:emials}")
	n.addUser("watcher", "monitoring")
	if text := n.as("watcher:secret").raises("amq.default", "amq.default UNROUTABLE"); strings.Contains(text, "emials") {
		n.t.Errorf("a user who may not read sees the key: %s", text)
	}
	n.cli("queue", "create", "emials")
	n.raises("amq.default")
}

func findParkedMessages(n *node) {
	n.cli("queue", "create", "parked-failed")
	n.cli("queue", "create", "parked", "--dead-letter-queue", "parked-failed")
	w := n.startWorker("parked", 1)
	n.publishJobs("parked", 1)
	w.reject()
	n.eventually("the finding names the source", func() bool { // which counts a dead letter after its target has it
		return strings.Contains(n.raises("parked", "parked-failed DEAD_LETTERS"), "{Name:source Value:parked}")
	})
	n.contains(n.raises("parked", "parked-failed DEAD_LETTERS"), `holds 1 dead letter; the latest was rejected in "parked"`)
	n.hidesSource("parked-failed", "parked")
	if n.leads("parked-failed") && !n.countsAsDeadLetterQueue("parked-failed") {
		n.t.Error("the target lacks the metric of dead letters")
	}
	n.cli("queue", "purge", "parked-failed")
	n.raises("parked")
}

// hidesSource checks that a user who may see only a dead-letter queue learns the reason, but not the source.
func (n *node) hidesSource(target, source string) {
	n.t.Helper()
	n.addUser("sorter", "management")
	n.cli("permission", "set", "sorter")
	n.cli("permission", "deny", "sorter", "all", "--topic", source)
	n.api("GET", "/v1/health", "")
	op, err := ops.NewOperator(n.Server, access.Principal{Name: "sorter"}, "")
	n.must(err)
	found := slices.DeleteFunc(op.VisibleFindings(n.Monitor().Latest()), func(f health.Finding) bool { return f.Object.Name != target })
	if len(found) != 1 || !strings.HasSuffix(found[0].Message, "the latest was rejected") || len(found[0].Evidence) > 0 {
		n.t.Errorf("the user sees %+v", found)
	}
}

// SQS allows no retention below a minute, so the queue is declared directly.
func findRetention(n *node) {
	spec := &broker.QueueSpec{Tenant: "/", Name: "retained", Durable: true, Settings: sqs.InitialSettings()}
	spec.Settings.Age = 1
	n.must(broker.Await(func(done func(error)) {
		n.Broker().DeclareQueue(shard.NoClient, spec, func(_ *queues.Queue, _ bool, err error) { done(err) })
	}))
	n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"retained","MessageBody":"x"}`)
	n.contains(n.raises("retained", "retained MESSAGES_LOST retention"), "has lost 1")
	n.cli("health", "mute", "MESSAGES_LOST", "queue/retained", "--for", "1h", "--reason", "resent")
	n.raises("retained")
}

func findOverflow(n *node) {
	n.cli("queue", "create", "burst", "--argument", "x-max-length=2")
	n.publishJobs("burst", 5)
	n.startWorker("burst", 1).acknowledge(2)
	n.contains(n.raises("burst", "burst MESSAGES_LOST overflow"), "has lost 3")
	n.cli("policy", "set", "burst", "^burst$", "overflow=drop-head")
	n.raises("burst")
}

func findTrimmedPending(n *node) {
	script := n.startGroup("trimmed")
	script("XADD NAME 4 f v;XADD NAME 5 f v;XREADGROUP GROUP NAME dead STREAMS NAME >")
	script("XADD NAME MAXLEN 1 6 f v;XREADGROUP GROUP NAME w NOACK STREAMS NAME >")
	n.contains(n.raises("trimmed", "trimmed READER_BEHIND hung", "trimmed MESSAGES_LOST pending-trimmed"), "{Name:client Value:dead}")
	script("XAUTOCLAIM NAME NAME w 0 0")
	n.contains(n.raises("trimmed", "trimmed MESSAGES_LOST retention"), "has missed 2")
	script("XGROUP DESTROY NAME NAME")
	n.raises("trimmed")
}

func findFailingLoop(n *node) {
	n.cli("queue", "create", "circle-work", "--argument", "x-dead-letter-exchange=", "--argument", "x-dead-letter-routing-key=circle-retry")
	n.cli("queue", "create", "circle-retry", "--dead-letter-queue", "circle-work", "--set", "message-ttl=1ms")
	w := n.startWorker("circle-work", 1)
	n.publishJobs("circle-work", 1)
	n.eventually("the workers fail", func() bool {
		w.reject()
		_, lines := n.alarms("circle")
		return slices.Equal(lines, texts("circle-work READER_BEHIND failing"))
	})
	w.acknowledge(1)
	n.staysQuiet("circle")
}

// The limit is long enough for the stream's only entry to stay younger.
func findDeadRedisWorker(n *node) {
	script := n.startGroup("deserted")
	script("XGROUP DELCONSUMER NAME NAME w") // saves waiting until its last request is old
	n.eventually("the group has no consumer", func() bool {
		script("XADD NAME MAXLEN 1 * f v")
		warnings, _ := n.logFindings("deserted", "1s")
		return slices.ContainsFunc(warnings, func(f apitypes.Finding) bool {
			return f.Cause == "no-consumer" && strings.Contains(f.Message, "has made no progress")
		})
	})
	script("XREADGROUP GROUP NAME w NOACK STREAMS NAME >")
	n.raises("deserted", "deserted MESSAGES_LOST retention")
}

// The queue has made progress at every observation, so only the held message can raise the finding.
func findOneHungWorker(n *node) {
	n.cli("queue", "create", "pair")
	c, err := n.AMQP().ConnectFor(n.t.Context(), "", &client.Login{Vhost: "/", Mechanisms: []string{client.Inside}, Name: "sleeper"})
	n.must(err)
	n.t.Cleanup(c.Abort)
	hung := n.consumeOn(c, "pair", 1)
	n.publishJobs("pair", 1)
	tag, healthy := hung.next(), n.startWorker("pair", 1)
	n.eventually("the finding names the hung worker", func() bool {
		n.publishJobs("pair", 1)
		healthy.acknowledge(1)
		found, lines := n.alarms("pair")
		return slices.Equal(lines, texts("pair READER_BEHIND hung")) && strings.Contains(found[0].Message, "while others were finished") &&
			slices.Contains(found[0].Evidence, apitypes.Evidence{Name: "connection name", Value: "sleeper"})
	})
	n.cli("health", "expect", "queue/pair", "--max-lag", "1h")
	n.cli("check", "flows", "pair")
	hung.Send(client.Channel, &wire.BasicAck{DeliveryTag: tag})
	n.raises("pair")
}

func listManyFindings(n *node) {
	n.cli("health", "expect", "queue/many-*", "--max-lag", "1ms")
	for i := range 6 {
		n.cli("queue", "create", fmt.Sprint("many-", i))
		n.publishJobs(fmt.Sprint("many-", i), 1)
	}
	n.eventually("the check shows all its findings", func() bool {
		out, _, _ := n.tryCLI("", "check", "flows")
		return strings.Count(out, "READER_BEHIND queue/many-") == 6
	})
	n.contains(n.cli("health"), "These are the worst 5 of ", "Add -o wide to see all")
}
