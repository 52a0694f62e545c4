package guardtest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

const unfit = "this node has a test"

// farewell is what the clients of a protocol receive from a node that is unfit to serve.
type farewell struct {
	// idle and waiting match all that a connection receives from the verdict until its end.
	idle, waiting string
	// request is one that any client may send. It is set for the protocols on HTTP, which refuse
	// a new connection with an answer.
	request []byte
}

const (
	noBytes     = `^$`
	amqpForced  = "\x00\x0a\x00\x32\x01\x40.CONNECTION_FORCED - " + unfit // connection.close, 320
	amqp10Force = `amqp:connection:forced.*` + unfit
	stompForced = `ERROR\n.*connection_forced.*` + unfit
	mqttMoved   = `^\x{fffd}.\x{fffd}.*` + unfit // see TestShedWithoutAMajority for the reason code
	http503     = `^HTTP/1.1 503 .*Connection: close\r\n.*` + unfit
)

var farewells = map[*protocol]farewell{
	&kafkaProtocol:  {idle: noBytes, waiting: noBytes},
	&amqpProtocol:   {idle: amqpForced, waiting: amqpForced},
	&amqp10Protocol: {idle: amqp10Force, waiting: amqp10Force},
	&stompProtocol:  {idle: stompForced, waiting: stompForced},
	&mqttProtocol:   {idle: mqttMoved, waiting: mqttMoved},
	&redisProtocol:  {idle: noBytes, waiting: `^-LOADING ` + unfit},
	&awsProtocol: {
		idle: noBytes, waiting: http503 + `|InternalFailureException.*` + unfit,
		request: awsRequest(&sqsService, "ListQueues", "{}", root, password),
	},
	&registryProtocol: {idle: noBytes, request: httpRequest("GET /subjects", "", "")},
	&connectProtocol:  {idle: noBytes, request: httpRequest("GET /connectors", "", "")},
	&sqlProtocol:      {idle: noBytes, waiting: `50300.*` + unfit, request: httpRequest("GET /info", "", "")},
	// Only the APIs that also have their own ports are shed here.
	&httpProtocol: {
		idle: noBytes, waiting: `50300.*` + unfit,
		request: httpRequest("POST /v1/sql/ksql", "", sqlBody("SHOW STREAMS;")),
	},
}

// shedClient is an open connection, and the pattern of its last bytes.
type shedClient struct {
	what string
	conn net.Conn
	want string
}

// TestUnfitNodeShedsEveryProtocol gives each protocol an idle client, and one in each operation that waits.
func TestUnfitNodeShedsEveryProtocol(t *testing.T) {
	t.Parallel()
	n := start(t)
	clients := append(n.waitingClients(), n.idleClients()...)
	n.Shedder().Shed(unfit)
	for _, c := range clients {
		if got := n.readToTheEnd(c.conn); !regexp.MustCompile("(?s)" + c.want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", c.what, got, c.want)
		}
	}
	for _, p := range protocols {
		n.wantRefused(p)
	}
	for _, path := range []string{"/livez", "/v1/queues", "/api/overview", "/v1/registry/subjects", "/v1/connect/connectors"} {
		n.acknowledged(n.askHTTP("GET "+path, ""), "200 ")
	}
	metrics := n.askHTTP("GET /metrics", "")
	for _, l := range n.Listening() {
		for _, counter := range []string{"shed", "refused"} {
			if !regexp.MustCompile(`polylog_connections_` + counter + `_total{protocol="` + l.Protocol + `"} [1-9]`).MatchString(metrics) {
				t.Errorf("no connection of %s counts as %s", l.Protocol, counter)
			}
		}
	}

	n.Shedder().Resume()
	n.idleClients()

	n.Shedder().Shed(unfit)
	n.Stop()
	if err := n.StopError(); err != nil {
		t.Error(err)
	}
}

// idleClients returns a client of each protocol that has been served, and now sends nothing.
func (n *node) idleClients() (all []shedClient) {
	for _, p := range protocols {
		f, ok := farewells[p]
		if !ok {
			n.t.Fatalf("farewells does not say how the clients of %s are shed", p.name)
		}
		c := n.connect(p, root)
		if f.request != nil {
			_, _ = c.Write(f.request)
			n.acknowledged(httpAnswer(c, nil), "200 ")
		}
		all = append(all, shedClient{p.name + ", idle", c, f.idle})
	}
	return all
}

func (n *node) waitingClients() (all []shedClient) {
	for i, r := range readers {
		user := fmt.Sprint("case", i)
		o, wait := r.objects[0](user), r.wait
		if r.protocol == &httpProtocol { // operators keep the console's live tail
			wait = waitInSQL("POST /v1/sql/query", "SELECT * FROM %s EMIT CHANGES")
		}
		o.create(n)
		n.addUser(user, topicRule(user, o.own, false))
		c := n.connect(r.protocol, user)
		wait(n, c, user, o)
		all = append(all, shedClient{r.protocol.name + ", " + r.name, c, farewells[r.protocol].waiting})
	}
	return all
}

// readToTheEnd returns what a connection receives until the server closes it.
func (n *node) readToTheEnd(c net.Conn) string {
	n.t.Helper()
	got, err := io.ReadAll(c)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		n.t.Fatalf("the connection stays open after %q", got)
	}
	return string(got)
}

// wantRefused checks that a new connection gets 503 or a reset. franz-go does not retry after an orderly close.
func (n *node) wantRefused(p *protocol) {
	n.t.Helper()
	if request := farewells[p].request; request != nil {
		c := n.connect(p, "")
		_, _ = c.Write(request)
		if got := n.readToTheEnd(c); !regexp.MustCompile("(?s)" + http503).MatchString(got) {
			n.t.Errorf("a new client of %s gets %q", p.name, got)
		}
		return
	}
	c, err := net.Dial("tcp", n.Address(cmp.Or(p.listener, p.name), false))
	if err == nil {
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(patience))
		_, err = c.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		n.t.Errorf("a new client of %s gets %v", p.name, err)
	}
}

// TestShedWithoutAMajority cuts the nodes from each other. Their clients must be shed, and after the cut
// their exclusive queues and wills must end as after any lost connection.
func TestShedWithoutAMajority(t *testing.T) {
	t.Parallel()
	c := startTrio(t)
	owner, publisher := c.consumeExclusiveQueue("private"), c.connectAsGuest()
	device := c.connectDevice("device")

	heal := sync.OnceFunc(c.network.Unlock)
	c.network.Lock()
	defer heal()
	c.until("publishers are blocked", c.Broker().Metadata.CutOff)
	_, _ = publisher.Write(amqpPublish("", "private"))
	for _, conn := range []net.Conn{owner, publisher} {
		if got := c.readToTheEnd(conn); !strings.Contains(got, "CONNECTION_FORCED - this node has no steady contact") {
			t.Errorf("an AMQP client gets %q", got)
		}
	}
	c.acknowledged(mqttAnswer(device, nil), "DISCONNECT 0x9c")
	c.wantRefused(&kafkaProtocol)

	heal()
	c.until("the node admits clients", func() bool { return strings.HasPrefix(c.askSQLPort(), "200 ") })
	c.until("the exclusive queue is deleted", func() bool { return c.Broker().Queue("", "private") == nil })
	c.until("the will is published", func() bool {
		found := make(chan bool, 1) // false also while the shard elects its leader
		c.Broker().MQTT.FindRetained("/", "device", "", func(page []mqttstore.Retained, _ string, _ error) { found <- len(page) > 0 })
		return <-found
	})
}

// Until a node knows that it is cut off, deleting an exclusive queue hangs, as it does on a hung disk.
func TestGoodbyeDoesNotWaitForTheBroker(t *testing.T) {
	t.Parallel()
	c := startTrio(t)
	owner := c.consumeExclusiveQueue("private")
	c.network.Lock()
	defer c.network.Unlock()
	c.Shedder().Shed(unfit)
	if got := c.readToTheEnd(owner); !strings.Contains(got, "CONNECTION_FORCED - "+unfit) {
		t.Errorf("the client gets %q", got)
	}
}

func (n *node) consumeExclusiveQueue(name string) net.Conn {
	c := n.connectAsGuest()
	consume := amqpMethods(&wire.QueueDeclare{Queue: []byte(name), Exclusive: true}, &wire.BasicConsume{Queue: []byte(name)})
	_, _ = c.Write(append(consume, amqpEnd...))
	n.acknowledged(amqpAnswer(c, nil), "basic.qos-ok")
	return c
}

func (n *node) connectAsGuest() net.Conn {
	c := n.connect(&amqpProtocol, "")
	n.acknowledged(amqpLogIn(c, "guest", "guest"), "basic.qos-ok")
	return c
}

// connectDevice connects an MQTT client whose will is retained on the topic of its name.
func (n *node) connectDevice(name string) net.Conn {
	m := mqttSession("", name)
	m.Password, m.HasWill = nil, true
	m.Will.Topic, m.Will.Payload, m.Will.Retain = []byte(name), []byte("gone"), true
	c := n.connect(&mqttProtocol, "")
	n.acknowledged(mqttAsk(c, mqttpackets.Connect(m)), mqttConnected)
	return c
}

func (n *node) askSQLPort() string {
	return n.ask(&sqlProtocol, n.connect(&sqlProtocol, ""), farewells[&sqlProtocol].request)
}
