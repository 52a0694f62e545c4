package mirror

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// awaitPrinted waits until a command prints a text, whatever its exit code.
func (n node) awaitPrinted(want, command string) {
	n.t.Helper()
	await(n.t, func() string {
		out, errs, _ := n.CLI("", strings.Fields(command)...)
		return unless(strings.Contains(out+errs, want), "polylog %s prints no %q:\n%s%s", command, want, out, errs)
	})
}

func isMirrorRefusal(t *testing.T, what string, answer any) {
	t.Helper()
	if text := fmt.Sprint(answer); !strings.Contains(text, "read-only mirror") {
		t.Errorf("%s at the standby: %s", what, text)
	}
}

// AMQP clients that reach the standby during an outage delete no copy, directly or through auto-delete.
func TestClientsDeleteNoCopy(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	from := source.channel()
	_, err := from.QueueDeclare("auto", true, true, false, false, nil)
	check(t, errors.Join(err, from.ExchangeDeclare("events", "fanout", true, true, false, false, nil),
		from.QueueBind("auto", "", "events", false, nil)))
	check(t, publish(t.Context(), from, "events", "", amqp.Publishing{Body: []byte("kept")}))
	target.mirror(source.HTTP())
	target.awaitTopic("auto", apitypes.TopicFollowing, "")
	await(t, func() string {
		_, bindings := target.call("GET", "/v1/bindings", "")
		return unless(strings.Contains(bindings, "events"), "the bindings are %s", bindings)
	})
	source.Kill()

	ch := target.channel()
	check(t, ch.QueueBind("auto", "", "events", false, nil))
	for _, leave := range []func() error{func() error { return ch.Cancel("c", false) }, ch.Close} {
		_, err := ch.Consume("auto", "c", false, false, false, false, nil)
		check(t, errors.Join(err, leave()))
	}
	_, err = target.channel().QueueDelete("auto", false, false, false)
	isMirrorRefusal(t, "queue.delete", err)
	isMirrorRefusal(t, "queue.unbind", target.channel().QueueUnbind("auto", "", "events", nil))
	isMirrorRefusal(t, "exchange.delete", target.channel().ExchangeDelete("events", false, false))
	ch = target.channel()
	own, err := ch.QueueDeclare("", false, false, true, false, nil)
	check(t, err)
	isMirrorRefusal(t, "binding an exclusive queue", ch.QueueBind(own.Name, "", "events", false, nil))

	target.run("mirror failover " + name)
	ch = target.channel()
	if got := drain(t, ch, "auto"); len(got) != 1 {
		t.Errorf("the queue delivers %v", got)
	}
	check(t, ch.ExchangeDeclarePassive("events", "fanout", true, true, false, false, nil))
	check(t, ch.QueueUnbind("auto", "", "events", nil))
}

// The copy of a queue with x-expires gets its whole time after the failover.
func TestExpiryStartsAtTheSwitch(t *testing.T) {
	t.Parallel()
	const expires = 2 * time.Second
	source, target := start(t), start(t)
	from := source.channel()
	_, err := from.QueueDeclare("idle", true, false, false, false, amqp.Table{"x-expires": int32(expires.Milliseconds())})
	check(t, err)
	_, err = from.Consume("idle", "", false, false, false, false, nil)
	check(t, err)
	target.mirror(source.HTTP())
	target.awaitTopic("idle", apitypes.TopicFollowing, "")
	target.awaitOffsets()
	before := time.Now()
	target.run("mirror failover " + name)
	await(t, func() string { return unless(len(target.status().Topics) == 0, "the queue does not expire") })
	if lived := time.Since(before); lived < expires-50*time.Millisecond { // a slow host only makes it longer
		t.Errorf("the queue has expired %v after the failover", lived)
	}
}

// AWS clients change no copy, and a Kinesis stream can merge its shards after the failover.
func TestAWSCopies(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	const stream, shard = `{"StreamName": "ks"`, `"shardId-00000000000`
	source.signed("sqs", "CreateQueue", `{"QueueName": "jobs"}`)
	source.signed("dynamodb", "CreateTable", `{"TableName": "leases", "BillingMode": "PAY_PER_REQUEST",
		"KeySchema": [{"AttributeName": "k", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "k", "AttributeType": "S"}]}`)
	for _, created := range []string{"ks", "mixed"} {
		source.signed("kinesis", "CreateStream", `{"StreamName": "`+created+`", "ShardCount": 1}`)
		source.signed("kinesis", "SplitShard", `{"StreamName": "`+created+`", "ShardToSplit": `+shard+
			`0", "NewStartingHashKey": "170141183460469231731687303715884105728"}`)
		for _, key := range "abcdef" {
			field(t, "SequenceNumber", source.signed("kinesis", "PutRecord",
				`{"StreamName": "`+created+`", "PartitionKey": "`+string(key)+`", "Data": "AAAA"}`))
		}
	}
	connect(t, source.Kafka()).produce("mixed", 2, 2)
	target.mirror(source.HTTP())
	for _, topic := range []string{"jobs", "ks", "mixed"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.awaitItems()
	queue := `{"QueueUrl": "` + field(t, "QueueUrl", target.signed("sqs", "GetQueueUrl", `{"QueueName": "jobs"}`)) + `"`
	for _, c := range [][3]string{
		{"sqs", "DeleteQueue", queue + "}"},
		{"sqs", "SetQueueAttributes", queue + `, "Attributes": {"VisibilityTimeout": "7"}}`},
		{"kinesis", "IncreaseStreamRetentionPeriod", stream + `, "RetentionPeriodHours": 48}`},
		{"kinesis", "DeleteStream", stream + "}"},
		{"kinesis", "AddTagsToStream", stream + `, "Tags": {"a": "b"}}`},
		{"dynamodb", "PutItem", `{"TableName": "leases", "Item": {"k": {"S": "new"}}}`},
	} {
		isMirrorRefusal(t, c[1], target.signed(c[0], c[1], c[2]))
	}
	target.run("mirror failover " + name)
	for merged, refused := range map[string]bool{"ks": false, "mixed": true} {
		out := target.signed("kinesis", "MergeShards",
			`{"StreamName": "`+merged+`", "ShardToMerge": `+shard+`1", "AdjacentShardToMerge": `+shard+`2"}`)
		if strings.Contains(out, "Exception") != refused || strings.Contains(out, "another protocol") != refused {
			t.Errorf("merging the shards of %s: %s", merged, out)
		}
	}
}

// A user of the standby gets nothing from the source's user of the same name.
func TestOwnUsersGetNothing(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	target.pipe("the standby's\n", "user create ops --tag administrator")
	tokens := map[string]string{}
	for _, user := range []string{"ops", "app"} {
		source.pipe("the source's\n", "user create "+user+" --tag administrator")
		source.run("permission set " + user + " --configure .* --write .* --read .*")
		source.run("permission allow " + user + " read --topic orders")
		source.run("access-key create " + user + " --id " + user + "-key")
		source.run("quota set --name user=" + user + " producer_byte_rate=111111")
		tokens[user] = strings.TrimSpace(source.run("token create " + user))
	}
	target.mirror(source.HTTP())
	target.awaitPrinted(`the user "ops" exists here`, "check mirrors")
	for _, list := range []string{"permission list", "permission rules", "access-key list", "token list", "quota list"} {
		if out := target.run(list); strings.Contains(out, "ops") || !strings.Contains(out, "app") {
			t.Errorf("%s:\n%s", list, out)
		}
	}
	target.run("mirror status", "--user", "app:"+tokens["app"])
	target.refuses("", "mirror status", "--user", "ops:"+tokens["ops"])

	target.run("user delete ops")
	target.awaitPrinted("1 running", "check mirrors")
	target.run("mirror status", "--user", "ops:"+tokens["ops"])

	source.run("permission allow * read --topic public")
	source.run("permission deny * read --topic private")
	target.awaitPrinted("create the same rule here", "check mirrors")
	target.awaitPrinted("private", "permission rules")
	if out := target.run("permission rules"); strings.Contains(out, "public") {
		t.Errorf("a grant to all users was copied:\n%s", out)
	}
	target.run("permission allow * read --topic public")
	target.awaitPrinted("1 running", "check mirrors")

	source.run("user create certified --keep-password")
	source.run("permission allow certified read --topic orders")
	target.awaitPrinted("certified", "permission rules")
	target.run("mirror delete " + name)
	target.run("user delete app certified")
	target.pipe("the standby's\n", "user create app --tag administrator")
	target.run("user create certified --keep-password")
	target.mirror(source.HTTP())
	target.awaitPrinted(`the user "app" exists here`, "mirror status "+name)
	target.prints(`the user "certified" exists here`, "mirror status "+name)
	target.refuses("", "mirror status", "--user", "app:"+tokens["app"])
}

// The check fails for what a mirror does not copy, and a copied group cannot be deleted at the standby.
func TestOmissionsAreReported(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.shows(http.MethodPost, "/v1/registry/subjects/s-value/versions", `{"schema": "\"int\""}`, "id")
	source.run("queue create q")
	target.run("queue create q")
	source.run("vhost create v2")
	source.run("queue create q --vhost v2")
	source.pipe("a\n", "produce orders")
	connect(t, source.Kafka()).commit("billing", "orders", 1)
	for _, want := range []string{"q in v2", "--registry"} {
		target.prints(want, "mirror create --dry-run "+name+" --from "+source.HTTP())
	}
	target.mirror(source.HTTP())
	target.awaitPrinted(`"q" is not copied`, "check mirrors")
	target.refuses(`"schemas" is not copied`, "check mirrors")
	target.run("queue delete q")
	target.run("permission set guest --vhost v2 --configure .* --write .* --read .*")
	target.mirror(source.HTTP(), "--replace", "--registry", source.HTTP()+"/v1/registry")
	target.awaitPrinted("1 running", "check mirrors")

	target.awaitPrinted("billing", "group list")
	target.refuses("read-only mirror", "group delete billing")
	target.run("queue delete q --vhost v2") // an operator may delete a copy
	target.run("mirror pause " + name)
	target.awaitPrinted("behind", "check mirrors --max-lag 1s")
}

// A stream's copy keeps the retention of its mirror when policies are applied, and follows a new one.
func TestRetentionOfStreams(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	doAll(t, source.redis(), "XADD events 1-1 a b")
	target.mirror(source.HTTP(), "--retention", "720h")
	target.awaitPrinted("2592000000", "topic describe events")
	target.run("policy set short ^events max-age=1h")
	target.mirror(source.HTTP(), "--replace", "--retention", "721h")
	target.awaitPrinted("2595600000", "topic describe events")
	target.run("policy set short ^events max-age=2h")
	target.awaitOffsets()
	target.prints("2595600000", "topic describe events")
	target.run("check mirrors")
}
