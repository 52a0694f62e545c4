package tiers

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
)

const (
	orderSchema = `{"type":"record","name":"Order","fields":[{"name":"total","type":"int"}]}`
	// settled is the number of messages that are deleted from the SQS queue before the loss.
	settled = 25
)

func TestRestoreAfterTotalLoss(t *testing.T) {
	t.Parallel()
	testRestore(t, newFolder(t).url())
}

// testRestore destroys the folders of three nodes under load, and restores the cluster from the
// last cut that it has made by itself.
func testRestore(t *testing.T, url string, credentials ...string) {
	flags := slices.Concat(credentials, []string{
		"--tier-url", url, "--backup-interval", "1s", "--backup-key-file", tempFile(t, strings.Repeat("5a", 32)),
	})
	lost := startCluster(t, flags...)
	end := lost[0].createEverything()
	load := startLedger(lost[0])
	load.awaitCommits(20)
	safe := load.commits()
	lost[0].awaitCutAfter(time.Now())
	load.awaitCommits(len(load.commits()) + 2)
	for _, n := range lost {
		n.Kill()
	}
	load.stop()
	for _, n := range lost {
		check(t, os.RemoveAll(n.Data()))
	}

	restored := startCluster(t, append(flags, "--restore-from", url, "--restore-mode", "take-over")...)
	load.checkRestored(restored[0], safe)
	restored[1].checkEverything(end)
	restored[2].checkPause()

	restored[0].Kill() // the cluster is replicated again, and makes backups of its own
	harness.Eventually(t, func() error { return readKafka(restored[1], "events", 0, end) })
	restored[1].retry("backup now")
	restored[1].retry("backup verify")
}

// startCluster starts three nodes that find each other by seeds, and waits until any can be lost.
func startCluster(t *testing.T, flags ...string) []*node {
	t.Helper()
	seeds := []string{harness.Reserve(t), harness.Reserve(t), harness.Reserve(t)}
	flags = slices.Concat(flags, []string{
		"--cluster-seeds",
		strings.Join(seeds, ","),
		"--cluster-secret-file",
		tempFile(t, "a secret that nobody guesses"),
	})
	nodes := make([]*node, len(seeds))
	var starting sync.WaitGroup
	for i, seed := range seeds {
		starting.Go(func() { nodes[i] = start(t, slices.Concat(flags, []string{"--cluster-listen", seed})...) })
	}
	starting.Wait()
	if slices.Contains(nodes, nil) {
		t.FailNow()
	}
	type member struct{ Leads, Keeps int }
	type status struct {
		Health string
		Nodes  []member
	}
	harness.Eventually(t, func() error { // until leadership is balanced, requests may fail
		s := show[status](nodes[0], "cluster status")
		if s.Health != "ok" || len(s.Nodes) != 3 || slices.ContainsFunc(s.Nodes, func(m member) bool { return m.Leads < m.Keeps/3 }) {
			return fmt.Errorf("the cluster's status is %+v", s)
		}
		return nil
	})
	return nodes
}

// awaitCutAfter waits for a cut that holds everything acknowledged before the given time. That is
// the second cut after that time, because the first may have been under way.
func (n *node) awaitCutAfter(at time.Time) {
	n.t.Helper()
	harness.Eventually(n.t, func() error {
		cuts := slices.DeleteFunc(show[[]apitypes.Cut](n, "backup list"), func(c apitypes.Cut) bool { return !c.Time.After(at) })
		return equal("having two later cuts", len(cuts) >= 2, true)
	})
}

// createEverything creates one of each kind of object that a restore must bring back. It returns
// the number of records in "events" and in "sqs-queue".
func (n *node) createEverything() (end int) {
	t := n.t
	n.cliWith("secret\n", "user create ann --tag monitoring")
	n.cliWith(accessKeySecret+"\n", "access-key create guest --secret --id "+accessKeyID)
	n.cli("schema register orders-value " + tempFile(t, orderSchema) + " --type avro")
	n.declare("events", "sqs-queue", "held-queue", "from-queue", "to-queue")
	end = n.fill(1, "events", "sqs-queue")
	check(t, readSQS(n, "sqs-queue", 0, settled))

	n.write("held-queue", 1)
	ch := n.channel()
	harness.Eventually(t, func() error {
		_, ok, err := ch.Get("held-queue", false) // it is never acknowledged
		return errors.Join(err, equal("getting a message", ok, true))
	})
	_, err := ch.QueueDeclare("exclusive", false, false, true, false, nil)
	check(t, err)

	n.cli("shovel set mover src-uri=amqp:// src-queue=from-queue dest-uri=amqp:// dest-queue=to-queue")
	_, err = n.SQL().Execute(`CREATE STREAM payments (id STRING KEY, n INT) WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE TABLE totals WITH (KAFKA_TOPIC='totals', PARTITIONS=1) AS SELECT id, SUM(n) AS n FROM payments GROUP BY id;`)
	check(t, err)
	n.pay(40)
	n.awaitTotal(40)
	return end
}

func (n *node) pay(amount int) {
	n.t.Helper()
	r := &kgo.Record{Topic: "payments", Key: []byte("ann"), Value: fmt.Appendf(nil, `{"n":%d}`, amount)}
	check(n.t, n.kafka.ProduceSync(bounded(n.t), r).FirstErr())
}

// awaitTotal waits until the persistent query has delivered all its results, and checks the sum.
func (n *node) awaitTotal(want int) {
	n.t.Helper()
	harness.Eventually(n.t, func() error {
		if _, err := n.SQL().Execute("FLUSH;"); err != nil {
			return err
		}
		rows, err := n.SQL().Rows("SELECT n FROM totals WHERE id = 'ann';")
		return errors.Join(err, equal("the total", fmt.Sprint(rows), fmt.Sprintf("[[%d]]", want)))
	})
}

// checkEverything looks for the objects of createEverything.
func (n *node) checkEverything(end int) {
	t := n.t
	for password, want := range map[string]int{"secret": http.StatusOK, "wrong": http.StatusUnauthorized} {
		response, err := http.Get("http://ann:" + password + "@" + n.Address("http") + "/api/whoami")
		check(t, err)
		check(t, errors.Join(response.Body.Close(), equal("the status of a login", response.StatusCode, want)))
	}
	check(t, contains(n.cli("schema get orders-value"), `"total"`))
	check(t, readKafka(n, "events", 0, end))
	check(t, readSQS(n, "sqs-queue", settled, end))
	check(t, readAMQP(n, "held-queue", 0, 1))
	harness.Eventually(t, func() error {
		_, err := n.channel().QueueDeclarePassive("exclusive", false, false, true, false, nil)
		refusal, _ := errors.AsType[*amqp.Error](err)
		return equal("the exclusive queue's absence", refusal != nil && refusal.Code == amqp.NotFound, true)
	})
}

// checkPause gives the query and the shovel work, which they must do only after the resume.
func (n *node) checkPause() {
	t := n.t
	results := n.offset("totals", endOffset)
	n.pay(2)
	n.write("from-queue", 1)
	n.retry("backup now") // it gives them time to break the pause
	check(t, equal("the pause", show[apitypes.Backup](n, "backup status").Paused, true))
	check(t, equal("the number of the query's results", n.offset("totals", endOffset), results))
	check(t, equal("the number of shovelled messages", n.offset("to-queue", endOffset), 0))

	n.cli("backup resume")
	n.awaitTotal(42)
	check(t, readAMQP(n, "to-queue", 0, 1))
}
