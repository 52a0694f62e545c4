package guardtest

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// localAdmissions tries each way in that needs no password of a real user, and reports whether it is open.
func localAdmissions(n *node) map[string]bool {
	admitted := map[string]bool{}
	for name, x := range map[string]struct {
		*protocol
		request []byte
		success string
	}{
		"Kafka":                    {&kafkaProtocol, kafkaFrame(&kmsg.MetadataRequest{Version: 1}), "Brokers:"},
		"SQS":                      {&awsProtocol, awsRequest(&sqsService, "CreateQueue", `{"QueueName":"q"}`, "any", "any"), "^200 "},
		"/v1/":                     {&httpProtocol, httpRequest("GET /v1/users", "", ""), "^200 "},
		"/v1/management/":          {&httpProtocol, httpRequest("GET /v1/management/shovels", "", ""), "^200 "},
		"the metrics":              {&httpProtocol, httpRequest("GET /metrics", "", ""), "^200 "},
		"the console":              {&httpProtocol, httpRequest("GET /users", "", ""), "^200 "},
		"the registry":             {&registryProtocol, httpRequest("GET /subjects", "", ""), "^200 "},
		"SQL":                      {&sqlProtocol, httpRequest("POST /ksql", "", `{"ksql":"SHOW STREAMS;"}`), "^200 "},
		"Connect":                  {&connectProtocol, httpRequest("GET /connectors", "", ""), "^200 "},
		"guest in the HTTP server": {&httpProtocol, httpRequest("GET /api/users", basic("guest", "guest"), ""), "^200 "},
	} {
		admitted[name] = regexp.MustCompile(x.success).MatchString(n.ask(x.protocol, n.connect(x.protocol, ""), x.request))
	}
	c := n.connect(&redisProtocol, "")
	_, _ = c.Write(redisCommand("XLEN key"))
	reply := make([]byte, 1)
	_, _ = c.Read(reply)
	admitted["MQTT"] = strings.HasPrefix(mqttLogIn(n.connect(&mqttProtocol, ""), "", ""), mqttConnected)
	admitted["STOMP"] = strings.HasPrefix(stompLogIn(n.connect(&stompProtocol, ""), "", ""), "CONNECTED")
	admitted["AMQP 1.0"] = n.ask(&amqp10Protocol, n.connect(&amqp10Protocol, ""), amqp10Anonymous()) == amqp10Begun
	admitted["Redis"] = reply[0] == ':'
	for name, is := range logIns(n, "guest", "guest") {
		admitted["guest in "+name] = is
	}
	return admitted
}

// logIns reports whether each protocol with a session accepts a login.
func logIns(n *node, user, password string) map[string]bool {
	accepts := func(p *protocol, logIn func(net.Conn, string, string) string, success string) bool {
		return strings.Contains(logIn(n.connect(p, ""), user, password), success)
	}
	return map[string]bool{
		"Kafka":    accepts(&kafkaProtocol, kafkaLogIn, "ErrorCode:0 "),
		"AMQP":     accepts(&amqpProtocol, amqpLogIn, "basic.qos-ok"),
		"MQTT":     accepts(&mqttProtocol, mqttLogIn, mqttConnected),
		"STOMP":    accepts(&stompProtocol, stompLogIn, "CONNECTED"),
		"AMQP 1.0": accepts(&amqp10Protocol, amqp10LogIn, amqp10Begun),
		"Redis":    accepts(&redisProtocol, redisLogIn, "+OK"),
	}
}

// The server without the setting shows that each request is valid.
func TestRequireLogin(t *testing.T) {
	t.Parallel()
	for _, required := range []bool{false, true} {
		const free = "127.0.0.1:0"
		c := config.Default()
		c.ListenOn(free)
		c.Data.Dir, c.Data.Shards, c.Cluster.Listen, c.RequireLogin = "data", 2, free, required
		s, err := server.Start(t.Context(), serverOptions(t, c, vfs.NewMem()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Stop)
		if err := s.CreateFirstUser(root + ":" + password); err != nil {
			t.Fatal(err)
		}
		n := &node{Server: s, t: t}
		for way, admitted := range localAdmissions(n) {
			if admitted == required {
				t.Errorf("require-login=%t: %s admits a local client: %t", required, way, admitted)
			}
		}
		for name, accepted := range logIns(n, root, password) {
			if !accepted {
				t.Errorf("require-login=%t: %s refuses a user", required, name)
			}
		}
		// The management API publishes through an AMQP connection within the process.
		const message = `{"properties":{},"routing_key":"q","payload":"x","payload_encoding":"string"}`
		if answer := n.as(root, "POST /api/exchanges/%2F/amq.default/publish", message); !strings.HasPrefix(answer, "200 ") {
			t.Errorf("require-login=%t: a user's publish: %.300s", required, answer)
		}
		if answer := n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest("GET /readyz", "", "")); !strings.HasPrefix(answer, "200 ") {
			t.Errorf("require-login=%t: a probe: %.300s", required, answer)
		}
	}
}
