package mirror

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

var awsTargets = map[string]string{"sqs": "AmazonSQS.", "kinesis": "Kinesis_20131202.", "dynamodb": "DynamoDB_20120810."}

// signed sends a request with the key app-key, and returns the response.
func (n node) signed(service, operation, body string) string {
	n.t.Helper()
	req, err := http.NewRequest(http.MethodPost, "http://"+n.Address("aws"), strings.NewReader(body))
	check(n.t, err)
	req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	req.Header.Set("X-Amz-Target", awsTargets[service]+operation)
	req.Close = true
	sum, key := sha256.Sum256([]byte(body)), aws.Credentials{AccessKeyID: "app-key", SecretAccessKey: secret}
	check(n.t, v4.NewSigner().SignHTTP(n.t.Context(), key, req, hex.EncodeToString(sum[:]), service, "eu-west-1", time.Now()))
	resp, err := http.DefaultClient.Do(req)
	check(n.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(n.t, err)
	return string(text)
}

// field returns the first text of a name in a response.
func field(t *testing.T, name, response string) string {
	t.Helper()
	found := regexp.MustCompile(`"` + name + `": ?"([^"]*)"`).FindStringSubmatch(response)
	if found == nil {
		t.Fatalf("no %s in %s", name, response)
	}
	return found[1]
}

// After the loss of a site, clients log in as before, and a Kinesis consumer continues at its checkpoint, which
// was never ahead of the copied records.
func TestAWSClientsContinue(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.pipe("long enough\n", "user create app --tag administrator")
	source.run("permission set app --configure .* --write .* --read .*")
	source.shows("POST", "/v1/access-keys", `{"user": "app", "id": "app-key", "secret": "`+secret+`"}`, "app-key")
	source.run("access-key create app --id revoked")
	token, revoked := strings.TrimSpace(source.run("token create app")), strings.Split(source.run("token create app"), "_")[1]
	source.run("quota set --name user=app producer_byte_rate=111111 consumer_byte_rate=222222")
	source.run("quota set --default client-id consumer_byte_rate=333333")
	queue := field(t, "QueueUrl", source.signed("sqs", "CreateQueue", `{"QueueName": "jobs"}`))
	source.signed("sqs", "SendMessage", `{"QueueUrl": "`+queue+`", "MessageBody": "job"}`)
	source.signed("kinesis", "CreateStream", `{"StreamName": "orders", "ShardCount": 1}`)
	source.signed("dynamodb", "CreateTable", `{"TableName": "billing", "BillingMode": "PAY_PER_REQUEST",
		"KeySchema": [{"AttributeName": "leaseKey", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "leaseKey", "AttributeType": "S"}]}`)
	put := func(data string) string {
		return field(t, "SequenceNumber",
			source.signed("kinesis", "PutRecord", `{"StreamName": "orders", "PartitionKey": "k", "Data": "`+data+`"}`))
	}
	checkpoint := func(n node, at string) string {
		return n.signed("dynamodb", "PutItem", `{"TableName": "billing", "Item": {"leaseKey": {"S": "0"}, "checkpoint": {"S": "`+at+`"}}}`)
	}
	const lease = `{"TableName": "billing", "Key": {"leaseKey": {"S": "0"}}}`
	put(strings.Repeat("A", 40_000))
	put("AAAA")
	last := put("BBBB")
	checkpoint(source, last)
	put("CCCC")

	target.mirror(source.HTTP(), "--max-rate", "1") // it copies the first record, and then waits for hours
	await(t, func() string {
		m := target.status()
		return unless(m.Items != nil && m.Items.HeldBy == "orders" && m.Items.At == nil && len(m.Topics) == 2 && m.LagRecords >= 3,
			"the items do not wait: %+v", m)
	})
	if out := target.signed("dynamodb", "GetItem", lease); !strings.Contains(out, "ResourceNotFound") {
		t.Errorf("the checkpoint is ahead of the records: %s", out)
	}
	target.prints("such as 'orders', open before their first copy is complete", "mirror failover --dry-run "+name)
	source.run("access-key delete revoked")
	source.run("token delete " + revoked)
	source.run("quota delete --name user=app consumer_byte_rate")
	source.run("quota delete --default client-id")
	target.mirror(source.HTTP(), "--replace", "--max-rate", "1MiB")
	target.awaitTopic("jobs", apitypes.TopicFollowing, "")
	target.awaitItems()
	await(t, func() string {
		out := target.run("access-key list") + target.run("token list") + target.run("quota list")
		return unless(strings.Contains(out, "111111") && !regexp.MustCompile("222222|333333|revoked|"+revoked).MatchString(out),
			"the credentials lag:\n%s", out)
	})
	if out := checkpoint(target, "0"); !strings.Contains(out, "read-only mirror") {
		t.Errorf("a checkpoint at the standby: %s", out)
	}
	source.Kill()
	target.run("mirror failover "+name, "--user", "app:"+token)

	at := field(t, "S", strings.Replace(target.signed("dynamodb", "GetItem", lease), `"leaseKey":{"S"`, "", 1))
	iterator := field(t, "ShardIterator", target.signed("kinesis", "GetShardIterator", fmt.Sprintf(
		`{"StreamName": "orders", "ShardId": "shardId-000000000000", "ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "StartingSequenceNumber": %q}`, at)))
	if next := field(t, "Data", target.signed("kinesis", "GetRecords", `{"ShardIterator": "`+iterator+`"}`)); at != last || next != "CCCC" {
		t.Errorf("the consumer continues after %s with %.20s, and its checkpoint was %s", at, next, last)
	}
	if out := checkpoint(target, "0"); strings.Contains(out, "Exception") {
		t.Errorf("a checkpoint after the failover: %s", out)
	}
	if body := field(t, "Body", target.signed("sqs", "ReceiveMessage", `{"QueueUrl": "`+queue+`", "WaitTimeSeconds": 20}`)); body != "job" {
		t.Errorf("the queue delivers %q", body)
	}
	if strings.Contains(target.Log()+source.Log(), secret) {
		t.Error("a log has the secret of the access key")
	}
}

// One mirror copies the stream, and the other its checkpoint.
func TestCheckpointWaitsForAnotherMirrorsStream(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.signed("kinesis", "CreateStream", `{"StreamName": "orders", "ShardCount": 1}`)
	source.signed("dynamodb", "CreateTable", `{"TableName": "billing", "BillingMode": "PAY_PER_REQUEST",
		"KeySchema": [{"AttributeName": "leaseKey", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "leaseKey", "AttributeType": "S"}]}`)
	consume := func() string {
		at := field(t, "SequenceNumber", source.signed("kinesis", "PutRecord", `{"StreamName": "orders", "PartitionKey": "k", "Data": "AAAA"}`))
		source.signed("dynamodb", "PutItem", `{"TableName": "billing", "Item": {"leaseKey": {"S": "0"}, "checkpoint": {"S": "`+at+`"}}}`)
		return at
	}
	lease := func() string {
		return target.signed("dynamodb", "GetItem", `{"TableName": "billing", "Key": {"leaseKey": {"S": "0"}}}`)
	}
	first := consume()
	target.mirror(source.HTTP(), "--topics", "none")
	target.awaitItems()
	target.run("mirror create streams --interval 200ms --topics orders --from " + source.HTTP())
	await(t, func() string {
		_, status := target.call("GET", "/v1/mirrors/streams", "")
		return unless(strings.Contains(status, `"state": "following"`), "the stream is not following: %s", status)
	})
	target.run("mirror pause streams")
	target.awaitItems()

	second := consume()
	await(t, func() string {
		m := target.status()
		return unless(m.Items.HeldBy == "orders", "the items do not wait: %+v", m.Items)
	})
	if out := lease(); !strings.Contains(out, first) {
		t.Errorf("the checkpoint is ahead of the stream: %s", out)
	}
	target.run("mirror resume streams")
	await(t, func() string { return unless(strings.Contains(lease(), second), "the checkpoint stays behind") })
}
