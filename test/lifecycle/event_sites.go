//go:build linux

package lifecycle

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// failbackOperator is the first user of the emptied site. A mirror would not copy a user that exists there.
const failbackOperator = "failback-operator"

// siteFailover loses the first site, and moves the shop to the standby. The first site then returns, gives up the
// record that was not copied, is emptied, and becomes the standby. Both events follow docs/operate/standby.md.
func siteFailover(w *world) {
	first, second := w.nodes, w.standby
	// A snapshot would repeat all orders, which the judge counts.
	first[0].run("connector alter orders snapshot.mode=no_data")
	w.settle()
	second.kill() // so that it cannot copy the next record
	first[0].run("produce stock")
	for _, n := range first {
		n.kill()
	}
	second.Restart()
	if out := second.run("mirror failover main"); !strings.Contains(out, "start-jobs") {
		w.Fatalf("the failover does not mention the jobs: %s", out)
	}
	second.awaitReport("mirrors")
	w.nodes, w.standby, w.formerSite = []*node{second}, first[0], first
	w.accounts.Move()
	w.startJobs()

	for _, n := range first {
		n.Machine.Env = append(n.Machine.Env, "POLYLOG_JOBS_PAUSED=true")
		n.Restart()
	}
	second.run("mirror diverged main")
	if saved := second.run("consume stock.diverged --exit"); !strings.Contains(saved, password) { // the input of every command
		w.Fatalf("stock.diverged has %q instead of the record that was not copied", saved)
	}
	second.run("mirror delete main")
	second.run("topic delete stock.diverged")

	for _, n := range first {
		n.kill()
		n.administrator = failbackOperator
	}
	w.bucket.generation++
	w.nodes = first
	w.startCluster("")
	w.nodes = []*node{second}
	w.standby.mirror(second)
	w.startClients()
}

// failback moves the shop back to the first site without a loss, and makes the second the standby again.
func failback(w *world) {
	first, second := w.formerSite, w.nodes[0]
	w.settle()
	first[0].run("mirror promote main")
	second.stop()
	w.nodes, w.standby, w.formerSite = first, second, nil
	for _, n := range first {
		n.administrator = operator
	}
	w.accounts.Move()
	w.startJobs()
	n := first[0]
	n.run("mirror delete main")
	n.run("user delete %s", failbackOperator)
	n.run("user delete %s", standbyOperator)
	n.run("connector alter orders snapshot.mode=initial")
	n.limitLocalRetention()
	w.startStandby("")
	w.startClients()
}

// settle stops the clients at a point from which the shop can go on at the standby exactly. The state of a stream's
// query is not copied, so no order may wait for its payment.
func (w *world) settle() {
	w.producers.stop()
	w.startProducers("payments")
	w.await(func() error {
		placed, _ := w.ledger.Count("orders")
		if paid, _ := w.ledger.Count("payments"); paid < placed {
			return fmt.Errorf("%d of %d orders are paid", paid, placed)
		}
		return nil
	})
	w.courier.tour = "" // retained messages are not copied
	w.checkpoint()
	w.await(func() error { return errors.Join(w.standby.caughtUp(), w.standby.hasJobsOf(w.nodes[0])) })
}

// caughtUp returns an error unless a standby has all results, and the sinks' offsets.
func (n *node) caughtUp() error {
	for _, topic := range reportTables {
		if err := n.hasRecordsOf(topic); err != nil {
			return err
		}
	}
	return errors.Join(n.hasOffsetsOf("lake"), n.hasOffsetsOf("rows"), n.hasOffsetsOf("totals"))
}

// hasRecordsOf returns an error unless a standby has copied a topic to its end.
func (n *node) hasRecordsOf(topic string) error {
	here, err := n.partitions(topic)
	there, failure := n.w.nodes[0].partitions(topic)
	if !slices.EqualFunc(here, there, func(a, b partition) bool { return a.End == b.End }) || err != nil || failure != nil {
		return errors.Join(err, failure, fmt.Errorf("the copy of %s has %v instead of %v", topic, here, there))
	}
	return nil
}

// hasOffsetsOf returns an error unless a standby's copy of a sink's offsets is at the ends of the copied topics.
func (n *node) hasOffsetsOf(sink string) error {
	var group apitypes.Group
	if err := n.get("/v1/groups/connect-"+sink, &group); err != nil {
		return err
	}
	if group.Lag > 0 || len(group.Partitions) == 0 {
		return fmt.Errorf("the copied offsets of the sink %s are old: %+v", sink, group)
	}
	return nil
}

// hasJobsOf returns an error unless a standby has the present definitions of a source's queries and connectors.
func (n *node) hasJobsOf(source *node) error {
	var here, there struct {
		Jobs []struct {
			Name        string
			SQL, Config any
		}
	}
	if err := errors.Join(n.get("/v1/mirror/definitions", &here), source.get("/v1/mirror/definitions", &there)); err != nil {
		return err
	}
	differences := map[string]any{}
	for _, j := range here.Jobs {
		differences[j.Name] = j
	}
	for _, j := range there.Jobs {
		if !reflect.DeepEqual(differences[j.Name], j) {
			return fmt.Errorf("%s lacks the present definition of %s", n, j.Name)
		}
		delete(differences, j.Name)
	}
	if len(differences) > 0 {
		return fmt.Errorf("%s has %d jobs that its source has deleted", n, len(differences))
	}
	return nil
}

// startJobs starts the queries and connectors at the site that has taken over. The other site has stopped, perhaps
// before it has confirmed the last orders to PostgreSQL, so the slot is moved past them.
func (w *world) startJobs() {
	w.await(func() error {
		_, err := w.database.Query(w.Context(), "shop", "SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM pg_replication_slots WHERE database = 'shop'")
		return err
	})
	w.nodes[0].run("group delete connect-rows") // the sink must continue from its position in PostgreSQL
	w.nodes[0].run("mirror start-jobs main --streams latest")
	w.nodes[0].acknowledgeGap("orders")
}

var gapCode = regexp.MustCompile(`losses\.acknowledged=\d+`)

// acknowledgeGap waits until a source warns of a gap, and ends the warning. The judge finds out whether there is one.
func (n *node) acknowledgeGap(source string) {
	var setting []byte
	n.w.await(func() error {
		var status []byte
		err := n.get("/v1/connect/connectors/"+source+"/status", &status)
		setting = gapCode.Find(status)
		if err == nil && setting == nil {
			err = fmt.Errorf("the source %s warns of no gap: %s", source, status)
		}
		return err
	})
	n.run("connector alter %s %s", source, setting)
}
