package mirror

import (
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// regrowLogs adds entries to all Raft logs, and leaves the state as it is.
func (n node) regrowLogs() {
	r := n.redis()
	for i := range 200 { // the keys reach every shard
		doAll(n.t, r, fmt.Sprint("SET filler", i, " 1"), fmt.Sprint("DEL filler", i))
	}
	for range 10 {
		n.run("vhost create filler")
		n.run("vhost delete filler")
	}
}

// firstRollbackPreview returns the output of the first dry run that succeeds, which must already be complete.
func (n node) firstRollbackPreview() (preview string) {
	await(n.t, func() string {
		out, errs, code := n.CLI("", "mirror", "resume", name, "--accept-rollback", "--dry-run")
		preview = out
		return unless(code == 0, "%s", errs)
	})
	return preview
}

// A restored Polylog changes nothing at the standby until the operator accepts that, even if no topic was
// truncated, its logs have regained their lengths, and the standby has been restarted.
func TestRollback(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create log --partitions 1")
	source.run("queue create work")
	source.pipe("a\nb\n", "produce log")
	check(t, publish(t.Context(), source.channel(), "", "work", amqp.Publishing{Body: []byte("job")}))
	doAll(t, source.redis(), "SET key old", "XADD events 1-1 a b", "XADD events 1-2 a b", "XADD trimmed 1-1 a b")
	connect(t, source.Kafka()).commit("billing", "log", 1)
	restore := source.backup()
	doAll(t, source.redis(), "SET key new", "SET precious 1", "XGROUP CREATE events later 0", "XDEL events 1-2")
	_, err := source.channel().QueueDeclare("temporary", true, true, false, false, nil)
	check(t, err)
	connect(t, source.Kafka()).commit("billing", "log", 2)
	source.pipe("long enough\n", "user create newer")
	target.mirror(source.HTTP())
	for _, topic := range []string{"log", "work", "events", "trimmed", "temporary"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	source.Kill()
	source.Restart()
	target.awaitItems()
	target.refuses("has not gone back", "mirror resume --accept-rollback "+name)

	target.Kill()
	restore()
	source.Kill() // the term is the same as before
	source.Restart()
	source.run("topic trim log --before end")
	source.run("queue purge work")
	doAll(t, source.redis(), "XTRIM trimmed MAXLEN 0", "XADD events 2-1 c d")
	source.regrowLogs()
	target.Restart()
	to := target.redis()
	target.awaitPrinted("has gone back", "check mirrors")
	preview := target.firstRollbackPreview()
	target.awaitTopic("temporary", apitypes.TopicFollowing, "accepting the rollback deletes it")
	awaitReply(t, to, "XRANGE events 2 +", "[[2-1 [c d]]]")
	target.refuses("has gone back", "mirror promote "+name)
	target.refuses("has gone back", "mirror resume --accept-gaps "+name+" log")
	for _, want := range []string{
		`"temporary": is deleted`,
		`"log": loses records that the source has deleted or settled (offsets: 2)`,
		`"work": loses`,
		`"trimmed": loses`,
		`"events": still lacks records`,
		`"events": takes the source's Redis groups`,
		`"billing": goes back from offset 2 to 1`,
		"the user 'newer': is deleted",
		"replaces or deletes 2",
	} {
		if !strings.Contains(preview, want) {
			t.Errorf("the dry run prints no %q:\n%s", want, preview)
		}
	}
	awaitStrings(t, to, "key precious", "[new 1]")
	doAll(t, to, "XPENDING events later")
	awaitReply(t, to, "XLEN trimmed", "1")
	target.prints("newer", "user list")
	target.prints("a\nb\n", "consume log --exit")
	target.prints("0 to 1", "queue describe work")

	target.run("mirror resume --accept-rollback " + name)
	awaitStrings(t, to, "key precious", "[old <nil>]")
	awaitReply(t, to, "XLEN trimmed", "0")
	target.awaitTopic("events", apitypes.TopicFollowing, "lacks records")
	target.refuses("lacks records", "check mirrors")
	target.refuses("'events' lacks records", "mirror promote "+name)
	target.prints("warning: 'events' opens without records", "mirror failover --dry-run "+name)
	await(t, func() string {
		return unless(!strings.Contains(target.run("user list"), "newer") && len(target.status().Topics) == 4, "the newer user or queue stays")
	})
	awaitEqual(connect(t, source.Kafka()), connect(t, target.Kafka()), "log")
	doAll(t, source.redis(), "XDEL events 1-2")
	target.awaitPrinted("1 running", "check mirrors")
}

// A restored Kafka changes neither offsets, ACLs nor log starts, although the copiers are too slow to notice it.
func TestRollbackOfKafka(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create lost intact --partitions 1")
	from, to := connect(t, source.Kafka()), connect(t, target.Kafka())
	from.produce("lost", 1, 5)
	from.produce("intact", 1, 5)
	from.commit("billing", "lost", 5)
	from.commit("shipping", "intact", 1)
	restore := source.backup()
	from = connect(t, source.Kafka())
	from.produce("lost", 1, 5)
	from.commit("billing", "lost", 10)
	from.commit("shipping", "intact", 4)
	source.run("permission allow newer read --topic lost")
	target.mirror(source.Kafka(), "--acls", "--acl-users=.*")
	for _, topic := range []string{"lost", "intact"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.mirror(source.Kafka(), "--acls", "--acl-users=.*", "--replace", "--max-rate", "1") // one fetch uses up minutes
	target.awaitOffsets()
	target.awaitOffsets()

	restore()
	target.awaitTopic("lost", apitypes.TopicStopped, "truncated")
	target.awaitPrinted("has gone back", "check mirrors")
	source.run("topic trim intact --before 3")
	connect(t, source.Kafka()).produce("intact", 1, 1)
	await(t, func() string { return unless(target.status().LagRecords > 0, "no round has seen the trimmed topic") })
	preview := target.run("mirror resume --accept-rollback --dry-run " + name)
	for _, want := range []string{`"lost": stays stopped`, `"intact": loses records`, `"shipping": goes back from offset 4 to 1`, "newer"} {
		if !strings.Contains(preview, want) {
			t.Errorf("the dry run prints no %q:\n%s", want, preview)
		}
	}

	target.mirror(source.Kafka(), "--acls", "--acl-users=.*", "--replace")
	await(t, func() string {
		return unless(to.read(new(to.describe("intact")), 0).end == 6, "the new record is missing")
	})
	if l := to.read(new(to.describe("intact")), 0); l.start != 0 {
		t.Errorf("the copy was trimmed to %d", l.start)
	}
	target.run("mirror resume --accept-rollback " + name)
	target.awaitOffsets()
	awaitEqual(connect(t, source.Kafka()), to, "intact")
	if billing, shipping := to.committed("billing"), to.committed("shipping"); billing != "10 -1 note" || shipping != "1 -1 note" {
		t.Errorf("the offsets are %q in the stopped topic and %q in the other", billing, shipping)
	}
}
