package guardtest

import (
	"cmp"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
)

func TestFailedLoginsAreDelayedAndAudited(t *testing.T) {
	t.Parallel()
	n, service := start(t), sqs.New(sqs.Options{})
	const guess = password + "?" // contains the password, which auditLog checks is never logged
	asking := func(request []byte) func(net.Conn, string, string) string {
		return func(c net.Conn, _, _ string) string { return n.ask(&httpProtocol, c.(*net.TCPConn), request) }
	}
	cases := []struct {
		*protocol
		mechanism, answer string
		logIn             func(c net.Conn, user, password string) string
	}{
		{&kafkaProtocol, "PLAIN", "ErrorCode:58 ", kafkaLogIn},
		{&amqpProtocol, "PLAIN", "ACCESS_REFUSED", amqpLogIn},
		{&amqp10Protocol, "PLAIN", "sasl-outcome 1", amqp10LogIn},
		{&stompProtocol, "PLAIN", "Bad CONNECT", stompLogIn},
		{&mqttProtocol, "PLAIN", "CONNACK 0x86", mqttLogIn},
		{&redisProtocol, "AUTH", "-WRONGPASS", redisLogIn},
		{&awsProtocol, "signature", "InvalidSignature", asking(awsRequest(&service, "ListQueues", "{}", root, guess))},
		{&httpProtocol, "Basic", "401", asking(httpRequest("GET /v1/users", basic(root, guess), ""))},
		{&httpProtocol, "Basic", "401", asking(httpRequest("GET /api/users", basic(root, guess), ""))},
		{&httpProtocol, "form", "401", asking(httpRequest("POST /login", "Content-Type: application/x-www-form-urlencoded\r\n", "user=root&password="+guess))},
	}
	for _, c := range cases {
		began := time.Now() // checked only as a lower bound, so load cannot break it
		answer := c.logIn(n.connect(c.protocol, ""), root, guess)
		if took := time.Since(began); !strings.Contains(answer, c.answer) || strings.Contains(answer, guess) || took < 100*time.Millisecond {
			t.Errorf("%s %s, after %v: %.300q", c.name, c.mechanism, took, answer)
		}
		_ = n.connect(c.protocol, root).Close() // the user is not locked out
	}
	log := n.auditLog()
	for _, c := range cases {
		line := `"login-failed","protocol":"` + cmp.Or(c.auditedAs, c.name) + `","client":"127.0.0.1","user":"root","operation":"` + c.mechanism
		if !strings.Contains(log, line) {
			t.Errorf("no %s in\n%s", line, log)
		}
	}
}

// creation holds a request that creates a topic or queue, and the line that the request must
// add to the audit log.
type creation struct {
	*protocol
	request []byte
	line    string
}

func creations() []creation {
	service := sqs.New(sqs.Options{})
	return []creation{
		{&kafkaProtocol, createTopic("new-k", false), `"CreateTopics","target":"topic 'new-k'"}`},
		{&amqpProtocol, append(wire.AppendMethod(nil, 1, &wire.QueueDeclare{Queue: []byte("new-a"), Durable: true}), amqpEnd...), `"queue.declare","target":"queue 'new-a'"}`},
		{&redisProtocol, redisCommand("XADD new-r * k v"), `"XADD","target":"topic 'new-r'"}`},
		{&awsProtocol, awsRequest(&service, "CreateQueue", `{"QueueName":"new-s"}`, root, password), `"sqs:CreateQueue","target":"topic 'new-s'"}`},
		{&httpProtocol, httpRequest("PUT /api/queues/%2F/new-h", basic(root, password), `{"durable":true}`), `"PUT /api/queues/%2F/new-h"}`},
		{&amqp10Protocol, amqp10Manage("PUT /queues/new-m", nil), `"queue.declare","target":"queue 'new-m'"}`},
		{&stompProtocol, stompRequest("SUBSCRIBE|destination:/queue/new-t"), `"queue.declare","target":"queue 'new-t'"}`},
	}
}

func createTopic(name string, validateOnly bool) []byte {
	return kafkaFrame(&kmsg.CreateTopicsRequest{
		Version: 4, ValidateOnly: validateOnly, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}},
	})
}

func TestChangesAreAudited(t *testing.T) {
	t.Parallel()
	n := start(t)
	all := append(creations(),
		creation{&kafkaProtocol, createTopic(topic, false), `"CreateTopics","target":"topic 'orders'","error":"the response has the error codes [36]"}`},
		creation{&httpProtocol, httpRequest("PATCH /v1/topics/"+topic, basic(root, password), `{"partitions":2}`), `"PATCH /v1/topics/orders"}`},
		creation{&httpProtocol, httpRequest("POST /v1/backup/cuts", basic(root, password), ""), `"POST /v1/backup/cuts","error":"409 Conflict"}`},
		creation{&httpProtocol, httpRequest("POST /v1/backup/verify", basic(root, password), ""), ""},
		creation{&kafkaProtocol, createTopic("dry-run", true), ""},
		creation{&amqpProtocol, creations()[1].request, ""}, // the queue exists by now
		creation{&redisProtocol, creations()[2].request, ""},
	)
	for _, c := range all {
		n.ask(c.protocol, n.connect(c.protocol, root), c.request)
	}
	log := n.auditLog()
	for _, c := range all {
		if c.line == "" {
			continue
		}
		before, after, found := strings.Cut(log,
			`"change","protocol":"`+cmp.Or(c.auditedAs, c.name)+`","client":"127.0.0.1","user":"root","operation":`+c.line)
		log = before + after
		if !found {
			t.Errorf("the audit log lacks %s", c.line)
		}
	}
	if strings.Contains(log, `"user":"root"`) {
		t.Errorf("the audit log has more:\n%s", log)
	}
}

func TestRulesForAnAddressHoldInEveryProtocol(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.define("POST /v1/rules", `[{"principal":"root","permission":"deny","operation":"all","host":"127.0.0.1","resource":"topic","name":"*"}]`)
	n.define("PUT /v1/users/root", `{"password":%q,"tags":["management"]}`, password) // an administrator may create any topic
	for _, c := range creations() {
		if answer := n.ask(c.protocol, n.connect(c.protocol, root), c.request); !c.refusal.MatchString(answer) {
			t.Errorf("%s: %.300q", c.name, answer)
		}
	}
}
