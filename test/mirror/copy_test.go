package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (n node) mirror(address string, flags ...string) {
	n.t.Helper()
	n.run("mirror create "+name+" --interval 200ms --from "+address, flags...)
}

// paceOfLoad is how long the load's producers linger, which limits their speed.
const paceOfLoad = 10 * time.Millisecond

// dialUntilUp waits for a server that is restarting. The client gives up a transaction after a few
// refused connections, whatever its retry settings say.
func dialUntilUp(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			return conn, nil
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(paceOfLoad):
		}
	}
}

// load writes to the topics "plain" and "transactions" until stop is called. It aborts every third
// transaction.
func load(t *testing.T, address string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	plain := connect(t, address, kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerLinger(paceOfLoad))
	var wg sync.WaitGroup
	repeat := func(write func(round int) error) {
		wg.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				if err := write(round); err != nil && t.Context().Err() == nil {
					t.Errorf("the load: %v", err)
					return
				}
			}
		})
	}
	send := func(c client, all []*kgo.Record) error {
		sent := kgo.AbortingFirstErrPromise(c.Client)
		for _, r := range all {
			c.Produce(t.Context(), r, sent.Promise())
		}
		return sent.Err()
	}
	repeat(func(int) error { return send(plain, records("plain", 5, 100)) })
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dialUntilUp(ctx, network, address)
	}
	txn := connect(t, address, kgo.TransactionalID("load"), kgo.Dialer(dial),
		kgo.ProducerLinger(paceOfLoad), kgo.RequestRetries(1000), kgo.RetryTimeout(2*time.Minute))
	repeat(func(round int) error {
		return errors.Join(txn.BeginTransaction(), send(txn, records("transactions", 3, 9)), txn.EndTransaction(t.Context(), round%3 != 0))
	})
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return stop
}

// Kill -9 on either side and cuts of the link change nothing in the copy.
func TestCopySurvivesFaults(t *testing.T) {
	t.Parallel()
	source, link := startLinked(t)
	target := start(t)
	from, to := connect(t, source.Kafka()), connect(t, target.Kafka())
	source.run("topic create plain --partitions 5 -c max.message.bytes=2000000")
	source.run("topic create transactions --partitions 3")
	source.run("topic create trimmed --partitions 1")
	source.run("topic create compacted --partitions 1 -c cleanup.policy=compact -c segment.ms=50 -c min.cleanable.dirty.ratio=0.01")
	from.produce("trimmed", 1, 100)
	source.run("topic trim trimmed --before 37") // inside a batch
	from.awaitCompacted("compacted")
	source.run("topic alter compacted -c min.compaction.lag.ms=3600000")
	stop := load(t, source.Kafka())
	target.mirror(link.address)

	advance := func() {
		var end int64
		await(t, func() string {
			now := to.describe("transactions")
			if len(now.Partitions) == 0 {
				return "the copy does not exist"
			}
			l := to.read(&now, 0)
			end = cmp.Or(end, l.end)
			return unless(l.end > end+20, "the copy stays at offset %d: %+v", l.end, target.status())
		})
	}
	for _, fault := range []func(){
		func() { target.Kill(); target.Restart() },
		func() { source.Kill(); source.Restart() },
		func() { link.set(false) },
		func() {
			link.set(true)
			await(t, func() string { // the first problem may be that of the round which the cut has interrupted
				problems := strings.Join(target.status().Problems, "; ")
				return unless(strings.Contains(problems, "closed the connection"), "the status does not show the cut: %s", problems)
			})
			await(t, func() string { // a round that began before the cut may have cleared that problem
				report, _, code := target.CLI("", "check", "mirrors")
				return unless(code != 0 && strings.Contains(report, name+": "), "health does not show the cut: %s", report)
			})
			target.Kill()
			link.set(false)
			target.Restart()
		},
	} {
		advance()
		fault()
	}
	advance()
	stop()

	source.run("topic alter plain --partitions 7 -c retention.ms=99000000")
	connect(t, source.Kafka()).produce("plain", 7, 70)
	source.run("topic trim trimmed --before 80")
	from.produce("compacted", 1, 5)
	for _, topic := range []string{"plain", "transactions", "trimmed", "compacted"} {
		awaitEqual(from, to, topic)
	}
	committed := "consume transactions --partition 1 --exit --read-committed"
	if want, got := source.run(committed), target.run(committed); want == "" || got != want {
		t.Errorf("the committed records differ: %d and %d bytes", len(want), len(got))
	}
	await(t, func() string {
		out := target.run("topic describe plain")
		return unless(strings.Contains(out, "99000000") && strings.Contains(out, "2000000"), "settings are missing:\n%s", out)
	})
	await(t, func() string {
		m := target.status()
		return unless(m.Problem() == "" && m.LagRecords == 0, "the mirror has not recovered: %+v", m)
	})
}

// refusesGroupDeletions checks that a standby deletes only its own groups, and returns the refused commands.
func refusesGroupDeletions(t *testing.T, target node, to client) (deletions []string) {
	t.Helper()
	deletions = []string{"group delete worker --topic in", "group delete moved"}
	for _, command := range deletions {
		target.refuses("read-only mirror", command)
	}
	if _, text := target.call("DELETE", "/v1/groups/worker", ""); !strings.Contains(text, "polylog mirror failover "+name) {
		t.Errorf("deleting a copied group: %s", text)
	}
	to.commit("own", "in", 1)
	target.run("group delete own")
	return deletions
}

// Offsets wait for the output that precedes them, and a failover aborts what is open.
func TestPositionsAndFailover(t *testing.T) {
	t.Parallel()
	source, link := startLinked(t)
	target := start(t)
	from, to := connect(t, source.Kafka()), connect(t, target.Kafka())
	source.run("topic create in out --partitions 1")
	from.produce("in", 1, 30)
	from.commit("worker", "in", 10)
	from.commit("moved", "in", 3)
	target.mirror(link.address)
	target.awaitTopic("in", apitypes.TopicFollowing, "")
	target.awaitTopic("out", apitypes.TopicFollowing, "")
	target.awaitOffsets()
	if got := to.committed("worker"); got != "10 -1 note" {
		t.Errorf("the copied offset is %q", got)
	}
	if err := to.ProduceSync(t.Context(), records("in", 1, 1)...).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a write to the copy: %v", err)
	}
	to.commit("moved", "in", 7)
	from.commit("moved", "in", 4)
	target.awaitOffsets()
	if got, m := to.committed("moved"), target.status(); !strings.HasPrefix(got, "7 ") || fmt.Sprint(m.Moved) != "[moved]" {
		t.Errorf("the group that has moved has the offset %q: %+v", got, m)
	}
	deletions := refusesGroupDeletions(t, target, to)

	txn := connect(t, source.Kafka(), kgo.TransactionalID("worker"))
	check(t, txn.BeginTransaction())
	txn.produce("out", 1, 10)
	from.commit("worker", "in", 20)
	for _, later := range []string{"later", "last"} { // each takes at least one whole round
		source.run("topic create " + later)
		target.awaitTopic(later, apitypes.TopicFollowing, "")
	}
	awaitEqual(from, to, "out")
	target.awaitTopic("out", apitypes.TopicFollowing, "open transaction")
	await(t, func() string { // a new topic clears the remark for a round
		out, _, code := target.CLI("", "check", "mirrors", "--max-lag", "1ms")
		return unless(code != 0 && strings.Contains(out, "holds back all offsets"), "the check says: %s", out)
	})
	link.set(true)
	target.run("mirror pause " + name)
	target.run("mirror failover --dry-run " + name)
	target.awaitTopic("out", apitypes.MirrorPaused, "")
	target.run("mirror failover " + name)
	connect(t, target.Kafka()).produce("out", 1, 1)
	got, out := to.committed("worker"), target.run("consume out --exit --read-committed")
	if got != "10 -1 note" || strings.Count(out, "\n") != 1 {
		t.Errorf("after the failover the offset is %q, and the output:\n%s", got, out)
	}
	for _, command := range deletions {
		target.run(command)
	}

	check(t, txn.EndTransaction(t.Context(), kgo.TryCommit))
	from.produce("out", 1, 5)
	target.run("mirror resume " + name)
	target.refuses("closed the connection", "mirror diverged "+name)
	link.set(false)
	target.run("mirror diverged " + name)
	written := source.run("consume out --exit --read-committed")
	if got := target.run("consume out.diverged --exit --read-committed"); strings.Count(got, "\n") != 15 || got != written {
		t.Errorf("the diverged records are:\n%s", got)
	}
	if m := target.status(); m.State != apitypes.MirrorFinished || len(m.Topics) != 5 {
		t.Errorf("at the end: %+v", m)
	}
}

func TestPromote(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	from, to := connect(t, source.Kafka()), connect(t, target.Kafka())
	source.run("topic create orders --partitions 1")
	txn := connect(t, source.Kafka(), kgo.TransactionalID("slow"))
	target.mirror(source.Kafka())
	target.awaitTopic("orders", apitypes.TopicFollowing, "")
	check(t, txn.BeginTransaction())
	txn.produce("orders", 1, 10)
	target.refuses("not open", "mirror delete "+name)
	target.refuses("no topic 'order'", "mirror promote "+name+" order")
	target.run("mirror promote --wait=false " + name)
	target.run("mirror promote --cancel " + name)
	target.awaitTopic("orders", apitypes.TopicFollowing, "")
	target.run("mirror promote --wait=false " + name)
	target.Kill()
	target.Restart()

	moved := make(chan kgo.ProduceResult)
	go func() { moved <- to.ProduceSync(t.Context(), records("orders", 1, 1)...)[0] }()
	target.awaitTopic("orders", apitypes.TopicPromoting, "open transaction")
	out := target.refuses("still waiting for 1 topic; orders", "mirror promote --timeout 3s "+name)
	if !strings.HasPrefix(out, "waiting for 1 topic; orders: ") {
		t.Errorf("without a terminal, the promotion shows:\n%s", out)
	}
	check(t, txn.EndTransaction(t.Context(), kgo.TryCommit))
	from.commit("billing", "orders", 11)
	target.run("mirror promote " + name)
	if r := <-moved; r.Err != nil || r.Record.Offset != 11 || to.committed("billing") != "11 -1 note" {
		t.Errorf("the producer that has moved got offset %d and %v; the group has %q", r.Record.Offset, r.Err, to.committed("billing"))
	}

	target.prints("no topic was left to promote", "mirror promote "+name)
	target.run("check mirrors")
	from.produce("orders", 1, 3)
	target.awaitTopic("orders", apitypes.TopicPromoted, "diverged")
	target.refuses("not copied", "check mirrors")
	target.shows("GET", "/metrics/per-object", "", `polylog_mirror_late_records{mirror="old",topic="orders",vhost="/"} 3`)
	target.run("mirror diverged " + name)
	if out := target.run("consume orders.diverged --exit"); strings.Count(out, "\n") != 3 {
		t.Errorf("the late records are:\n%s", out)
	}
	await(t, func() string { return new(target.status()).Problem() })
	target.run("check mirrors")
	target.run("mirror delete " + name)
	to.produce("orders", 1, 1)
}

// A source that has lost or replaced records stops the topic, and the copy keeps what it has.
func TestTopicsStop(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	topics := []string{"deleted", "recreated", "truncated", "regrown", "gap"}
	source.run("topic create --partitions 1", topics...)
	connect(t, source.Kafka()).produce("gap", 1, 10)
	source.Stop()
	older := t.TempDir()
	check(t, os.CopyFS(older, os.DirFS(source.Data())))
	source.Restart()
	from, to := connect(t, source.Kafka()), connect(t, target.Kafka())
	for _, topic := range topics[:4] {
		from.produce(topic, 1, 10)
	}
	target.mirror(source.Kafka(), "--retention", "forever")
	for _, topic := range topics {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.run("mirror pause " + name)

	// As after an unclean election, the source's log ends earlier and continues in a later epoch.
	source.Kill()
	check(t, errors.Join(os.RemoveAll(source.Data()), os.CopyFS(source.Data(), os.DirFS(older))))
	source.Restart()
	source.Kill()
	source.Restart()
	source.run("topic delete deleted recreated")
	source.run("topic create recreated --partitions 1")
	from = connect(t, source.Kafka())
	for _, topic := range []string{"recreated", "regrown", "regrown", "gap", "gap"} {
		from.produce(topic, 1, 10)
	}
	source.run("topic trim gap --before 20")
	target.run("mirror resume " + name)
	for i, reason := range []string{"no longer has", "created again", "truncated", "truncated", "offsets 10 to 19"} {
		target.awaitTopic(topics[i], apitypes.TopicStopped, reason)
		if l := to.read(new(to.describe(topics[i])), 0); l.records != 10 || l.end != 10 {
			t.Errorf("%s has %d records, and ends at %d", topics[i], l.records, l.end)
		}
	}
	target.refuses("has stopped", "mirror promote "+name)
	target.shows("GET", "/mirror?name="+name, "", "created again")
	target.shows("GET", "/metrics/per-object", "",
		`polylog_mirror_stopped{mirror="old",topic="gap",vhost="/"} 1`, "polylog_mirror_lag_seconds{")

	target.refuses("it is a read-only mirror", "topic trim gap --before 5")
	target.awaitPrinted("has gone back", "check mirrors")
	target.run("mirror resume --accept-rollback " + name)
	target.run("mirror resume --accept-gaps " + name + " gap")
	target.awaitTopic("gap", apitypes.TopicFollowing, "")
	if out := target.run("consume gap --exit"); strings.Count(out, "\n") != 20 {
		t.Errorf("after the gap the copy has:\n%s", out)
	}
	target.run("topic delete recreated")
	awaitEqual(from, to, "recreated")
	target.run("mirror delete --delete-topics " + name)
	if left := to.describe("gap"); len(left.Partitions) > 0 {
		t.Error("the topics were not deleted with the mirror")
	}
}
