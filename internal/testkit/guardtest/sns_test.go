package guardtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// A denial on a topic's name covers the SNS topic in every protocol, but not an exchange that only AMQP has defined.
func TestDenialsCoverSNSTopics(t *testing.T) {
	n := start(t)
	n.addUser("ann", topicRule("ann", "denied", true), topicRule("ann", "exchange", true), topicRule("ann", "future", true))
	n.define("PUT /v1/users/ann/permission", `{"configure":".*","write":".*","read":".*"}`)
	n.askAWS("sns:CreateTopic", `{"Name":"denied"}`)
	n.askAWS("sns:CreateTopic", `{"Name":"open"}`)
	n.askHTTP("PUT /api/exchanges/%2F/exchange", `{"type":"fanout","durable":true}`)
	bySNS := func(operation, body string) bool {
		return awsProtocol.refusal.MatchString(n.ask(&awsProtocol, n.connect(&awsProtocol, ""), awsRequest(awsServices["sns"], operation, body, "ann", password)))
	}
	byHTTP := func(route string) bool {
		return strings.HasPrefix(n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest(route, basic("ann", password), "")), "403 ")
	}
	for _, name := range []string{"denied", "exchange", "open"} {
		bind := append(amqpMethods(&wire.QueueBind{Queue: []byte(queue), Exchange: []byte(name)}), amqpEnd...)
		byAMQP := strings.Contains(n.ask(&amqpProtocol, n.connect(&amqpProtocol, "ann"), bind), "ACCESS_REFUSED")
		if byAPI, want := byHTTP("GET /v1/sns-topics/"+name), name == "denied"; byAMQP != want || byAPI != want {
			t.Errorf("%s: refused by AMQP %t and by the API %t, want %t", name, byAMQP, byAPI, want)
		}
		body := fmt.Sprintf(`{"TopicArn":%q,"Message":"m","Protocol":"sqs","Endpoint":%q}`, strings.TrimSuffix(topicARN, topic)+name, queueARN)
		for _, operation := range []string{"Publish", "Subscribe", "DeleteTopic"} {
			if refused := bySNS(operation, body); refused != (name != "open") {
				t.Errorf("%s of %s: refused is %t", operation, name, refused)
			}
		}
	}
	if !bySNS("CreateTopic", `{"Name":"future"}`) || !byHTTP("PUT /v1/sns-topics/future") {
		t.Error("a topic with a denied name can be created")
	}
}
