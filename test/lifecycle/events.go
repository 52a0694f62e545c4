//go:build linux

package lifecycle

import (
	"errors"
	"fmt"
	"slices"
)

// event is something that happens to the shop. It starts with all clients at work and a healthy
// cluster, and must leave all nodes and clients running. A checkpoint follows.
type event struct {
	name string
	run  func(*world)
	// needsSmallDisks means that the event needs the right to mount file systems.
	needsSmallDisks bool
	// undo, if not nil, always follows the event's checkpoint.
	undo *event
}

const upgradeEvent = "upgrade"

// events lists all events, the upgrade first.
var events = []event{
	{name: upgradeEvent, run: upgrade},
	{name: "restart", run: restart},
	{name: "kill", run: kill},
	{name: "more-partitions", run: morePartitions},
	{name: "paused-query", run: pausedQuery},
	{name: "new-schema", run: newSchema},
	{name: "migration", run: migration},
	{name: "join-and-retire", run: joinAndRetire},
	{name: "come-and-go", run: comeAndGo},
	{name: "slow-consumer", run: slowConsumer},
	{name: "delete-and-restore", run: deleteAndRestore},
	{name: "wrong-clock", run: wrongClock},
	{name: "long-stop", run: longStop},
	{name: "site-failover", run: siteFailover, undo: &event{name: "failback", run: failback}},
	{name: "full-disk", run: fullDisk, needsSmallDisks: true},
	{name: "restore", run: restore},
	{name: "postgres-failover", run: postgresFailover},
}

// upgrade takes both sites from the released binary to this build, node by node.
func upgrade(w *world) {
	w.awaitHealth()
	for _, n := range w.nodes {
		w.stopSafely(n)
		n.Machine.Binary = ""
		n.Restart()
		w.awaitProgress()
	}
	w.standby.stop()
	w.standby.Machine.Binary = ""
	w.standby.Restart()
	w.finishUpgrade()
}

func restart(w *world) {
	n := w.victim()
	w.stopSafely(n)
	n.Restart()
}

// kill ends a node with SIGKILL, and later the standby. A cluster must go on without the node.
func kill(w *world) {
	n := w.victim()
	n.kill()
	if w.single() {
		w.standby.awaitReport("mirrors")
	} else {
		w.other(n).awaitReport("cluster")
		w.awaitProgress()
	}
	n.Restart()
	w.awaitProgress()
	w.standby.kill()
	w.standby.Restart()
}

// morePartitions grows a topic that queries and the mirror are reading.
func morePartitions(w *world) {
	n := w.victim()
	before, err := n.partitions("payments")
	w.check(err)
	n.run("topic alter payments --partitions %d", len(before)+1)
	w.await(func() error {
		after, err := n.partitions("payments")
		if err == nil && (len(after) == len(before) || after[len(before)].End == 0) {
			err = errors.New("the new partition gets no payments")
		}
		return err
	})
}

// pausedQuery holds up the start of the chain for several windows of event time.
func pausedQuery(w *world) {
	var id string
	w.await(func() error {
		query, err := w.queryOf("payments_by_order")
		id = query.ID
		return err
	})
	w.execute("PAUSE " + id + ";")
	w.awaitWrites(45, "payments")
	w.execute("RESUME " + id + ";")
}

// newSchema adds a field to payments, which must reach a new column of the PostgreSQL sink.
func newSchema(w *world) {
	schema := w.registerPaymentSchema(true)
	w.execute(`
		CREATE OR REPLACE STREAM payments (id BIGINT, method STRING, cents BIGINT, paid BIGINT, coupon BIGINT)
		  WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='AVRO', TIMESTAMP='paid');
		CREATE OR REPLACE STREAM payments_by_order WITH (KAFKA_TOPIC='payments_by_order', PARTITIONS=2, RETENTION_MS=-1) AS
		  SELECT id AS k, AS_VALUE(id) AS id, method, cents, paid, coupon FROM payments PARTITION BY id;`)
	w.paymentSchema.Store(schema)
	w.awaitWrites(2*paymentsPerRequest, "payments")
}

// joinAndRetire adds a node until it has replicas, and removes it again. A single node gets a
// gateway, because a cluster cannot shrink to fewer than three nodes with data.
func joinAndRetire(w *world) {
	n := w.newNode(operator)
	w.join(n, "", fmt.Sprint("--cluster-gateway=", w.single()))
	id := w.member(n).ID
	w.await(func() error {
		if !w.single() && w.member(n).Keeps < 2 { // one is the metadata
			return errors.New("the added node gets no replica")
		}
		_, err := n.readTopic("stock")
		return err
	})
	w.awaitProgress()
	if w.single() {
		n.stop()
	}
	w.nodes[0].run("cluster retire %d --no-wait", id)
	w.await(func() error {
		members, err := w.nodes[0].members()
		if !n.Exited() || slices.ContainsFunc(members, func(m member) bool { return m.ID == id }) {
			return fmt.Errorf("the retired node has not left: %+v", members)
		}
		return err
	})
}
