package guardtest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
)

// queueScript runs steps against one queue. A step is a verb and its arguments:
//
//	send a b      Kafka writes in a transaction, which it begins if necessary
//	commit, abort
//	publish a     AMQP publishes, and is confirmed
//	refused a     AMQP publishes, and is refused
//	ready 2       the count of ready messages becomes 2
//	receive a b   SQS receives exactly these messages
//	empty         a get finds nothing
//	purge
type queueScript struct {
	*node
	name string
	// producer and sequence belong to the transactional producer, whose epoch is 0.
	producer int64
	sequence int32
}

var sqsBodies = regexp.MustCompile(`"Body":"(\w*)"`)

// coordinate repeats a request to the transaction coordinator until it succeeds.
func (s *queueScript) coordinate(req kmsg.Request) (answer string) {
	s.until(kmsg.NameForKey(req.Key())+" succeeds", func() bool {
		answer = s.askKafka(3, req)
		return strings.Contains(answer, "ErrorCode:0 ")
	})
	return answer
}

// send writes one record in the producer's transaction.
func (s *queueScript) send(value string) {
	s.coordinate(&kmsg.AddPartitionsToTxnRequest{
		TransactionalID: s.name, ProducerID: s.producer, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: s.name, Partitions: []int32{0}}},
	})
	header := record.Template(record.None)
	header.Attributes |= 1 << 4 // transactional
	header.ProducerID, header.ProducerEpoch, header.BaseSequence = s.producer, 0, s.sequence
	s.sequence++
	r := testRecord("plain")
	r.Value = []byte(value)
	var b record.Builder
	b.Reset(header)
	b.Add(r)
	batch, _ := b.Batch()
	answer := s.askKafka(9, &kmsg.ProduceRequest{TransactionID: &s.name, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{
		Topic: s.name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
	}}})
	if !strings.Contains(answer, "ErrorCode:0 ") {
		s.t.Fatalf("sending %s: %s", value, answer)
	}
}

func (s *queueScript) run(step string) {
	verb, rest, _ := strings.Cut(step, " ")
	q := s.Broker().Queue("", s.name)
	answer, want := "", ""
	switch verb {
	case "send":
		for value := range strings.FieldsSeq(rest) {
			s.send(value)
		}
	case "commit", "abort":
		s.coordinate(&kmsg.EndTxnRequest{TransactionalID: s.name, ProducerID: s.producer, Commit: verb == "commit"})
		s.until("the transaction ends", func() bool { return !q.Partition().Replica().InOpenTransaction() })
	case "publish":
		answer, want = s.publishConfirmed(amqpMessages(s.name, []byte(rest)), 1), "confirmed"
	case "refused":
		answer, want = s.publishConfirmed(amqpMessages(s.name, []byte(rest)), 1), "basic.nack"
	case "ready":
		s.until(step, func() bool { return fmt.Sprint(q.Stats().Ready) == rest })
	case "receive":
		var bodies []string
		for _, m := range sqsBodies.FindAllStringSubmatch(s.askAWS("sqs:ReceiveMessage", `{"QueueUrl":%q,"MaxNumberOfMessages":10}`,
			s.name), -1) {
			bodies = append(bodies, m[1])
		}
		answer, want = fmt.Sprint(bodies), "["+rest+"]"
	case "empty":
		answer, want = s.askHTTP("POST /api/queues/%2F/"+s.name+"/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`), "[]"
	case "purge":
		s.await(func(done func(error)) { q.Purge(nil, func(_ int64, err error) { done(err) }) })
	default:
		s.t.Fatalf("unknown step %q", step)
	}
	if !strings.Contains(answer, want) {
		s.t.Fatalf("%s: got %.300s", step, answer)
	}
}

// Only committed records are messages: markers and aborted records are neither delivered nor
// counted. The records of an open transaction do not push other messages out of the queue.
func TestTransactionsInQueues(t *testing.T) {
	for name, c := range map[string]struct{ arguments, steps string }{
		"commit": {``, "send a, ready 0, empty, commit, ready 1, receive a, empty, ready 0"},
		"abort":  {``, "publish a, send x y, abort, receive a, empty, ready 0, publish b, ready 1, receive b, empty"},
		"behind": {``, "send x, publish a, empty, abort, ready 1, receive a"},
		"purge":  {``, "publish a, send b, purge, commit, ready 1, receive b, send x, abort, publish c, purge, ready 0, empty"},
		"length": {`"x-max-length":3`, "send a, commit, send b, commit, send c, commit, send x y z w, abort, receive a b c"},
		"drop":   {`"x-max-length":2`, "publish a, send b c, ready 1, commit, receive b c"},
		"bytes":  {`"x-max-length-bytes":3`, "publish a, send xxxx, abort, send b, commit, publish c, receive a b c"},
		"reject": {
			`"x-max-length":3,"x-overflow":"reject-publish"`,
			"send a, commit, send b, commit, send x, refused y, abort, purge, send a, commit, send b, commit, publish c, refused y, receive a b c",
		},
		"priorities": {`"x-max-priority":3`, "send a, commit, send x, abort, publish b, ready 2, receive a b, ready 0"},
		"ttl":        {`"x-message-ttl":1`, "send x, abort, send a, commit, ready 0, publish b, ready 0, empty"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &queueScript{node: start(t), name: name}
			s.define("PUT /v1/queues/"+name, `{"durable":true,"arguments":{%s}}`, c.arguments)
			answer := s.coordinate(&kmsg.InitProducerIDRequest{
				TransactionalID:          &name,
				TransactionTimeoutMillis: 600_000,
				ProducerID:               -1,
				ProducerEpoch:            -1,
			})
			_, id, _ := strings.Cut(answer, "ProducerID:")
			if _, err := fmt.Sscan(id, &s.producer); err != nil {
				t.Fatal(answer, err)
			}
			for step := range strings.SplitSeq(c.steps, ", ") {
				s.run(step)
			}
		})
	}
}
