package sql

import (
	"context"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

const nothing = "^$"

func TestStatementsNeedRights(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders + insertOrder("a", 1) + "CREATE STREAM secret AS SELECT id, amount AS hidden FROM orders")
	reader := n.user("reader", nothing, nothing, "^orders$")
	reader.selects("SELECT amount FROM orders", "1")
	for _, text := range []string{
		"SELECT * FROM secret", "SELECT hiden FROM secret", "SELECT * FROM 'SECRET'", "PRINT SECRET", "DESCRIBE secret",
		"EXPLAIN SELECT * FROM secret", "ASSERT TOPIC SECRET", insertOrder("b", 2), "CREATE STREAM mine AS SELECT * FROM orders",
		"CREATE STREAM mine (n INT) WITH (KAFKA_TOPIC='SECRET', VALUE_FORMAT='JSON')", "DROP STREAM secret",
		"CREATE STREAM mine (n INT) WITH (KAFKA_TOPIC='new', VALUE_FORMAT='JSON', PARTITIONS=1)",
		"ALTER STREAM orders ADD COLUMN x INT", "ALTER QUERY csas_secret_1 OWNER TO reader",
	} {
		reader.refuses(text, Denied, "")
	}
	reader.refuses("SELECT * FROM secret", Denied, "access to topic 'SECRET'")
	reader.refuses("TERMINATE csas_secret_1", NotFound, "SHOW QUERIES")
	reader.refuses("DESCRIBE secrets", NotFound, "SHOW STREAMS")
	names, err := reader.Names(t.Context())
	check(t, err)
	streams := answer[RelationList](reader, "TERMINATE ALL; FLUSH; SHOW STREAMS EXTENDED").Relations
	equal(t, []any{len(streams), streams[0].Readers, names.Topics, names.Queries, n.engine.Totals().Persistent},
		"[1 [] [orders] [] map[RUNNING:1]]")

	// A reader may declare a stream, but that registers no schema and gives no right on the topic.
	reader.run("CREATE STREAM mine (n INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='AVRO'); ASSERT NOT EXISTS SCHEMA SUBJECT 'orders-value'")
	n.run("TERMINATE ALL; DROP STREAM orders")
	reader.refuses("DROP STREAM mine DELETE TOPIC", Denied, "")
	reader.run("DROP STREAM mine")

	n.await(func(done func(error)) {
		n.broker.Metadata.CreateTenant(nil, "other", metadata.TenantInfo{}, func(_ bool, err error) { done(err) })
	})
	(&client{n.engine.NewSession(reader.who, "other"), t}).refuses("SHOW STREAMS", Denied, "other")
	equal(t, answer[RelationList](&client{n.engine.NewSession(n.who, "other"), t}, "SHOW STREAMS").Relations, "[]")
}

func TestDeadLetterTopicNeedsRights(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders)
	n.createTopic("bad")
	n.user("ann", "^OUT$", "^OUT$", ".*").refuses("CREATE STREAM out WITH (DEAD_LETTER_TOPIC='bad') AS SELECT * FROM orders", Denied, "bad")
	n.run("ASSERT NOT EXISTS TOPIC OUT")
}

func TestOnlyOwnersChangeThings(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	ann, bob := n.user("ann", ".*", ".*", ".*"), n.user("bob", ".*", ".*", ".*")
	id := answer[Command](ann, declareOrders+"CREATE TYPE t AS INT; CREATE STREAM copy AS SELECT * FROM orders").QueryID
	changes := []string{
		"PAUSE " + id,
		"RESUME " + id,
		"CREATE OR REPLACE STREAM copy AS SELECT * FROM orders WHERE amount > 0",
		"DROP STREAM copy",
	}
	for _, text := range append([]string{"DROP TYPE t", "TERMINATE " + id}, changes...) {
		bob.refuses(text, Denied, "'ann'")
	}
	push := ann.query("SELECT * FROM orders EMIT CHANGES")
	bob.wantError("closing ann's query", bob.CloseQuery(t.Context(), push.ID), NotFound, "")
	equal(t, len(answer[QueryList](bob, "SHOW QUERIES").Queries), "1")
	check(t, ann.CloseQuery(t.Context(), push.ID))

	// A new user of the same name inherits nothing, and RESUME names no new owner.
	n.run("PAUSE " + id)
	n.await(func(done func(error)) { n.broker.Metadata.DeleteUser(nil, "ann", done) })
	ann.refuses("SHOW STREAMS", Denied, "")
	n.user("ann", ".*", ".*", ".*").refuses("DROP TYPE t", Denied, "administrator")
	n.refuses("RESUME "+id, Denied, "new owner")
	n.user("carl", nothing, nothing, ".*")
	n.refuses("ALTER QUERY "+id+" OWNER TO carl", Invalid, "cannot run")
	n.run("ALTER QUERY " + id + " OWNER TO bob; RESUME " + id + ";" + insertOrder("a", 1) + "FLUSH")
	bob.selects("SELECT amount FROM copy", "1")
	for _, text := range changes {
		bob.run(text)
	}
}

func TestWithdrawnRightEndsQueries(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	ann := n.user("ann", ".*", ".*", ".*")
	ann.run(declareOrders)
	in, err := ann.NewInserter(t.Context(), "orders")
	check(t, err)
	waiting, resting := ann.query("SELECT * FROM orders EMIT CHANGES"), ann.query("SELECT * FROM orders EMIT CHANGES")
	next := nextLater(waiting)
	denial := access.Rule{
		Principal: "ann",
		Type:      access.Topic,
		Matching:  access.Literal,
		Name:      "orders",
		Operation: access.OpAll,
		Deny:      true,
		Host:      access.Any,
	}
	n.await(func(done func(error)) { n.broker.Metadata.PutRules(nil, []access.Rule{denial}, done) })
	equal(t, next(), "false")
	n.run(insertOrder("a", 1))
	equal(t, drain(resting), "[]")
	_, err = in.Insert(t.Context(), [][]byte{[]byte("{}")})
	for _, err := range []error{waiting.Err(), resting.Err(), err} {
		ann.wantError("after a denial", err, Denied, "orders")
	}
}

// fakePeers stands for a cluster whose node 2 has a given engine. The nodes in silent do not answer.
type fakePeers struct {
	rpc.Alone
	handlers map[string]func([]byte) []byte
	silent   []record.NodeID
}

func peersWith(engine *Engine, silent ...record.NodeID) *fakePeers {
	p := &fakePeers{handlers: map[string]func([]byte) []byte{}, silent: silent}
	engine.servePeers(p)
	return p
}

// Handle keeps the first handler, which is that of node 2.
func (p *fakePeers) Handle(service string, handler func([]byte) []byte) {
	if p.handlers[service] == nil {
		p.handlers[service] = handler
	}
}

func (p *fakePeers) AskAll(_ context.Context, service string, request []byte) []rpc.Reply {
	replies := []rpc.Reply{{Node: 2, Body: p.handlers[service](request)}}
	for _, node := range p.silent {
		replies = append(replies, rpc.Reply{Node: node, Err: rpc.ErrTimeout})
	}
	return replies
}

func TestOnlyOwnersSeeQueriesAtOtherNodes(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	ann, bob := n.user("ann", ".*", ".*", ".*"), n.user("bob", ".*", ".*", ".*")
	ann.run(declareOrders)
	ann.query("SELECT * FROM orders EMIT CHANGES")
	n.await(func(done func(error)) {
		n.broker.Metadata.CreateTenant(nil, "other", metadata.TenantInfo{}, func(_ bool, err error) { done(err) })
	})
	o := n.engine.opts
	o.Peers = peersWith(n.engine)
	other := New(o)
	t.Cleanup(other.Close)
	count := func(c *client, tenant string) int {
		return len(answer[QueryList](&client{other.NewSession(c.who, tenant), t}, "SHOW QUERIES").Queries)
	}
	equal(t, []int{count(ann, ""), count(bob, ""), count(n.client, ""), count(n.client, "other")}, "[1 0 1 0]")
}

func TestShowQueriesWarnsOfNodesThatDoNotAnswer(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	equal(t, n.run("SHOW QUERIES").Warnings, "[]")
	showQueries := func(peers rpc.Carrier) []string {
		o := n.engine.opts
		o.Peers = peers
		other := &client{New(o).NewSession(n.who, ""), t}
		t.Cleanup(other.engine.Close)
		return other.run("SHOW QUERIES").Warnings
	}
	equal(t, showQueries(peersWith(n.engine)), "[]")
	n.warns(showQueries(peersWith(n.engine, 3)),
		"1 of the other nodes did not answer, so their clients' queries are missing: node 3 (timed out)")
}
