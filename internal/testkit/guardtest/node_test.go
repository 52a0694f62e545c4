package guardtest

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/stallfree"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

const (
	// Both users have the same password. Each has an access key whose id is the user name and
	// whose secret is that password.
	root      = "root"
	powerless = "powerless"
	password  = "open-sesame"
	// Requests refer to the objects named by the constants topic, wide and queue. No request
	// refers to the name in the constant hidden, so no response to the user "powerless" may
	// mention it.
	topic  = "orders"
	wide   = "clicks" // has many partitions, so that describing it takes memory
	queue  = "jobs"
	hidden = "unmentionable"

	patience = time.Minute
)

// node is a server in this process, with its data in memory.
type node struct {
	*server.Server
	t         *testing.T
	auditFile string
	// node.target, if not "", is the name that generated requests use for every topic and
	// queue. No oversized requests are generated in that case.
	target string
}

// The method or returns n.target if it is set, and otherwise the usual name.
func (n *node) or(usual string) string { return cmp.Or(n.target, usual) }

func start(t *testing.T, adjust ...func(*config.Config)) *node {
	t.Helper()
	return startObserved(t, nil, adjust...)
}

// startObserved is start with a function for server.Options.Authorized.
func startObserved(t *testing.T, authorized func(access.Principal, access.Action), adjust ...func(*config.Config)) *node {
	t.Helper()
	const free = "127.0.0.1:0"
	c := config.Default()
	c.ListenOn(free)
	c.Cluster.Listen = free
	c.Data.Dir, c.Data.Shards, c.Log.AuditFile = "data", 2, filepath.Join(t.TempDir(), "audit.json")
	for _, f := range adjust {
		f(&c)
	}
	o := serverOptions(t, c, vfs.NewMem())
	o.Authorized = authorized
	s, err := server.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	n := &node{Server: s, t: t, auditFile: c.Log.AuditFile}
	n.define("PUT /v1/users/"+root, `{"password":%q,"tags":["administrator"]}`, password)
	n.define("PUT /v1/users/"+powerless, `{"password":%q}`, password)
	for user, pattern := range map[string]string{root: ".*", powerless: "^nothing$"} { // both may enter the vhost
		n.define("PUT /v1/users/"+user+"/permission", `{"configure":%q,"write":%[1]q,"read":%[1]q}`, pattern)
		n.define("POST /v1/access-keys", `{"id":%q,"user":%[1]q,"secret":%q}`, user, password)
	}
	n.restore()
	return n
}

// serverOptions returns the options of a test's server, which does not notice stalls of the process.
func serverOptions(t *testing.T, c config.Config, fs vfs.FS) server.Options {
	return server.Options{
		Config: c, Logger: testlog.New(t), FS: fs, Embedded: true, Clock: stallfree.Clock(), Scheduler: stallfree.Scheduler(),
	}
}

// define makes a request to the HTTP API as a trusted local client.
func (n *node) define(route, format string, args ...any) {
	n.t.Helper()
	answer := n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest(route, "", fmt.Sprintf(format, args...)))
	if !strings.HasPrefix(answer, "20") {
		n.t.Fatalf("%s: %s", route, answer)
	}
}

// restore creates the topics and queues that are missing. It also empties the queue, so that
// the memory measured for one request does not include large messages that an earlier request
// has left.
func (n *node) restore() {
	n.t.Helper()
	for _, name := range []string{queue, hidden + "-queue"} {
		if n.Broker().Metadata.Topic(name) == nil {
			n.define("PUT /v1/queues/"+name, `{"durable":true}`)
		}
	}
	for name, partitions := range map[string]int32{topic: 1, wide: 32, hidden: 1} {
		if n.Broker().Metadata.Topic(name) == nil {
			n.createTopic(name, partitions)
		}
	}
	if q := n.Broker().Queue("", queue); q != nil && q.Partition().Replica().Len() > 0 {
		n.await(func(done func(error)) { n.Broker().EmptyQueue(nil, q, done) })
	}
}

func (n *node) createTopic(name string, partitions int32) {
	n.t.Helper()
	n.await(func(done func(error)) {
		n.Broker().Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: name, Partitions: partitions, Replication: -1}},
			false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
}

// await waits for a call of the broker, which must succeed.
func (n *node) await(call func(done func(error))) {
	n.t.Helper()
	done := make(chan error, 1)
	call(func(err error) { done <- err })
	if err := <-done; err != nil {
		n.t.Fatal(err)
	}
}

// state returns a summary of the state that a refused request must not change.
func (n *node) state() string {
	shown := map[string]string{"users": fmt.Sprintf("%p", n.Broker().Metadata.UserSnapshot())}
	for _, name := range []string{topic, wide, queue} {
		if t := n.Broker().Metadata.Topic(name); t != nil {
			shown[name] = fmt.Sprint(t.UUID, t.Config, len(t.Partitions), t.Partitions[0].Replica().HighWatermark())
		}
	}
	return fmt.Sprint(shown)
}

// auditLog stops the server and returns its audit log.
func (n *node) auditLog() string {
	n.t.Helper()
	n.Stop()
	text, err := os.ReadFile(n.auditFile)
	if err != nil || strings.Contains(string(text), password) {
		n.t.Fatalf("the audit log is unreadable (%v), or has a password:\n%s", err, text)
	}
	return string(text)
}

// connect opens a connection and logs in as the given user. If the user name is "", it does not
// log in.
func (n *node) connect(p *protocol, user string) *net.TCPConn {
	n.t.Helper()
	c, err := net.Dial("tcp", n.Address(cmp.Or(p.listener, p.name), false))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(patience))
	if p.logIn != nil && user != "" {
		p.logIn(n, c, user)
	}
	return c.(*net.TCPConn)
}

// ask sends a request, returns its answer and closes the connection.
func (n *node) ask(p *protocol, c *net.TCPConn, request []byte) string {
	n.t.Helper()
	defer c.Close()
	began := time.Now()
	_, _ = c.Write(request) // the server may refuse before it has read everything
	answer := p.answer(c, request)
	if time.Since(began) > patience/2 {
		n.t.Fatalf("the server neither answers nor hangs up after %.200q", request)
	}
	return answer
}

// promised returns a list from internal/testkit/compat. Other tests keep it equal to the
// protocol's table of operations.
func (n *node) promised(list string) []string {
	n.t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "compat", list+".txt"))
	if err != nil {
		n.t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}
