package sqs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// attributes returns the member Attributes of a request, from names and values in turn.
func attributes(pairs ...string) string {
	all := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		all[pairs[i]] = pairs[i+1]
	}
	b, _ := json.Marshal(all)
	return `"Attributes":` + string(b)
}

func (c *client) create(name string, pairs ...string) {
	c.t.Helper()
	c.must("CreateQueue", `{"QueueName":"`+name+`",`+attributes(pairs...)+`}`)
}

func (c *client) set(url string, pairs ...string) {
	c.t.Helper()
	c.must("SetQueueAttributes", `{"QueueUrl":"`+url+`",`+attributes(pairs...)+`}`)
}

// shows checks attributes of a queue; "" is one that is not shown.
func (c *client) shows(url string, pairs ...string) {
	c.t.Helper()
	all := c.must("GetQueueAttributes", `{"QueueUrl":"`+url+`","AttributeNames":["All"]}`)["Attributes"].(map[string]any)
	for i := 0; i < len(pairs); i += 2 {
		if got, _ := all[pairs[i]].(string); got != pairs[i+1] {
			c.t.Errorf("%s is %q, want %q", pairs[i], got, pairs[i+1])
		}
	}
}

func TestSpellingOfAttributes(t *testing.T) {
	c := newClient(t, Options{})
	c.create("dead.fifo", fifoQueue, "TRUE")
	const target = `"arn:aws:sqs:us-east-1:000000000000:dead.fifo"`
	loose := []string{
		fifoQueue, "True", contentBased, "True", managedKey, "False", visibilityTimeout, "060",
		policy, "{\r\n  \"Id\": \"a b\"\n}", allowPolicy, `{ "redrivePermission": "denyAll" }`,
		redrivePolicy, `{"maxReceiveCount": 3, "deadLetterTargetArn": ` + target + `}`,
	}
	exact := []string{
		fifoQueue, "true", contentBased, "true", managedKey, "false", visibilityTimeout, "60",
		policy, `{"Id":"a b"}`, allowPolicy, `{"redrivePermission":"denyAll"}`,
		redrivePolicy, `{"deadLetterTargetArn":` + target + `,"maxReceiveCount":3}`,
	}
	c.create("jobs.fifo", loose...)
	c.shows(fifo, exact...)
	c.create("jobs.fifo", exact...)
	c.create("jobs.fifo", loose...)
	c.set(fifo, loose...)
	c.must("SendMessage", `{"QueueUrl":"`+fifo+`","MessageBody":"x","MessageGroupId":"a"}`)

	// Store the policy without canonicalizing it, as an earlier release did.
	err := c.engine.Queue("", "jobs.fifo").Change(nil, func(c *Config) error { c.Attributes[policy] = `{ "Id": "a b" }`; return nil })
	if err != nil {
		t.Fatal(err)
	}
	c.create("jobs.fifo", exact...)

	c.refused("CreateQueue", `{"QueueName":"a.fifo",`+attributes(fifoQueue, "yes")+`}`, "InvalidAttributeValue", fifoQueue)
	c.refused("CreateQueue", `{"QueueName":"a",`+attributes(policy, "[]")+`}`, "InvalidAttributeValue", policy)
	c.refused("CreateQueue", `{"QueueName":"jobs.fifo",`+attributes("Color", "red")+`}`, "InvalidAttributeName", "Color")
	c.refused("CreateQueue", `{"QueueName":"jobs.fifo",`+attributes(contentBased, "False")+`}`, "QueueAlreadyExists", contentBased)
}

// The values are those recorded from Amazon.
func TestEncryptionAttributes(t *testing.T) {
	c := newClient(t, Options{})
	c.create("jobs")
	c.create("jobs", reusePeriod, "300")
	c.create("jobs", managedKey, "true")
	c.shows(standard, managedKey, "false")
	c.refused(
		"SetQueueAttributes",
		`{"QueueUrl":"`+standard+`",`+attributes(masterKey, "k", managedKey, "true")+`}`,
		"InvalidAttributeName",
		"one type of server-side encryption",
	)
	c.set(standard, masterKey, "k")
	c.shows(standard, masterKey, "k", managedKey, "false", reusePeriod, "300")
	c.create("jobs", masterKey, "k", managedKey, "false")
	c.set(standard, masterKey, "", reusePeriod, "6000")
	c.shows(standard, masterKey, "", managedKey, "false", reusePeriod, "")
	c.set(standard, masterKey, "k")
	c.set(standard, managedKey, "true")
	c.shows(standard, masterKey, "", managedKey, "true")
}

// onlyQueues allows everything on the queues with these names.
type onlyQueues map[string]bool

func (q onlyQueues) Authorize(_ access.Principal, _ access.Action, r access.Resource) error {
	if !q[r.Name] {
		return access.ErrDenied
	}
	return nil
}

func TestRedrivePolicyIsCheckedWhenItIsSet(t *testing.T) {
	c := newClient(t, Options{Access: onlyQueues{"jobs": true, "other": true, "dead": true}})
	const redrive = `{"deadLetterTargetArn":"arn:aws:sqs:eu-west-1:000000000000:dead","maxReceiveCount":3}`
	c.create("dead", allowPolicy, `{"redrivePermission":"byQueue","sourceQueueArns":["arn:aws:sqs:eu-west-1:000000000000:jobs"]}`)
	c.create("jobs", redrivePolicy, redrive)
	c.refused("CreateQueue", `{"QueueName":"other",`+attributes(redrivePolicy, redrive)+`}`, "InvalidParameterValue", "does not allow")
	c.must("DeleteQueue", `{"QueueUrl":"http://x/000000000000/dead"}`)
	c.set(standard, visibilityTimeout, "5")
	c.refused("SetQueueAttributes", `{"QueueUrl":"`+standard+`",`+attributes(redrivePolicy, redrive)+`}`,
		"InvalidParameterValue", "does not exist")
}

// receiveOne returns the next message of the standard queue, as JSON.
func (c *client) receiveOne(members string) string {
	c.t.Helper()
	b, _ := json.Marshal(c.must("ReceiveMessage", `{"QueueUrl":"`+standard+`",`+members+`}`)["Messages"])
	return string(b)
}

func TestReceiveIgnoresUnknownAttributeNames(t *testing.T) {
	c := newClient(t, Options{})
	c.create("jobs")
	c.must("SendMessage", `{"QueueUrl":"`+standard+`","MessageBody":"x"}`)
	got := c.receiveOne(`"AttributeNames":["ALL","ApproximateNumberOfMessages"],"MessageSystemAttributeNames":["","ApproximateReceiveCount"]`)
	if !strings.Contains(got, `"Attributes":{"ApproximateReceiveCount":"1"}`) {
		t.Errorf("received %s", got)
	}
}

func TestMessageAttributeValidation(t *testing.T) {
	c := newClient(t, Options{})
	c.create("jobs")
	const noNumber, outOfRange = "to a number", "at most 38 digits"
	for _, x := range []struct{ name, dataType, value, refusal string }{
		{"n", "Number", "-12.50", ""},
		{"n", "Number.float", "+.5E-3", ""},
		{"n", "Number", "0.000", ""},
		{"n", "Number", "00" + strings.Repeat("9", 38) + ".000", ""},
		{"n", "Number", "9." + strings.Repeat("9", 38), outOfRange},
		{"n", "Number", "1e127", outOfRange},
		{"n", "Number", "1e-999", outOfRange},
		{"n", "Number", "twelve", noNumber},
		{"n", "Number.int", "1-2", noNumber},
		{"n", "Number", "NaN", noNumber},
		{"n", "Number", "0x1p0", noNumber},
		{"n", "Number", "1_000", noNumber},
		{"größe", "String", "x", "is invalid"},
		{strings.Repeat("L", 256), "String", "x", ""},
		{strings.Repeat("L", 257), "String", "x", "256"},
	} {
		attribute := fmt.Sprintf(`{%q:{"DataType":%q,"StringValue":%q}}`, x.name, x.dataType, x.value)
		request := `{"QueueUrl":"` + standard + `","MessageBody":"x","MessageAttributes":` + attribute + `}`
		if x.refusal != "" {
			c.refused("SendMessage", request, "InvalidParameterValue", x.refusal)
			continue
		}
		c.must("SendMessage", request)
		if got := c.receiveOne(`"MessageAttributeNames":["All"]`); !strings.Contains(got, attribute) {
			t.Errorf("sent %s, received %s", attribute, got)
		}
	}
}

// query sends a Query request with one header. It returns the content type and the response,
// without the request id.
func (c *client) query(parameters, header, value string) string {
	r := httptest.NewRequestWithContext(c.t.Context(), http.MethodGet, standard+"?"+parameters, nil)
	r.RemoteAddr = "127.0.0.1:1"
	r.Header.Set(header, value)
	w := httptest.NewRecorder()
	c.handler.ServeHTTP(w, r)
	body := strings.ReplaceAll(w.Body.String(), w.Header().Get("X-Amzn-Requestid"), "")
	return w.Header().Get("Content-Type") + " " + body
}

func TestTraceHeader(t *testing.T) {
	c := newClient(t, Options{})
	c.create("jobs")
	const own = "&MessageSystemAttribute.1.Name=AWSTraceHeader&MessageSystemAttribute.1.Value.DataType=String&MessageSystemAttribute.1.Value.StringValue=Root%3D2"
	for _, x := range []struct{ parameters, header, want string }{
		{"Action=SendMessage&MessageBody=x", "Root=1;Sampled=1", "Root=1;Sampled=1"},
		{"Action=SendMessageBatch&SendMessageBatchRequestEntry.1.Id=a&SendMessageBatchRequestEntry.1.MessageBody=x", "Root=1", "Root=1"},
		{"Action=SendMessage&MessageBody=x" + own, "Root=1", "Root=2"},
		{"Action=SendMessage&MessageBody=x", "no trace", ""},
	} {
		sent := c.query(x.parameters, "X-Amzn-Trace-Id", x.header)
		if strings.Contains(sent, "MD5OfMessageSystemAttributes") != strings.HasSuffix(x.parameters, own) {
			t.Errorf("the checksum is only of what the sender has set: %s", sent)
		}
		got := c.receiveOne(`"AttributeNames":["AWSTraceHeader"]`)
		if !strings.Contains(got, `"Body"`) || strings.Contains(got, traceHeader) != (x.want != "") || !strings.Contains(got, x.want) {
			t.Errorf("with the header %q, received %s, want %q", x.header, got, x.want)
		}
	}
}

func TestQueryAnsweredInJSON(t *testing.T) {
	c := newClient(t, Options{})
	c.create("jobs")
	const metadata = `"ResponseMetadata":{"RequestId":""}}}`
	ids := regexp.MustCompile(`("MessageId"|"ReceiptHandle"|"MD5OfBody"):"[^"]*",`)
	c.must("SendMessage", `{"QueueUrl":"`+standard+`","MessageBody":"<x>","MessageAttributes":{"a":{"DataType":"String","StringValue":"b"}}}`)
	for _, x := range [][2]string{
		{
			"Action=GetQueueAttributes&AttributeName.1=DelaySeconds",
			`{"GetQueueAttributesResponse":{"GetQueueAttributesResult":{"Attributes":[{"Name":"DelaySeconds","Value":"0"}]},` + metadata,
		},
		{
			"Action=ReceiveMessage",
			`{"ReceiveMessageResponse":{"ReceiveMessageResult":{"messages":[{"Body":"<x>","Attributes":null,"MD5OfMessageAttributes":null,"MessageAttributes":null}]},` + metadata,
		},
		{"Action=ReceiveMessage", `{"ReceiveMessageResponse":{"ReceiveMessageResult":{"messages":null},` + metadata},
		{"Action=PurgeQueue", `{"PurgeQueueResponse":{` + metadata},
		{
			"Action=SendMessage",
			`{"Error":{"Code":"MissingParameter","Message":"The request must contain the parameter MessageBody.","Type":"Sender"},"RequestId":""}`,
		},
	} {
		if got := ids.ReplaceAllString(c.query(x[0], "Accept", "application/json, */*"), ""); got != "application/json "+x[1] {
			t.Errorf("%s:\ngot  %s\nwant %s", x[0], got, x[1])
		}
	}
	for parameters, accept := range map[string]string{
		"": "application/json", "Action=ReceiveMessage": "text/xml, application/json",
		"Action=SendMessage": "application/json;q=0, text/xml", "Action=GetQueueAttributes": "application/json; q=0.5, text/xml;q=0.9",
	} {
		if got := c.query(parameters, "Accept", accept); !strings.HasPrefix(got, "text/xml <?xml") {
			t.Errorf("%q, accepting %s: %s", parameters, accept, got)
		}
	}
}
