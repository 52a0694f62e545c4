package guardtest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// sent is a request at one entry point.
type sent struct {
	via      string
	protocol *protocol
	bytes    func(user string) []byte
	refusal  *regexp.Regexp
	// sns, if it has a name, must not be denied as a topic either (rule 2).
	sns need
}

// modelRequest is a request with the model's answer.
type modelRequest struct {
	sent
	user, what string
	// exchanges are the names that the request uses as exchanges.
	exchanges []string
	allowed   func(m *model, user string) bool
}

var (
	modelQueues    = []string{"qa1", "qa2", "qb1"}
	modelExchanges = []string{"xa1", "xa2", "xb1"}

	amqpRefused = regexp.MustCompile(`ACCESS_REFUSED - access to`)
	// snsRefused includes the refusals that the frozen protections word as invalid parameters.
	snsRefused = regexp.MustCompile(`AuthorizationError|does not protect it|which has a denial`)
	// apiRefused includes a refused publish, for which RabbitMQ's API answers 400.
	apiRefused = regexp.MustCompile(`^40[13] |^400 .*ACCESS_REFUSED`)
)

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func viaAMQP(frames []byte) sent {
	return sent{
		via:      "AMQP",
		protocol: &amqpProtocol,
		refusal:  amqpRefused,
		bytes:    func(string) []byte { return slices.Concat(frames, amqpEnd) },
	}
}

func viaSTOMP(frame string) sent {
	return sent{
		via:      "STOMP",
		protocol: &stompProtocol,
		refusal:  stompProtocol.refusal,
		bytes:    func(string) []byte { return stompRequest(frame) },
	}
}

func viaAMQP10(request []byte) sent {
	return sent{via: "AMQP 1.0", protocol: &amqp10Protocol, refusal: amqp10Protocol.refusal, bytes: func(string) []byte { return request }}
}

func viaHTTP(route, format string, args ...any) sent {
	via, headers := "the console", "Content-Type: application/x-www-form-urlencoded\r\n"
	if parts := strings.Split(route, "/"); len(parts) > 2 {
		via, headers = "/"+parts[1]+"/", ""
	}
	return sent{via: via, protocol: &httpProtocol, refusal: apiRefused, bytes: func(user string) []byte {
		return httpRequest(route, basic(user, password)+headers, fmt.Sprintf(format, args...))
	}}
}

func viaAWS(service, operation, format string, args ...any) sent {
	return sent{via: service, protocol: &awsProtocol, refusal: awsProtocol.refusal, bytes: func(user string) []byte {
		return awsRequest(awsServices[service], operation, fmt.Sprintf(format, args...), user, password)
	}}
}

func viaSNS(operation string, op access.Operation, name, queue string) sent {
	s := viaAWS("sns", operation, `{"Name":%q,"TopicArn":%q,"Message":"m","Protocol":"sqs","Endpoint":%q}`,
		name, strings.TrimSuffix(topicARN, topic)+name, sqsARN(queue))
	s.refusal, s.sns = snsRefused, need{op, access.Topic, name}
	return s
}

func viaRedis(command string) sent {
	return sent{
		via:      "Redis",
		protocol: &redisProtocol,
		refusal:  redisProtocol.refusal,
		bytes:    func(string) []byte { return redisCommand(command) },
	}
}

func viaKafka(request kmsg.Request) sent {
	return sent{
		via:      "Kafka",
		protocol: &kafkaProtocol,
		refusal:  kafkaProtocol.refusal,
		bytes:    func(string) []byte { return kafkaFrame(request) },
	}
}

// argumentsOf returns pairs of a name and a text as AMQP's table and as JSON.
func argumentsOf(pairs ...string) (table field.Table, asJSON []byte) {
	all := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		table, all[pairs[i]] = table.AppendString(pairs[i], pairs[i+1]), pairs[i+1]
	}
	asJSON, _ = json.Marshal(all) // strings cannot fail
	return table, asJSON
}

// needing returns a request that needs exactly the given rights.
func needing(what string, s sent, needs ...need) modelRequest {
	q := modelRequest{sent: s, what: fmt.Sprint(what, needs), allowed: func(m *model, user string) bool { return m.may(user, needs...) }}
	for _, x := range needs {
		if x.on == access.Exchange {
			q.exchanges = append(q.exchanges, x.name)
		}
	}
	return q
}

// generators return a random request about a queue, an exchange and a second exchange.
var generators = []func(r *rand.Rand, q, x, y string) modelRequest{
	declareExchange, declareAlternate, deleteExchange, declareQueue, deleteQueue, bindQueue, bindExchange,
	publishToExchange, publishToQueues, writeQueue, readQueue, setPolicy, setShovel,
}

func declareExchange(r *rand.Rand, q, x, _ string) modelRequest {
	const body = `{"type":"fanout","durable":true}`
	return needing("declare", pick(r, viaAMQP(amqpMethods(&wire.ExchangeDeclare{Exchange: []byte(x), Type: []byte("fanout"), Durable: true})),
		viaAMQP10(amqp10Manage("PUT /exchanges/"+x, nil, "type", "fanout")),
		viaHTTP("PUT /api/exchanges/%2F/"+x, body), viaHTTP("PUT /v1/exchanges/"+x, body),
		viaHTTP("POST /new-exchange", "type=fanout&name=%s", x),
		viaSNS("CreateTopic", access.OpCreate, x, q)), need{access.OpCreate, access.Exchange, x})
}

func declareAlternate(r *rand.Rand, _, x, y string) modelRequest {
	const body = `{"type":"fanout","durable":true,"arguments":%s}`
	table, arguments := argumentsOf("alternate-exchange", y)
	return needing("declare", pick(r, viaAMQP(amqpMethods(&wire.ExchangeDeclare{
		Exchange:  []byte(x),
		Type:      []byte("fanout"),
		Durable:   true,
		Arguments: table,
	})),
		viaAMQP10(amqp10Manage("PUT /exchanges/"+x, table, "type", "fanout")),
		viaHTTP("PUT /api/exchanges/%2F/"+x, body, arguments), viaHTTP("PUT /v1/exchanges/"+x, body, arguments)),
		need{access.OpCreate, access.Exchange, x}, need{access.OpRead, access.Exchange, x}, need{access.OpWrite, access.Exchange, y})
}

func deleteExchange(r *rand.Rand, q, x, _ string) modelRequest {
	return needing("delete",
		pick(r, viaAMQP(amqpMethods(&wire.ExchangeDelete{Exchange: []byte(x)})), viaHTTP("DELETE /api/exchanges/%2F/"+x, ""),
			viaAMQP10(amqp10Manage("DELETE /exchanges/"+x, nil)),
			viaHTTP("DELETE /v1/exchanges/"+x, ""), viaHTTP("POST /delete-exchange", "name=%s", x), viaSNS("DeleteTopic", access.OpDelete, x, q)),
		need{access.OpDelete, access.Exchange, x})
}

func declareQueue(r *rand.Rand, q, x, _ string) modelRequest {
	const body = `{"durable":true,"arguments":%s}`
	x, keys := pick(r, x, ""), pick(r, nil, []string{pick(r, modelQueues...)})
	pairs := []string{"x-dead-letter-exchange", x}
	for _, key := range keys {
		pairs = append(pairs, "x-dead-letter-routing-key", key)
	}
	table, arguments := argumentsOf(pairs...)
	s := pick(r, viaAMQP(amqpMethods(&wire.QueueDeclare{Queue: []byte(q), Durable: true, Arguments: table})),
		viaAMQP10(amqp10Manage("PUT /queues/"+q, table)),
		viaHTTP("PUT /api/queues/%2F/"+q, body, arguments), viaHTTP("PUT /v1/queues/"+q, body, arguments))
	return modelRequest{
		sent:      s,
		what:      fmt.Sprintf("declare %s %s", q, arguments),
		exchanges: []string{x},
		allowed: func(m *model, user string) bool {
			return m.may(user, need{access.OpCreate, access.Topic, q}) && m.mayRoute(user, access.Topic, q, x, keys...)
		},
	}
}

func deleteQueue(r *rand.Rand, q, _, _ string) modelRequest {
	return needing("delete", pick(r, viaAMQP(amqpMethods(&wire.QueueDelete{Queue: []byte(q)})), viaHTTP("DELETE /api/queues/%2F/"+q, ""),
		viaAMQP10(amqp10Manage("DELETE /queues/"+q, nil)),
		viaHTTP("DELETE /v1/queues/"+q, ""), viaHTTP("POST /delete-queue", "name=%s", q), viaAWS("sqs", "DeleteQueue", `{"QueueUrl":%q}`, q)),
		need{access.OpDelete, access.Topic, q})
}

func bindQueue(r *rand.Rand, q, x, _ string) modelRequest {
	return needing("bind", pick(r, viaAMQP(amqpMethods(&wire.QueueBind{Queue: []byte(q), Exchange: []byte(x)})),
		viaAMQP10(amqp10Manage("POST /bindings", nil, "source", x, "destination_queue", q)),
		viaHTTP("POST /api/bindings/%2F/e/"+x+"/q/"+q, "{}"), viaHTTP("POST /v1/bindings", `{"source":%q,"destination":%q}`, x, q),
		viaHTTP("POST /bind", "name=%s&queue=%s", x, q), viaSNS("Subscribe", access.OpRead, x, q)),
		need{access.OpRead, access.Exchange, x}, need{access.OpWrite, access.Topic, q})
}

func bindExchange(r *rand.Rand, _, x, y string) modelRequest {
	return needing("bind", pick(r, viaAMQP(amqpMethods(&wire.ExchangeBind{Source: []byte(x), Destination: []byte(y)})),
		viaAMQP10(amqp10Manage("POST /bindings", nil, "source", x, "destination_exchange", y)),
		viaHTTP("POST /api/bindings/%2F/e/"+x+"/e/"+y, "{}"),
		viaHTTP("POST /v1/bindings", `{"source":%q,"destination":%q,"destinationType":"exchange"}`, x, y),
		viaHTTP("POST /bind", "name=%s&queue=%s&kind=exchange", x, y)),
		need{access.OpRead, access.Exchange, x}, need{access.OpWrite, access.Exchange, y})
}

const apiMessage = `{"properties":{"headers":{"CC":[%q]}},"routing_key":%q,"payload":"m","payload_encoding":"string"}`

func publishToExchange(r *rand.Rand, q, x, _ string) modelRequest {
	return needing("publish", pick(r, viaAMQP(amqpPublish(x, q)), viaHTTP("POST /api/exchanges/%2F/"+x+"/publish", apiMessage, q, q),
		viaSTOMP("SEND|destination:/exchange/"+x+"/"+q),
		viaAMQP10(amqp10Publish("/exchanges/"+x+"/"+q, nil)),
		viaSNS("Publish", access.OpWrite, x, q)), need{access.OpWrite, access.Exchange, x})
}

func publishToQueues(r *rand.Rand, q, _, _ string) modelRequest {
	other := pick(r, q, pick(r, modelQueues...))
	s := pick(r, viaAMQP(amqpPublish("", q, pick(r, "CC", "BCC"), other)),
		viaAMQP10(amqp10Publish("", nil, amqp10CC(other), amqp10To("/queues/"+q))),
		viaHTTP("POST /api/exchanges/%2F/amq.default/publish", apiMessage, other, q))
	return modelRequest{
		sent:    s,
		what:    "publish to " + q + " and " + other,
		allowed: func(m *model, user string) bool { return m.mayPublish(user, "", q, other) },
	}
}

func writeQueue(r *rand.Rand, q, _, _ string) modelRequest {
	produce := &kmsg.ProduceRequest{
		Version: 7,
		Acks:    1,
		Topics:  []kmsg.ProduceRequestTopic{{Topic: q, Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)}},
	}
	return needing("write", pick(r, viaKafka(produce), viaRedis("XADD "+q+" NOMKSTREAM * a b"),
		viaAWS("sqs", "SendMessage", `{"QueueUrl":%q,"MessageBody":"m"}`, q)),
		need{access.OpWrite, access.Topic, q})
}

func readQueue(r *rand.Rand, q, _, _ string) modelRequest {
	return needing("read",
		pick(r, viaAMQP(amqpMethods(&wire.QueuePurge{Queue: []byte(q)})), viaHTTP("DELETE /api/queues/%2F/"+q+"/contents", ""),
			viaAMQP10(amqp10Manage("DELETE /queues/"+q+"/messages", nil)),
			viaHTTP("POST /purge", "name=%s", q), viaRedis("XRANGE "+q+" - +"),
			viaAWS("sqs", "ReceiveMessage", `{"QueueUrl":%q,"WaitTimeSeconds":0}`, q)),
		need{access.OpRead, access.Topic, q})
}

// setPolicy matches a name that no request uses, since the frozen protections refuse to create what a policy would route.
func setPolicy(r *rand.Rand, q, x, y string) modelRequest {
	name := pick(r, q, x) + "0"
	s := viaHTTP(fmt.Sprint("PUT /api/policies/%2F/p", r.Uint64()), `{"pattern":"^%s$","definition":{%q:%q}}`,
		name, pick(r, "alternate-exchange", "dead-letter-exchange"), y)
	return modelRequest{sent: s, what: "policy from " + name + " to " + y, exchanges: []string{y}, allowed: func(m *model, user string) bool {
		return m.maySetPolicy(user, name, y)
	}}
}

func setShovel(r *rand.Rand, q, x, _ string) modelRequest {
	const body = `{"value":{"src-uri":"amqp://","dest-uri":"amqp://","polylog-paused":true,"src-predeclared":true,"src-queue":%q,"dest-exchange":%q,"dest-exchange-key":%q}}`
	x, key := pick(r, x, ""), pick(r, modelQueues...)
	s := viaHTTP(fmt.Sprint("PUT /api/parameters/shovel/%2F/s", r.Uint64()), body, q, x, key)
	return modelRequest{
		sent:      s,
		what:      fmt.Sprintf("shovel from %s to %q with %s", q, x, key),
		exchanges: []string{x},
		allowed: func(m *model, user string) bool {
			return m.mayRoute(user, access.Topic, q, x, key)
		},
	}
}
