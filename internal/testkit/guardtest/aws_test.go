package guardtest

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/protocol/dynamodb"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/sns"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
)

var awsProtocol = protocol{
	name: "aws", operations: awsOperations, answer: httpAnswer,
	refusal: regexp.MustCompile(`(?s)^40[03] .*(AccessDenied|AuthorizationError)`),
	open:    regexp.MustCompile(`^(sqs:ListQueues|sns:List(Topics|Subscriptions)|kinesis:(ListStreams|DescribeLimits)|dynamodb:ListTables)$`),
}

const (
	queueARN  = "arn:aws:sqs:us-east-1:" + aws.DefaultAccount + ":" + queue
	streamARN = "arn:aws:kinesis:us-east-1:" + aws.DefaultAccount + ":stream/" + topic
	topicARN  = "arn:aws:sns:us-east-1:" + aws.DefaultAccount + ":" + topic
	shardID   = "shardId-000000000000"
)

// awsValues holds valid values for the request fields that accept neither of the generated
// defaults (the topic's name, or 1). Requests must be valid because services validate a request
// before they authorize it. A field with an empty value is omitted.
var awsValues = map[string]string{
	"QueueUrl": queue, "QueueName": queue, "SourceArn": queueARN, "DestinationArn": queueARN, "QueueOwnerAWSAccountId": aws.DefaultAccount,
	"TaskHandle": base64.StdEncoding.EncodeToString([]byte(`{"taskId":"1","sourceArn":"` + queueARN + `"}`)),
	"NextToken":  "", "QueueNamePrefix": "", "WaitTimeSeconds": "0",

	"StreamARN": streamARN, "ResourceARN": streamARN, "ConsumerARN": streamARN + "/consumer/c:1", "ShardId": shardID,
	"ExplicitHashKey": "1", "NewStartingHashKey": "1", "SequenceNumber": "1", "SequenceNumberForOrdering": "", "StartingSequenceNumber": "",
	"ShardIteratorType": "LATEST", "Type": "AT_TIMESTAMP", "StreamMode": "PROVISIONED", "EncryptionType": "KMS", "Status": "ENABLED",
	"ScalingType": "UNIFORM_SCALING", "RecordDistributionStrategy": "USER_PARTITION_KEY", "ShardLevelMetrics[]": "ALL",
	"MaxRecordSizeInKiB": "1024", "ExclusiveStartStreamName": "",

	"ResourceArn": "arn:aws:dynamodb:us-east-1:" + aws.DefaultAccount + ":table/leases",
}

// snsValues replace or add to awsValues in the requests of SNS.
var snsValues = map[string]string{
	"TopicArn": topicARN, "ResourceArn": topicARN, "SubscriptionArn": topicARN + ":1", "Protocol": "sqs", "Endpoint": queueARN,
	"TargetArn": "", "PhoneNumber": "", "MessageStructure": "", "MessageDeduplicationId": "", "DataProtectionPolicy": "",
}

// awsRequest returns a request signed with Signature Version 4. The body is in JSON, and is converted
// for a service that has only Query.
func awsRequest(service *aws.Service, operation, body, key, secret string) []byte {
	now := time.Now().UTC().Format("20060102T150405Z")
	scope := now[:8] + "/us-east-1/" + service.Name + "/aws4_request"
	signed, target := "host;x-amz-date;x-amz-target", "x-amz-target:"+service.Target+"."+operation+"\n"
	headers := "X-Amz-Target: " + service.Target + "." + operation + "\r\nContent-Type: application/x-amz-json-1.0\r\n"
	if service.Target == "" {
		var members any
		_ = json.Unmarshal([]byte(body), &members) // an unfinished request has none
		form := url.Values{"Action": {operation}, "Version": {service.Version}}
		addParameters(form, "", members)
		signed, target, headers, body = "host;x-amz-date", "", "Content-Type: application/x-www-form-urlencoded\r\n", form.Encode()
	}
	canonical := fmt.Sprintf("POST\n/\n\nhost:localhost\nx-amz-date:%s\n%s\n%s\n%x", now, target, signed, sha256.Sum256([]byte(body)))
	sum := []byte("AWS4" + secret)
	for _, part := range append(strings.Split(scope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x",
		now, scope, sha256.Sum256([]byte(canonical)))) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(part))
		sum = mac.Sum(nil)
	}
	return httpRequest("POST /", fmt.Sprintf("X-Amz-Date: %s\r\n%s"+
		"Authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x\r\n", now, headers, key, scope, signed, sum), body)
}

// addParameters adds a JSON value under a name, with lists and maps in the form that SNS has.
func addParameters(form url.Values, name string, value any) {
	switch value := value.(type) {
	case nil:
	case []any:
		for i, item := range value {
			addParameters(form, fmt.Sprint(name, ".member.", i+1), item)
		}
	case map[string]any:
		for i, key := range slices.Sorted(maps.Keys(value)) {
			switch entry := fmt.Sprint(name, ".entry.", i+1); {
			case strings.HasSuffix(name, "MessageAttributes"):
				addParameters(form, entry, map[string]any{"Name": key, "Value": value[key]})
			case name == "Attributes":
				addParameters(form, entry, map[string]any{"key": key, "value": value[key]})
			default:
				addParameters(form, strings.TrimPrefix(name+"."+key, "."), value[key])
			}
		}
	default:
		form.Set(name, fmt.Sprint(value))
	}
}

func awsOperations(n *node, user string) (all []operation) {
	streams := kinesis.New(kinesis.Options{})
	// GetRecords names its stream by an iterator, which another user may have passed on.
	request := awsRequest(&streams, "GetShardIterator",
		`{"StreamName":"`+wide+`","ShardId":"`+shardID+`","ShardIteratorType":"LATEST"}`, root, password)
	_, iterator, _ := strings.Cut(n.ask(&httpProtocol, n.connect(&protocol{name: "aws"}, ""), request), `"ShardIterator":`)
	for _, service := range []aws.Service{sqs.New(sqs.Options{}), sns.New(sns.Options{}), streams, dynamodb.New(dynamodb.Options{})} {
		for _, o := range service.Operations {
			f := awsFiller{values: maps.Clone(awsValues), structures: map[string][]string{}, fields: map[string]bool{}}
			if service.Name == "sns" {
				maps.Copy(f.values, snsValues)
			}
			for field, value := range f.values {
				f.values[field] = strings.NewReplacer(queue, n.or(queue), topic, n.or(topic)).Replace(value)
			}
			f.values["StreamName"] = n.or(topic)
			if o.Name == "GetRecords" {
				f.values["ShardIterator"], f.values["StreamARN"] = strings.Trim(iterator, `"}`), ""
			}
			input := "table" // DynamoDB's requests have no generated schema
			f.structures[input] = []string{"TableName string"}
			if strings.Contains(o.Name, "Resource") {
				f.structures[input] = []string{"ResourceArn string"}
			}
			if o.Input != nil {
				input = o.Input.Name
				o.Input.Describe(func(name string, members []string) { f.structures[name] = members })
			}
			build := func(oversize string) []byte {
				f.oversize = oversize
				return awsRequest(&service, o.Name, f.json("", input), user, password)
			}
			op := operation{
				name: service.Name + ":" + o.Name, plain: build("nothing"), oversized: map[string][]byte{},
				unfinished: unfinished(awsRequest(&service, o.Name, "{", user, password)),
			}
			for field := range f.fields {
				if n.target == "" {
					op.oversized[field] = build(field)
				}
			}
			all = append(all, op)
		}
	}
	return all
}

// awsFiller generates a request that sets every field of the operation's input schema.
type awsFiller struct {
	values     map[string]string   // see awsValues
	structures map[string][]string // each structure's members, as "Name type"
	oversize   string              // the path of the one field that is made large
	fields     map[string]bool     // collects all field paths
}

func (f *awsFiller) json(path, kind string) string {
	f.fields[path] = true
	name := path[strings.LastIndex(path, ".")+1:]
	count, number, text := 1, "1", topic
	switch value, special := f.values[name]; {
	case path == f.oversize:
		count, number, text = longList, "2000000000", strings.Repeat("x", longText)
	case special && value == "":
		return "null"
	case special:
		number, text = value, value
	}
	var parts []string
	switch container, element, _ := strings.Cut(kind, " of "); container {
	case "string":
		return strconv.Quote(text)
	case "blob":
		return strconv.Quote(base64.StdEncoding.EncodeToString([]byte(text)))
	case "integer", "timestamp":
		return number
	case "boolean":
		return "false"
	case "list":
		return "[" + strings.Join(slices.Repeat([]string{f.json(path+"[]", element)}, count), ",") + "]"
	case "map":
		value := f.json(path+"[]", element)
		for i := range count {
			parts = append(parts, fmt.Sprintf(`"key%d":%s`, i, value))
		}
	default:
		for _, member := range f.structures[kind] {
			name, kind, _ := strings.Cut(member, " ")
			parts = append(parts, strconv.Quote(name)+":"+f.json(path+"."+name, kind))
		}
	}
	return "{" + strings.Join(parts, ",") + "}"
}
