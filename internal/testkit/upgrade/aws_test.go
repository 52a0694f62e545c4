package upgrade

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// The targets of Amazon's JSON protocol.
const (
	sqs      = "AmazonSQS."
	kinesis  = "Kinesis_20131202."
	dynamoDB = "DynamoDB_20120810."
)

// guestKey is the access key of the user who may do everything. A server whose data folder has
// no access keys accepts any key.
const guestKey = "ALLACCESSKEY00000000"

type object = map[string]any

// aws calls an operation that must succeed. Fields that differ between data folders are removed
// from the answer.
func (n *node) aws(target, format string, args ...any) object {
	n.t.Helper()
	status, answer := n.awsAs(guestKey, target, fmt.Sprintf(format, args...))
	if status != http.StatusOK {
		n.t.Fatalf("%s: %d, %v", target, status, answer)
	}
	return without(answer, "MessageId", "ReceiptHandle", "SenderId", "SequenceNumber", "SequenceNumberRange", "ConsumerARN",
		"SentTimestamp", "ApproximateFirstReceiveTimestamp", "CreatedTimestamp", "LastModifiedTimestamp",
		"ApproximateArrivalTimestamp", "StreamCreationTimestamp", "ConsumerCreationTimestamp").(object)
}

// awsAs sends a request that is signed with an access key.
func (n *node) awsAs(key, target, body string) (status int, answer object) {
	n.t.Helper()
	req, err := http.NewRequestWithContext(n.t.Context(), http.MethodPost, "http://"+n.s.Address("aws", false), strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	req.Header.Set("X-Amz-Target", target)
	req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	n.sign(req, key, map[byte]string{sqs[0]: "sqs", kinesis[0]: "kinesis", dynamoDB[0]: "dynamodb"}[target[0]], body)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		n.t.Fatal(err)
	}
	return resp.StatusCode, answer
}

// sign adds Signature Version 4, at the server's time.
func (n *node) sign(req *http.Request, key, service, body string) {
	const headers = "content-type;host;x-amz-date;x-amz-target"
	now := n.clock.Now().UTC().Format("20060102T150405Z")
	scope := now[:8] + "/us-east-1/" + service + "/aws4_request"
	request := fmt.Sprintf("POST\n/\n\ncontent-type:%s\nhost:%s\nx-amz-date:%s\nx-amz-target:%s\n\n%s\n%x",
		req.Header.Get("Content-Type"), req.Host, now, req.Header.Get("X-Amz-Target"), headers, sha256.Sum256([]byte(body)))
	sum := []byte("AWS4the secret of the access key")
	for _, part := range append(strings.Split(scope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x",
		now, scope, sha256.Sum256([]byte(request)))) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(part))
		sum = mac.Sum(nil)
	}
	req.Header.Set("X-Amz-Date", now)
	req.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", key, scope, headers, sum))
}

// without removes fields from decoded JSON, at any depth.
func without(v any, names ...string) any {
	switch v := v.(type) {
	case object:
		for name, child := range v {
			without(child, names...)
			if slices.Contains(names, name) {
				delete(v, name)
			}
		}
	case []any:
		for _, child := range v {
			without(child, names...)
		}
	}
	return v
}

// names returns the strings of a list that contain part.
func names(list any, part string) (all []string) {
	items, _ := list.([]any)
	for _, item := range items {
		if name := item.(string); strings.Contains(name, part) {
			all = append(all, name)
		}
	}
	return all
}

// sqsQueues returns the attributes and tags of each SQS queue, and receives all visible
// messages.
func (n *node) sqsQueues() object {
	n.t.Helper()
	all := object{}
	for _, url := range names(n.aws(sqs+"ListQueues", `{}`)["QueueUrls"], "-sqs") {
		attributes := n.aws(sqs+"GetQueueAttributes", `{"QueueUrl":%q,"AttributeNames":["All"]}`, url)["Attributes"]
		messages := object{}
		for {
			got, _ := n.aws(sqs+"ReceiveMessage", `{"QueueUrl":%q,"MaxNumberOfMessages":10,"AttributeNames":["All"],"MessageAttributeNames":["All"]}`,
				url)["Messages"].([]any)
			if len(got) == 0 {
				break
			}
			for _, m := range got {
				messages[m.(object)["Body"].(string)] = m
			}
		}
		all[url[strings.LastIndex(url, "/")+1:]] = object{
			"attributes": attributes,
			"tags":       n.aws(sqs+"ListQueueTags", `{"QueueUrl":%q}`, url)["Tags"],
			"messages":   messages,
			"received":   len(messages),
		}
	}
	return all
}

// kinesisStreams returns each stream's description, consumers and records.
func (n *node) kinesisStreams() object {
	n.t.Helper()
	all := object{}
	for _, name := range names(n.aws(kinesis+"ListStreams", `{}`)["StreamNames"], "-kinesis") {
		stream := n.aws(kinesis+"DescribeStream", `{"StreamName":%q}`, name)["StreamDescription"].(object)
		for _, shard := range stream["Shards"].([]any) {
			shard := shard.(object)
			iterator := n.aws(kinesis+"GetShardIterator", `{"StreamName":%q,"ShardId":%q,"ShardIteratorType":"TRIM_HORIZON"}`,
				name, shard["ShardId"])
			shard["records"] = n.aws(kinesis+"GetRecords", `{"ShardIterator":%q}`, iterator["ShardIterator"])["Records"]
		}
		stream["tags"] = n.aws(kinesis+"ListTagsForStream", `{"StreamName":%q}`, name)["Tags"]
		stream["consumers"] = n.aws(kinesis+"ListStreamConsumers", `{"StreamARN":%q}`, stream["StreamARN"])["Consumers"]
		all[name] = stream
	}
	return all
}

// tables returns the items of each DynamoDB table.
func (n *node) tables() object {
	n.t.Helper()
	all := object{}
	for _, name := range names(n.aws(dynamoDB+"ListTables", `{}`)["TableNames"], "") {
		all[name] = n.aws(dynamoDB+"Scan", `{"TableName":%q}`, name)["Items"]
	}
	return all
}
