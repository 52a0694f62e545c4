package opstest

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestCopyingAQueueChangesNoMessage(t *testing.T) {
	t.Parallel()
	source, n := single(t), single(t)
	const url = `"QueueUrl":"http://localhost/000000000000/jobs.fifo"`
	for _, x := range []*node{source, n} {
		x.aws("AmazonSQS.CreateQueue", `{"QueueName":"jobs.fifo","Attributes":{"FifoQueue":"true","ContentBasedDeduplication":"true"}}`)
		x.cli("queue", "create", "work", "--max-priority", "9")
	}
	n.cli("queue", "alter", "jobs.fifo", "DelaySeconds=900")
	for i, body := range []string{"deleted", "same", "same", strings.Repeat("x", 900<<10)} {
		source.aws("AmazonSQS.SendMessage", fmt.Sprintf(`{%s,"MessageBody":%q,"MessageGroupId":"g","MessageDeduplicationId":"d%d","MessageAttributes":{
			"n":{"DataType":"Number","StringValue":"1.5"},"b":{"DataType":"Binary.raw","BinaryValue":"AP8="}}}`, url, body, i))
	}
	type sqsMessage struct {
		Body, ReceiptHandle, MD5OfMessageAttributes string
		MessageAttributes                           map[string]map[string]string
		Attributes                                  struct{ MessageGroupID, MessageDeduplicationID, SentTimestamp string }
	}
	receive := func(x *node, most int) []sqsMessage {
		return decoded[struct{ Messages []sqsMessage }](x, x.aws("AmazonSQS.ReceiveMessage",
			fmt.Sprintf(`{%s,"MaxNumberOfMessages":%d,"AttributeNames":["All"],"MessageAttributeNames":["All"]}`, url, most))).Messages
	}
	source.aws("AmazonSQS.DeleteMessage", fmt.Sprintf(`{%s,"ReceiptHandle":%q}`, url, receive(source, 1)[0].ReceiptHandle))
	want := receive(source, 10) // messages in flight are copied too
	from := " --from " + source.Address("http", false)
	n.contains(n.cli(strings.Fields("queue copy jobs.fifo"+from)...), "3 messages copied")
	got := receive(n, 10)
	for i := range min(len(got), len(want)) {
		got[i].ReceiptHandle = want[i].ReceiptHandle
	}
	if len(got) != 3 || !reflect.DeepEqual(got, want) || got[0].Attributes.MessageGroupID != "g" ||
		got[0].MessageAttributes["n"]["DataType"] != "Number" {
		t.Errorf("received %.200v, want %.200v", got, want)
	}

	source.api("POST", "/v1/queues/work/messages",
		`[{"value":null,"key":""},{"value":"","headers":[{"name":"a"},{"name":"a","value":""}]}`+strings.Repeat(`,{"value":"m"}`, 600)+`]`)
	source.api("POST", "/v1/management/exchanges/%2F/amq.default/publish",
		`{"routing_key":"work","payload":"p","payload_encoding":"string","properties":{"priority":7,"headers":{"count":3}}}`)
	n.cli(strings.Fields("queue copy work" + from)...)
	peek := func(x *node) []apitypes.Message {
		return decoded[[]apitypes.Message](x, x.api("POST", "/v1/queues/work/peek?max=1000", ""))
	}
	if got := peek(n); len(got) != 603 || !reflect.DeepEqual(got, peek(source)) {
		t.Errorf("the %d copies differ from the originals", len(got))
	}
	n.contains(n.as("guest:guest").api("POST", "/api/queues/%2F/work/get",
		`{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`), `"priority":7`)

	n.cli("queue", "purge", "work")
	// The properties say expiration 1, but only a copy goes by them.
	source.api("POST", "/v1/queues/work/messages", `[{"value":"brief","headers":[{"name":"amqp.properties","value_base64":"AQABMQ=="}]}]`)
	n.contains(n.cli(strings.Fields("queue copy work --offset 603"+from)...), "1 message copied")
	n.eventually("the copy has expired", func() bool { return len(peek(n)) == 0 })

	source.cli("queue", "alter", "jobs.fifo", "DelaySeconds=900")
	source.aws("AmazonSQS.SendMessage", `{`+url+`,"MessageBody":"later","MessageGroupId":"h"}`)
	n.refuses("queue copy jobs.fifo"+from, 5, "--skip-delayed")
	n.cli(strings.Fields("queue copy jobs.fifo --skip-delayed" + from)...)
}
