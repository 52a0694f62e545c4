package stored

import (
	"bytes"
	"encoding/xml"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// This file stores the objects that need feature level 3. The other files cause accounts of
// removed messages, and leave a topic in the trash.

// fillLevel3 stores those that a standby does not copy.
func (w *world) fillLevel3(era string) {
	w.t.Helper()
	w.call(guest, "POST /api/definitions", strings.ReplaceAll(`{
		"exchanges": [{"vhost": "/", "name": "ERA.sparse", "type": "direct", "durable": true}],
		"queues": [
			{"vhost": "/", "name": "ERA.trashed", "durable": true},
			{"vhost": "/", "name": "ERA.careful", "durable": true, "arguments": {"x-queue-type": "quorum"}},
			{"vhost": "/", "name": "ERA.careful-dead", "durable": true}],
		"bindings": [{"vhost": "/", "source": "ERA.sparse", "destination": "ERA.trashed", "destination_type": "queue", "routing_key": "bound"}],
		"policies": [{"vhost": "/", "name": "ERA-careful", "pattern": "^ERA\\.careful$", "apply-to": "queues", "definition": {
			"dead-letter-strategy": "at-least-once", "overflow": "reject-publish", "dead-letter-exchange": "", "dead-letter-routing-key": "ERA.careful-dead"}}],
		"sqs_queues": [{"name": "ERA-sqs-left.fifo"}, {"name": "ERA-sqs-right.fifo"}],
		"sns_topics": [{"name": "ERA-early"}, {"name": "ERA-pair.fifo", "attributes": {"ContentBasedDeduplication": true}}],
		"sns_subscriptions": [
			{"topic": "ERA-pair.fifo", "queue": "ERA-sqs-left.fifo", "attributes": {"RawMessageDelivery": true}},
			{"topic": "ERA-pair.fifo", "queue": "ERA-sqs-right.fifo", "attributes": {"RawMessageDelivery": true}}]}`, "ERA", era))
	ch := w.channel("/")
	unbound := era + " matches no binding"
	w.send(ch, era+".sparse", unbound, amqp.Publishing{})

	w.sendAll(ch, era+".careful", "rejected")
	w.must(w.take(ch, era+".careful").Reject(false))
	w.holds(ch, era+".careful-dead", 1)

	w.trash(ch, era)
	w.missed(era)
	w.claimAndSubscription(era)
	_, err := w.server.SQL().Execute(strings.ReplaceAll(`CREATE TABLE ERA_thirds WITH (KAFKA_TOPIC='ERA-sql-thirds') AS
		SELECT customer, SUM(amount / 3.0) AS third FROM ERA_orders GROUP BY customer; FLUSH;`, "ERA", era))
	w.must(err)
	w.awaitLogged(unbound)
}

// trash leaves a queue in the trash, and takes two topics out of it again.
func (w *world) trash(ch *amqp.Channel, era string) {
	w.t.Helper()
	w.sendAll(ch, era+".trashed", "in the trash")
	w.cli("queue", "delete", era+".trashed")
	for _, action := range []string{"restore", "erase"} {
		topic := era + "." + action + "d"
		w.createTopic(topic, 1)
		w.must(w.kafka.ProduceSync(w.ctx, records(topic, 0)...).FirstErr())
		w.cli("topic", "delete", topic)
		w.cli("trash", action, topic)
	}
}

// missed deletes two records that a consumer group has not read, and one entry that a Redis group
// has not. The deletion of the records ends behind a transaction's marker.
func (w *world) missed(era string) {
	w.t.Helper()
	topic := era + ".overtaken"
	w.createTopic(topic, 1)
	w.commit(era+".behind", topic, "", 0)
	c := w.client(kgo.TransactionalID(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	w.must(c.BeginTransaction())
	w.must(c.ProduceSync(w.ctx, records(topic, 0)[:2]...).FirstErr())
	w.must(c.EndTransaction(w.ctx, kgo.TryCommit))
	w.until("the marker", func() bool { return w.offset(topic, -1) == 3 })
	w.cli("topic", "trim", topic, "--before", "3")
	w.commit(era+".behind", topic, "", 3)

	w.redis(era, "XADD KEY:overtaken 1-0 a missed", "XADD KEY:overtaken 2-0 a read", "XGROUP CREATE KEY:overtaken behind 0",
		"XTRIM KEY:overtaken MINID 2", "XREADGROUP GROUP behind ann NOACK STREAMS KEY:overtaken >")
}

// claimAndSubscription publishes to a FIFO topic with two queues, and subscribes a queue that does
// not exist. The message's id differs between folders, so a Redis string keeps it for the reader.
func (w *world) claimAndSubscription(era string) {
	w.t.Helper()
	sns := func(action, topic, rest string) []byte {
		return w.signed("sns", http.Header{"Content-Type": {"application/x-www-form-urlencoded"}},
			[]byte("Action="+action+"&Version=2010-03-31&TopicArn=arn:aws:sns:us-east-1:000000000000:"+era+topic+rest))
	}
	var published struct {
		ID string `xml:"PublishResult>MessageId"`
	}
	w.must(xml.Unmarshal(sns("Publish", "-pair.fifo", "&Message=claimed&MessageGroupId=g"), &published))
	w.redis(era, "SET "+era+"-claimed "+published.ID)
	sns("Subscribe", "-early", "&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:000000000000:"+era+"-sqs-absent"+
		"&Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true")
}

// awaitLogged waits until the WAL contains a text. A node logs its counts of unroutable messages
// only from time to time, and no request shows whether it has.
func (w *world) awaitLogged(text string) {
	w.t.Helper()
	harness.EventuallyEvery(w.t, time.Second, func() error {
		files, err := filepath.Glob(filepath.Join(w.server.Data(), "wal", "*.wal"))
		w.must(err)
		for _, path := range files {
			if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(text)) { // a checkpoint may have deleted it
				return nil
			}
		}
		return errors.New("the WAL does not contain: " + text)
	})
}
