package stored

import (
	"fmt"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/twmb/franz-go/pkg/kgo"

	mqtt "github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

// This file stores the objects that need feature level 4. The transaction in redisKeys has an intent, and
// interrupted_test.go leaves intents and seals open.

// healthRules stores an expectation and both kinds of mute. A standby copies the permanent rules.
func (w *world) healthRules(era string) {
	w.t.Helper()
	w.cli("health", "expect", "queue/"+era+".nightly-*", "--max-lag", "26h", "--reason", "runs at night")
	w.cli("health", "mute", "READER_BEHIND", "group/"+era+".audit")
	w.cli("health", "mute", "READER_BEHIND", "group/"+era+".migrating", "--for", "24h")
}

// fillLevel4 stores those that a standby does not copy.
func (w *world) fillLevel4(era string) {
	w.t.Helper()
	w.annotated(era)
	w.mqttSessions(era)
	w.conditionalDeletions(era)
	w.exactTables(era)
	w.capturedTable(era)
	// The claim finds that a trim has removed a pending entry, which counts as missed.
	w.redis(era, "XADD KEY:lost 1-0 a trimmed", "XADD KEY:lost 2-0 a kept", "XGROUP CREATE KEY:lost slow 0",
		"XREADGROUP GROUP slow ann STREAMS KEY:lost >", "XTRIM KEY:lost MINID 2", "XAUTOCLAIM KEY:lost slow bob 0 0")
}

// annotated leaves a message of AMQP 1.0 that its receiver has returned with an annotation.
func (w *world) annotated(era string) {
	w.t.Helper()
	queue, ch := era+".annotated", w.channel("/")
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	w.must(err)
	conn, err := amqp10.Dial(w.ctx, w.server.AMQP(), nil)
	w.must(err)
	session, err := conn.NewSession(w.ctx, nil)
	w.must(err)
	sender, err := session.NewSender(w.ctx, "/queues/"+queue, nil)
	w.must(err)
	w.must(sender.Send(w.ctx, &amqp10.Message{
		Header: &amqp10.MessageHeader{Durable: true}, Data: [][]byte{[]byte("annotated")}, ApplicationProperties: map[string]any{"n": uint16(7)},
	}, nil))
	receiver, err := session.NewReceiver(w.ctx, "/queues/"+queue, &amqp10.ReceiverOptions{Credit: -1})
	w.must(err)
	w.must(receiver.IssueCredit(1))
	m, err := receiver.Receive(w.ctx, nil)
	w.must(err)
	w.must(receiver.ModifyMessage(w.ctx, m, &amqp10.ModifyMessageOptions{Annotations: amqp10.Annotations{"x-opt-reason": "busy"}}))
	w.holds(ch, queue, 1)
	w.must(conn.Close())
}

// mqttSessions leaves a retained message, and a session without a connection. That session has a subscription with a
// waiting message, and a retained will that is due in half an hour.
func (w *world) mqttSessions(era string) {
	w.t.Helper()
	connect := func(m *mqtt.Connect) *mqttpackets.Client {
		m.Version, m.User, m.Password = mqtt.V5, []byte("guest"), []byte("guest")
		c := mqttpackets.Dial(w.t, w.server.Address("mqtt"), mqtt.V5)
		w.wantAccepted(c.Ask(mqttpackets.Connect(m)), mqtt.TypeConnack)
		return c
	}
	device := connect(&mqtt.Connect{
		ClientID: []byte(era + "-device"), Properties: mqtt.Properties{}.AppendNumber(mqtt.SessionExpiry, 86400), HasWill: true,
		Will: mqtt.Publish{
			Topic: []byte(era + "/status"), Payload: []byte("gone"), Retain: true, Properties: mqtt.Properties{}.AppendNumber(mqtt.WillDelay, 1800),
		},
	})
	const atLeastOnce = 1
	w.wantAccepted(device.Ask(mqttpackets.Subscribe(mqtt.V5, era+"/orders/#", atLeastOnce, nil)), mqtt.TypeSuback)
	w.must(device.Close())
	w.until("the end of the device's connection", func() bool {
		return !strings.Contains(w.call(guest, "GET /v1/mqtt/sessions", ""), `"node":1`)
	})

	sender := connect(&mqtt.Connect{ClientID: []byte(era + "-sender"), CleanStart: true})
	order := mqtt.Publish{Topic: []byte(era + "/orders/1"), Payload: []byte("retained"), QoS: atLeastOnce, ID: 1, Retain: true}
	w.wantAccepted(sender.Ask(order.Append(nil, mqtt.V5)), mqtt.TypePuback)
	w.must(sender.Close())
	w.until("the end of the sender's session", func() bool {
		return !strings.Contains(w.call(guest, "GET /v1/mqtt/sessions", ""), era+"-sender")
	})
}

func (w *world) wantAccepted(p mqttpackets.Packet, want mqtt.Type) {
	w.t.Helper()
	const firstFailure = 0x80
	if p.Type != want || p.Reason >= firstFailure {
		w.t.Fatalf("MQTT answers %+v, want the type %v", p, want)
	}
}

// conditionalDeletions logs a seal, the deletion of an unchanged topic, and the hold of a share group.
func (w *world) conditionalDeletions(era string) {
	w.t.Helper()
	queue, ch := era+".sealed", w.channel("/")
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	w.must(err)
	_, err = ch.QueueDelete(queue, true, true, false)
	w.must(err)

	w.aws(kinesis+"CreateStream", nil, `{"StreamName":"%s-kinesis-deleted","ShardCount":1}`, era)
	w.aws(kinesis+"DeleteStream", nil, `{"StreamName":"%s-kinesis-deleted"}`, era)

	held := era + ".held"
	w.createTopic(held, 1)
	w.must(w.kafka.ProduceSync(w.ctx, records(held, 0)...).FirstErr())
	w.seekShareGroup(held, 2)
}

// exactTables leaves a plan of version 3 that has been rebuilt, and a query whose undecodable record is accepted.
func (w *world) exactTables(era string) {
	w.t.Helper()
	execute := func(script string) {
		_, err := w.server.SQL().Execute(strings.ReplaceAll(script, "ERA", era))
		w.must(err)
	}
	execute(`CREATE TABLE ERA_bids (id INT PRIMARY KEY, lot STRING, price INT)
		  WITH (KAFKA_TOPIC='ERA-sql-bids', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE TABLE ERA_best WITH (KAFKA_TOPIC='ERA-sql-best') AS SELECT lot, MAX(price) AS price FROM ERA_bids GROUP BY lot;
		INSERT INTO ERA_bids VALUES (1, 'vase', 10); INSERT INTO ERA_bids VALUES (2, 'vase', 30); FLUSH;
		REFRESH ERA_best; FLUSH;
		CREATE STREAM ERA_raw (n INT) WITH (KAFKA_TOPIC='ERA-sql-raw', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE STREAM ERA_clean (n INT) WITH (KAFKA_TOPIC='ERA-sql-clean', VALUE_FORMAT='JSON', PARTITIONS=1);
		INSERT INTO ERA_clean WITH (QUERY_ID='ERA_cleaning') SELECT n FROM ERA_raw; FLUSH;`)
	w.must(w.kafka.ProduceSync(w.ctx, &kgo.Record{Topic: era + "-sql-raw", Value: []byte("no JSON")}).FirstErr())
	execute("FLUSH; RESUME ERA_cleaning;")
}

// capturedTable leaves a table that has a snapshot and a change from PostgreSQL. Its source is paused, since the
// database is gone when the folder is opened.
func (w *world) capturedTable(era string) {
	w.t.Helper()
	database := pgtest.Start(w.t, harness.Reserve(w.t))
	defer database.Stop()
	change := func(sql string) {
		_, err := database.Query(w.ctx, "postgres", sql)
		w.must(err)
	}
	change("CREATE TABLE trips (id int PRIMARY KEY, fare int); INSERT INTO trips VALUES (1, 10), (2, 20)")
	source := era + "-sql-source"
	w.cli("connector", "create", source, "connector.class=io.debezium.connector.postgresql.PostgresConnector", "topic.prefix="+source,
		"slot.name="+era, "database.hostname=127.0.0.1", fmt.Sprint("database.port=", database.Port), "database.dbname=postgres",
		"database.user="+pgtest.User, "database.password="+pgtest.Password)
	_, err := w.server.SQL().Execute(strings.ReplaceAll(
		"CREATE TABLE ERA_trips WITH (KAFKA_TOPIC='ERA-sql-trips') FROM CONNECTOR `ERA-sql-source` TABLE 'public.trips'; FLUSH ERA_trips;", "ERA", era))
	w.must(err)
	change("UPDATE trips SET fare = 25 WHERE id = 2")
	_, err = w.server.SQL().Execute("FLUSH " + era + "_trips;")
	w.must(err)
	w.cli("connector", "pause", source)
}
