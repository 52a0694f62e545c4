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
	byConsole := func(route, form string) bool {
		headers := basic("ann", password) + "Content-Type: application/x-www-form-urlencoded\r\n"
		return strings.HasPrefix(n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest(route, headers, form)), "403 ")
	}
	for _, name := range []string{"denied", "exchange", "open"} {
		bind := append(amqpMethods(&wire.QueueBind{Queue: []byte(queue), Exchange: []byte(name)}), amqpEnd...)
		byAMQP := strings.Contains(n.ask(&amqpProtocol, n.connect(&amqpProtocol, "ann"), bind), "ACCESS_REFUSED")
		if onPage, want := byConsole("GET /exchange?name="+name, ""), name == "denied"; byAMQP != want || onPage != want {
			t.Errorf("%s: refused by AMQP %t and by the console %t, want %t", name, byAMQP, onPage, want)
		}
		body := fmt.Sprintf(`{"TopicArn":%q,"Message":"m","Protocol":"sqs","Endpoint":%q}`, strings.TrimSuffix(topicARN, topic)+name, queueARN)
		for _, operation := range []string{"Publish", "Subscribe", "DeleteTopic"} {
			if refused := bySNS(operation, body); refused != (name != "open") {
				t.Errorf("%s of %s: refused is %t", operation, name, refused)
			}
		}
	}
	if !bySNS("CreateTopic", `{"Name":"future"}`) || !byConsole("POST /new-exchange", "type=sns&name=future") {
		t.Error("a topic with a denied name can be created")
	}
	if byConsole("POST /new-exchange", "type=sns&name=other") {
		t.Error("the console refuses a name that is not denied")
	}
}

// The topic is an exchange of AMQP that has had a tag.
func TestPoliciesCannotReachADeniedSNSTopic(t *testing.T) {
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	n.wantHTTP(true, root, "PUT /api/exchanges/%2F/denied", `{"type":"fanout","durable":true}`)
	n.define("PATCH /v1/sns-topics/denied", `{"tags":{"a":"b"}}`)
	n.define("PATCH /v1/sns-topics/denied", `{"untag":["a"]}`)
	for policy, accepted := range map[string]bool{
		`{"pattern":"^own$","definition":{"alternate-exchange":"open"}}`:                      true,
		`{"pattern":"^own$","definition":{"alternate-exchange":"denied"}}`:                    false,
		`{"pattern":"^own$","definition":{"dead-letter-exchange":"denied"}}`:                  false,
		`{"pattern":"^den","apply-to":"exchanges","definition":{"alternate-exchange":"own"}}`: false,
	} {
		n.wantHTTP(accepted, "ann", "PUT /api/policies/%2F/p", policy)
	}
}
