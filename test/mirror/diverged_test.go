package mirror

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// After a failover the check fails until all late writes are saved, also in topics that the mirror never saw.
// Only the readers of the original can read them.
func TestLateWritesAfterFailover(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create secret public --partitions 1")
	for user, read := range map[string]string{"denied": ".*", "wider": "diverged$", "allowed": ".*"} {
		source.pipe("long enough\n", "user create "+user)
		source.run("permission set " + user + " --configure .* --write .* --read " + read)
	}
	source.run("permission deny denied read --topic secret")
	target.mirror(source.HTTP())
	for _, topic := range []string{"secret", "public"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.run("mirror failover " + name)
	source.pipe("first\n", "produce secret")
	source.pipe("first\n", "produce public")
	source.pipe("unseen\n", "produce late")
	target.awaitPrinted(`"secret" is failed-over`, "check mirrors")
	target.awaitPrinted(`"late" is not copied`, "check mirrors")
	target.prints("3 topics", "mirror diverged "+name)
	target.prints("unseen\n", "consume late.diverged --exit")
	target.awaitPrinted("1 finished", "check mirrors")

	source.pipe("second\n", "produce secret")
	target.awaitPrinted("not copied", "check mirrors")
	target.prints("into secret.2.diverged", "mirror diverged --dry-run "+name)
	target.prints("1 topic", "mirror diverged "+name)
	for topic, want := range map[string]string{"secret.diverged": "first\n", "secret.2.diverged": "second\n"} {
		if got := target.run("consume --exit "+topic, "--user", "allowed:long enough"); got != want {
			t.Errorf("%s has %q", topic, got)
		}
		for _, user := range []string{"denied", "wider"} {
			target.refuses("AUTHORIZATION", "consume --exit "+topic, "--user", user+":long enough")
		}
	}
	target.prints("first\n", "consume --exit public.diverged", "--user", "denied:long enough")
	target.prints("no records beyond", "mirror diverged "+name)
}

// The status and a promotion name the topic whose transaction they wait for.
func TestOpenTransactionIsNamed(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create other tx --partitions 1")
	txn := connect(t, source.Kafka(), kgo.TransactionalID("slow"))
	check(t, txn.BeginTransaction())
	txn.produce("tx", 1, 1)
	target.mirror(source.HTTP())
	target.awaitTopic("tx", apitypes.TopicFollowing, "open transaction")
	await(t, func() string {
		items := target.status().Items
		return unless(items == nil || items.HeldBy == "", "the items wait for a topic that is following: %v", items)
	})
	target.run("mirror promote --wait=false " + name)
	target.awaitTopic("other", apitypes.TopicPromoting, `open transaction in "tx"`)
}
