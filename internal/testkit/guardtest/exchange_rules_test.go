package guardtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func exchangeRule(user, name string, deny bool) access.Rule {
	r := topicRule(user, name, deny)
	r.Type = access.Exchange
	return r
}

// amqpPublish returns the frames of an empty message. copies are pairs of a header, CC or BCC, and a routing key.
func amqpPublish(exchange, key string, copies ...string) []byte {
	p := &field.Properties{Flags: field.HasHeaders}
	for i := 0; i < len(copies); i += 2 {
		p.Headers = p.Headers.AppendArray(copies[i], field.Array(nil).Append(field.Value{Tag: field.TagString, Raw: []byte(copies[i+1])}))
	}
	return wire.AppendContentHeader(amqpMethods(&wire.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(key)}), 1, 0, p)
}

// amqpRefusal sends frames as a user. It returns the text of the refusal for lack of a right, or "".
func (n *node) amqpRefusal(user string, frames ...[]byte) string {
	var request []byte
	for _, f := range frames {
		request = append(request, f...)
	}
	_, text, _ := strings.Cut(n.ask(&amqpProtocol, n.connect(&amqpProtocol, user), append(request, amqpEnd...)), "ACCESS_REFUSED - ")
	return text
}

func TestTheDefaultExchangeNamesItsQueue(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("denied", ".*", topicRule("denied", topic, true), topicRule("denied", "future", true))
	n.addPolicymaker("rabbit", "^"+queue+"$")
	n.addUser("team", topicRule("team", queue, false), topicRule("team", "own", false))
	n.addUser("barred", topicRule("barred", queue, false), exchangeRule("barred", access.DefaultExchange, true))
	deadLetters := func(key ...string) []byte {
		arguments := field.Table(nil).AppendString("x-dead-letter-exchange", "")
		for _, k := range key {
			arguments = arguments.AppendString("x-dead-letter-routing-key", k)
		}
		return amqpMethods(&wire.QueueDeclare{Queue: []byte("own"), Durable: true, Arguments: arguments})
	}
	const byQueue, byExchange = "access to queue '" + topic + "'", "access to exchange ''"
	for i, x := range []struct {
		user    string
		frames  []byte
		refusal string
	}{
		{"denied", amqpPublish("", queue), ""},
		{"denied", amqpPublish("", "amq.rabbitmq.reply-to.gone"), ""},
		{"denied", amqpPublish("amq.direct", topic, "CC", topic), ""},
		{"denied", amqpPublish("", topic), byQueue},
		{"denied", amqpPublish("", "future"), "access to queue 'future'"},
		{"denied", amqpPublish("", queue, "CC", topic), byQueue},
		{"denied", append(amqpPublish("", queue), amqpPublish("", queue, "BCC", topic)...), byQueue},
		{"denied", deadLetters(topic), byQueue},
		{"denied", deadLetters(), byExchange},
		{"team", amqpPublish("", queue), ""},
		{"team", amqpPublish("", queue, "CC", topic), byExchange},
		{"team", deadLetters(topic), byExchange},
		{"team", deadLetters(), byExchange},
		{"team", deadLetters(queue), ""},
		{"rabbit", amqpPublish("", queue), byExchange},
		{"barred", amqpPublish("", queue), byExchange},
	} {
		if got := n.amqpRefusal(x.user, x.frames); !strings.HasPrefix(got, x.refusal) || x.refusal == "" && got != "" {
			t.Errorf("%d: %s: the refusal is %q, want %q", i, x.user, got, x.refusal)
		}
	}
	if end := n.Broker().Metadata.Topic(topic).Partitions[0].Replica().HighWatermark(); end != 0 {
		t.Errorf("the denied topic has %d records", end)
	}
	const shovel = `{"value":{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"idle",%s}}`
	for target, accepted := range map[string]bool{queue: true, topic: false} {
		n.wantHTTP(accepted, "denied", "PUT /api/queues/%2F/to-"+target,
			fmt.Sprintf(`{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":%q}}`, target))
		n.wantHTTP(accepted, "denied", "PUT /api/parameters/shovel/%2F/s",
			fmt.Sprintf(shovel, `"dest-exchange":"","dest-exchange-key":"`+target+`"`))
		answer := n.ask(&httpProtocol, n.connect(&httpProtocol, ""),
			httpRequest("POST /api/exchanges/%2F/amq.default/publish", basic("denied", password),
				fmt.Sprintf(`{"properties":{},"routing_key":%q,"payload":"m","payload_encoding":"string"}`, target)))
		if strings.Contains(answer, `"routed":true`) != accepted {
			t.Errorf("publishing to %s over HTTP: %s", target, answer)
		}
	}
	n.wantHTTP(false, "denied", "PUT /api/parameters/shovel/%2F/s", fmt.Sprintf(shovel, `"dest-exchange":""`))
	n.wantHTTP(false, "denied", "PUT /api/policies/%2F/p", `{"pattern":"^own$","definition":{"dead-letter-exchange":""}}`)
}

func TestAnExchangeDenialConfinesAPolicymaker(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*", exchangeRule("ann", "denied", true))
	for policy, accepted := range map[string]bool{
		`{"pattern":"^own$","definition":{"alternate-exchange":"open"}}`:                      true,
		`{"pattern":"^den","apply-to":"queues","definition":{"max-length":1}}`:                true,
		`{"pattern":"^own$","definition":{"alternate-exchange":"denied"}}`:                    false,
		`{"pattern":"^own$","definition":{"dead-letter-exchange":"denied"}}`:                  false,
		`{"pattern":"^den","definition":{"alternate-exchange":"own"}}`:                        false,
		`{"pattern":"^den","apply-to":"exchanges","definition":{"alternate-exchange":"own"}}`: false,
	} {
		n.wantHTTP(accepted, "ann", "PUT /api/policies/%2F/p", policy)
	}
	for ends, accepted := range map[string]bool{
		`"src-queue":"a","dest-exchange":"amq.direct"`: true, `"src-exchange":"denied","dest-queue":"a"`: false,
		`"src-queue":"a","dest-exchange":"denied"`: false, `"src-queue":"a"`: false,
	} {
		n.wantHTTP(accepted, "ann", "PUT /api/parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://","dest-uri":"amqp://",`+ends+`}}`)
	}
	n.wantHTTP(false, "ann", "PUT /api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp://"}}`)
}

func TestExchangeRulesAreExportedAndHiddenFromKafka(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.define("POST /v1/rules", `[{"principal":"ann","permission":"deny","operation":"write","resource":"exchange","name":"hush"}]`)
	list, remove := kmsg.NewPtrDescribeACLsRequest(), kmsg.NewPtrDeleteACLsRequest()
	list.Version, list.ResourceType, list.ResourcePatternType, list.Operation, list.PermissionType = 1, 1, 1, 1, 1 // any
	remove.Version = 1
	remove.Filters = []kmsg.DeleteACLsRequestFilter{{
		ResourceType:        1,
		Principal:           new("User:ann"),
		ResourcePatternType: 1,
		Operation:           1,
		PermissionType:      1,
	}}
	for _, request := range []kmsg.Request{list, remove} {
		answer := n.ask(&kafkaProtocol, n.connect(&kafkaProtocol, root), kafkaFrame(request))
		if answer == "" || strings.Contains(answer, "hush") {
			t.Errorf("%T: %q", request, answer)
		}
	}
	_, exported, _ := strings.Cut(n.askHTTP("GET /api/definitions", ""), "OK ")
	other := start(t)
	other.wantHTTP(true, root, "POST /api/definitions", exported)
	if got := other.Broker().Metadata.RulesOf("ann"); len(got) != 1 || got[0] != denial("ann", access.Exchange, "hush", access.OpWrite) {
		t.Errorf("the imported rules are %v", got)
	}
}

func TestTagsGrantByEntryPoint(t *testing.T) {
	t.Parallel()
	n := start(t)
	for _, tag := range []string{access.AdministratorTag, access.MonitoringTag} {
		n.define("PUT /v1/users/"+tag, `{"password":%q,"tags":[%q]}`, password, tag)
		n.await(func(done func(error)) {
			n.Broker().Metadata.PutRules(nil, []access.Rule{topicRule(tag, "denied", true)}, done)
		})
	}
	var granted []string
	for _, user := range []string{access.AdministratorTag, access.MonitoringTag, powerless} {
		for via, entry := range []string{
			access.ViaClient:     "client",
			access.ViaKafka:      "kafka",
			access.ViaOperator:   "operator",
			access.ViaManagement: "management",
		} {
			for _, name := range []string{topic, "denied"} {
				for _, a := range []access.Action{access.Describe, access.Delete, access.Consume} {
					if n.Broker().Authorize(access.Principal{Name: user, Via: access.EntryPoint(via)},
						a, access.Resource{Type: access.Topic, Name: name}) == nil {
						granted = append(granted, fmt.Sprint(user, " ", entry, " ", a, " ", name))
					}
				}
			}
		}
	}
	const want = `administrator kafka describe orders
administrator kafka delete orders
administrator operator describe orders
administrator operator delete orders
administrator operator consume orders
administrator operator describe denied
administrator operator delete denied
administrator operator consume denied
monitoring operator describe orders
monitoring operator describe denied`
	if got := strings.Join(granted, "\n"); got != want {
		t.Errorf("tags grant:\n%s", got)
	}
}
