package guardtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// A denial on a topic's name covers the SNS topic in every protocol, but not an exchange that only AMQP has defined.
func TestDenialsCoverSNSTopics(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addUser("ann", topicRule("ann", "denied", true), topicRule("ann", "exchange", true), topicRule("ann", "future", true))
	n.define("PUT /v1/users/ann/permission", `{"configure":".*","write":".*","read":".*"}`)
	n.askAWS("sns:CreateTopic", `{"Name":"denied"}`)
	n.askAWS("sns:CreateTopic", `{"Name":"open"}`)
	n.askHTTP("PUT /api/exchanges/%2F/exchange", `{"type":"fanout","durable":true}`)
	bySNS := func(operation, body string) bool {
		return awsProtocol.refusal.MatchString(n.ask(&awsProtocol, n.connect(&awsProtocol, ""),
			awsRequest(awsServices["sns"], operation, body, "ann", password)))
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
	t.Parallel()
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

// A denied user may declare a plain exchange of the name, and bind to it. SNS uses that exchange only once an
// administrator has accepted it.
func TestSNSRefusesAnExchangeThatADenialDidNotProtect(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	n.wantHTTP(false, "ann", "PUT /api/exchanges/%2F/denied", `{"type":"fanout","durable":true,"arguments":{"x-sns-DisplayName":"a"}}`)
	n.wantHTTP(true, "ann", "PUT /api/exchanges/%2F/denied", `{"type":"fanout","durable":true}`)
	n.wantHTTP(true, "ann", "POST /api/bindings/%2F/e/denied/q/"+queue, `{}`)
	const refusal = "does not protect it"
	setTag := httpRequest(
		"POST /alter-sns-topic",
		basic("ann", password)+"Content-Type: application/x-www-form-urlencoded\r\n",
		"name=denied&kind=tag&key=a&value=b",
	)
	if answer := n.ask(&httpProtocol, n.connect(&httpProtocol, ""), setTag); !strings.Contains(answer, refusal) {
		t.Errorf("the denied user sets a tag: %s", answer)
	}
	for _, want := range []bool{true, false} {
		for _, route := range []string{"GET /v1/sns-topics", "GET /exchange?name=denied"} {
			if answer := n.askHTTP(route, ""); strings.Contains(answer, refusal) != want {
				t.Errorf("%s: want warned=%t, got %s", route, want, answer)
			}
		}
		for _, operation := range []string{"CreateTopic", "Publish", "Subscribe", "SetTopicAttributes"} {
			answer := n.askAWS("sns:"+operation, `{"Name":"denied","TopicArn":%q,"Message":"m","Protocol":"sqs","Endpoint":%q,"AttributeName":"DisplayName"}`,
				strings.TrimSuffix(topicARN, topic)+"denied", queueARN)
			if strings.Contains(answer, refusal) != want {
				t.Errorf("%s: want refused=%t, got %s", operation, want, answer)
			}
		}
		n.define("PATCH /v1/sns-topics/denied", `{"tags":{"a":"b"}}`)
	}
}

func TestRoutesCannotBePreparedForADeniedSNSTopic(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	for path, body := range map[string]string{
		"/api/queues/%2F/own":    `{"durable":true,"arguments":{"x-dead-letter-exchange":"denied"}}`,
		"/api/exchanges/%2F/own": `{"type":"direct","arguments":{"alternate-exchange":"denied"}}`,

		"/api/queues/%2F/federation:%20denied%20-%3E%20x":    `{"durable":true}`,
		"/api/exchanges/%2F/federation:%20denied%20-%3E%20x": `{"type":"fanout"}`,

		"/api/queues/%2F/link":    `{"durable":true,"arguments":{"x-dead-letter-exchange":"federation: denied -> x A"}}`,
		"/api/exchanges/%2F/link": `{"type":"direct","arguments":{"alternate-exchange":"federation: denied -> x A"}}`,
		"/api/policies/%2F/link":  `{"pattern":"^own$","definition":{"dead-letter-exchange":"federation: denied -> x A"}}`,
		"/api/policies/%2F/to":    `{"pattern":"^own$","definition":{"dead-letter-exchange":"denied"}}`,
		"/api/policies/%2F/from":  `{"pattern":"^den","apply-to":"exchanges","definition":{"alternate-exchange":"own"}}`,
	} {
		n.wantHTTP(true, "ann", "PUT "+path, body)
		if answer := n.askAWS("sns:CreateTopic", `{"Name":"denied"}`); !strings.Contains(answer, "which has a denial") {
			t.Fatalf("after %s: %s", path, answer)
		}
		n.wantHTTP(true, root, "DELETE "+path, "")
	}
	if answer := n.askAWS("sns:CreateTopic", `{"Name":"denied"}`); !strings.Contains(answer, "TopicArn") {
		t.Errorf("without routes: %s", answer)
	}
}

// A shovel keeps its rights, so the denial applies although there is no such topic yet.
func TestShovelsCannotReachADeniedSNSTopic(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	for ends, accepted := range map[string]bool{
		`"src-exchange":"open","dest-exchange":"other"`: true,
		`"src-exchange":"denied","dest-queue":"a"`:      false,
		`"src-queue":"a","dest-exchange":"denied"`:      false,
		`"src-queue":"a"`: false,
		`"src-exchange":"denied\n","dest-queue":"a"`:                                             false,
		`"src-queue":"federation: denied -> x","dest-queue":"a"`:                                 false,
		`"src-exchange":"federation: denied -> x A","dest-queue":"a"`:                            false,
		`"src-queue":"\rdenied","dest-queue":"a"`:                                                false,
		`"src-queue":"a","dest-exchange":"den\nied"`:                                             false,
		`"src-queue":"a","dest-queue":"denied\n"`:                                                false,
		`"src-queue":"a","dest-queue":"b","dest-queue-args":{"x-dead-letter-exchange":"denied"}`: false,
	} {
		n.wantHTTP(accepted, "ann", "PUT /api/parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://","dest-uri":"amqp://",`+ends+`}}`)
	}
}

// An import accepts the routes that its file has, and no others.
func TestImportOfADeniedSNSTopic(t *testing.T) {
	t.Parallel()
	const routes = `"policies":[{"vhost":"/","name":"p","pattern":".*","definition":{"dead-letter-exchange":"denied"}}],
		"exchanges":[{"name":"x","arguments":{"alternate-exchange":"denied"}}`
	for _, file := range []string{
		`{` + routes + `],"sns_topics":[{"name":"denied"}],"sns_subscriptions":[{"topic":"denied","queue":"` + queue + `"}]}`,
		`{` + routes + `,{"name":"denied","type":"fanout","arguments":{"x-sns-Region":"us-east-1"}}],
			"bindings":[{"source":"denied","destination":"` + queue + `","destination_type":"queue"}]}`,
	} {
		n := start(t)
		n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
		for path, body := range map[string]string{
			"/api/queues/%2F/own":       `{"durable":true,"arguments":{"x-dead-letter-exchange":"denied"}}`,
			"/api/exchanges/%2F/denied": `{"type":"fanout","durable":true}`,
		} {
			n.wantHTTP(true, "ann", "PUT "+path, body)
			if answer := n.askHTTP("POST /api/definitions", file); !strings.Contains(answer, "2 of the definitions could not be imported") {
				t.Errorf("after %s: %s", path, answer)
			}
			n.wantHTTP(true, root, "DELETE "+path, "")
			n.wantHTTP(true, root, "DELETE /api/exchanges/%2F/x", "")
		}
		n.wantHTTP(true, root, "POST /api/definitions", file)
	}
}

func TestTheFirehoseLeavesOutADeniedSNSTopic(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addUser("ann", topicRule("ann", "denied", true))
	n.wantHTTP(true, root, "PUT /api/vhosts/%2F", `{"tracing":true}`)
	n.wantHTTP(true, root, "PUT /api/queues/%2F/copies", `{"durable":true}`)
	n.wantHTTP(true, root, "POST /api/bindings/%2F/e/amq.rabbitmq.trace/q/copies", `{"routing_key":"publish.*"}`)
	var frames []byte
	for _, name := range []string{"denied", "open"} {
		n.askAWS("sns:CreateTopic", `{"Name":%q}`, name)
		frames = wire.AppendContentHeader(wire.AppendMethod(frames, 1, &wire.BasicPublish{Exchange: []byte(name)}), 1, 0, &field.Properties{})
	}
	n.publishConfirmed(append(frames, amqpMessages("copies", []byte("follows the copies"))...), 3)
	copies := n.askHTTP("POST /api/queues/%2F/copies/get", `{"count":9,"ackmode":"ack_requeue_false","encoding":"auto"}`)
	if strings.Contains(copies, "publish.denied") || !strings.Contains(copies, "publish.open") {
		t.Errorf("the copies are %s", copies)
	}
}

func TestTheFirehoseLeavesOutDeliveriesFromADeniedSNSTopic(t *testing.T) {
	t.Parallel()
	const get = `{"count":9,"ackmode":"ack_requeue_false","encoding":"auto"}`
	n := start(t)
	n.addUser("ann", topicRule("ann", "denied", true))
	n.wantHTTP(true, root, "PUT /api/vhosts/%2F", `{"tracing":true}`)
	n.wantHTTP(true, root, "PUT /api/queues/%2F/copies", `{"durable":true}`)
	var frames []byte
	for _, name := range []string{"denied", "open"} {
		n.askAWS("sns:CreateTopic", `{"Name":%q}`, name)
		n.wantHTTP(true, root, "PUT /api/queues/%2F/of-"+name, `{"durable":true}`)
		n.wantHTTP(true, root, "POST /api/bindings/%2F/e/"+name+"/q/of-"+name, `{}`)
		n.wantHTTP(true, root, "POST /api/bindings/%2F/e/amq.rabbitmq.trace/q/copies", `{"routing_key":"deliver.of-`+name+`"}`)
		n.askAWS("sns:Publish", `{"TopicArn":%q,"Message":"m"}`, strings.TrimSuffix(topicARN, topic)+name)
		frames = wire.AppendMethod(frames, 1, &wire.BasicGet{Queue: []byte("of-" + name), NoAck: true})
	}
	n.publishConfirmed(append(frames, amqpMessages("copies", []byte("follows the deliveries"))...), 1)
	var copies string
	n.eventually("the second delivery is copied", func() bool {
		copies += n.askHTTP("POST /api/queues/%2F/copies/get", get)
		return strings.Contains(copies, "deliver.of-open")
	})
	if strings.Contains(copies, "deliver.of-denied") {
		t.Errorf("the copies are %s", copies)
	}
}

func TestUpstreamsCannotReachADeniedSNSTopic(t *testing.T) {
	t.Parallel()
	const upstream, set = "/api/parameters/federation-upstream/%2F/", "/api/parameters/federation-upstream-set/%2F/"
	const value = `{"value":{"uri":"amqp://ann:` + password + `@","exchange":"own"}}`
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	n.askAWS("sns:CreateTopic", `{"Name":"denied"}`)
	n.wantHTTP(true, "ann", "PUT "+upstream+"up", value)
	for _, c := range []struct {
		pattern, definition string
		upstream, set       bool // whether ann may change them
	}{
		{"^open$", `"federation-upstream":"up"`, true, true},
		{"^denied$", `"federation-upstream":"other"`, true, true},
		{"^denied$", `"federation-upstream-pattern":"^o"`, true, true},
		{"^denied$", `"federation-upstream":"up"`, false, true},
		{"^denied$", `"federation-upstream-pattern":"^u"`, false, true},
		{"^denied$", `"federation-upstream-set":"all"`, false, true},
		{"^denied$", `"federation-upstream-set":"some"`, false, false},
	} {
		n.wantHTTP(true, root, "PUT /api/policies/%2F/p", `{"pattern":"`+c.pattern+`","apply-to":"exchanges","definition":{`+c.definition+`}}`)
		n.wantHTTP(c.upstream, "ann", "DELETE "+upstream+"up", "")
		n.wantHTTP(c.upstream, "ann", "PUT "+upstream+"up", value)
		n.wantHTTP(c.set, "ann", "PUT "+set+"some", `{"value":[{"upstream":"up"}]}`)
	}
}

func TestAnImportBindsNothingToAnExchangeThatHasADeniedTopicsName(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	n.wantHTTP(true, "ann", "PUT /api/exchanges/%2F/denied", `{"type":"direct"}`)
	for _, topic := range []string{
		`"sns_topics":[{"name":"denied"}]`,
		`"exchanges":[{"name":"denied","type":"fanout","arguments":{"x-sns-Region":"us-east-1"}}]`,
	} {
		answer := n.askHTTP("POST /api/definitions", `{`+topic+`,"bindings":[{"source":"amq.fanout","destination":"denied","destination_type":"exchange"}]}`)
		if !strings.Contains(answer, "its SNS topic could not be imported") {
			t.Errorf("%s: %s", topic, answer)
		}
	}
}

// The link has no author, but a denied user has declared its exchange.
func TestALinkWithoutALoginCannotReadADeniedSNSTopic(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	n.askAWS("sns:CreateTopic", `{"Name":"denied"}`)
	n.wantHTTP(true, "ann", "PUT /api/exchanges/%2F/own", `{"type":"fanout"}`)
	n.wantHTTP(true, "ann", "POST /api/bindings/%2F/e/own/q/"+queue, `{}`)
	n.wantHTTP(true, root, "PUT /api/parameters/federation-upstream-set/%2F/s", `{"value":[{"upstream":"later","exchange":"denied"}]}`)
	n.wantHTTP(true, root, "PUT /api/policies/%2F/p", `{"pattern":"^own$","definition":{"federation-upstream-set":"s"}}`)
	n.wantHTTP(true, root, "PUT /api/parameters/federation-upstream/%2F/later", `{"value":{"uri":"amqp://"}}`)
	n.eventually("the link fails", func() bool { return strings.Contains(n.askHTTP("GET /api/federation-links", ""), `"error"`) })
	if bindings := n.askHTTP("GET /api/exchanges/%2F/denied/bindings/source", ""); strings.Contains(bindings, "federation") {
		t.Errorf("the topic has the bindings %s", bindings)
	}
	n.wantHTTP(true, "ann", "PUT /api/policies/%2F/p", `{"pattern":"^own$","definition":{"federation-upstream-pattern":"^other$"}}`)
}
