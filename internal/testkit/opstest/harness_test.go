package opstest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"html"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/cli"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/stallfree"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

// anyPort lets the system choose a free port on loopback.
const anyPort = "127.0.0.1:0"

// defaultTimeout is that of the command line. In an outage, a command must name the cause within this time.
const defaultTimeout = 10 * time.Second

// node is a server, with clients for its front ends. The clients fail the test t.
type node struct {
	t *testing.T
	*server.Server
	// login is "name:password", or "" for a trusted local client.
	login string
	// commandTime bounds a command line, not counting stalls. Default: a minute.
	commandTime time.Duration
}

// everywhere runs the tests as subtests on a single node, and at a follower of a cluster of
// three. The tests share the servers, so each must use names of its own.
func everywhere(t *testing.T, tests map[string]func(*node)) {
	onBoth(t, func(*config.Config) {}, func(n *node) {
		for name, test := range tests {
			n.t.Run(name, func(t *testing.T) { test(&node{t: t, Server: n.Server}) })
		}
	})
}

// onBoth runs a test on a single node and at a follower. change sets up the first node. Both run at
// once, also beyond the limit of -parallel, because they mostly wait for the servers' timers. With
// POLYLOG_TEST_GATEWAY the test runs at a gateway instead.
func onBoth(t *testing.T, change func(*config.Config), test func(*node)) {
	if brokertest.AtGateway() {
		t.Run("gateway", func(t *testing.T) { test(gatewayOf(startNode(t, "", change))) })
		return
	}
	var both sync.WaitGroup
	both.Go(func() { t.Run("single", func(t *testing.T) { test(startNode(t, "", change)) }) })
	both.Go(func() { t.Run("follower", func(t *testing.T) { test(followerOf(startNode(t, "", change))) }) })
	both.Wait()
}

// single starts a node that listens for all protocols.
func single(t *testing.T) *node { return startNode(t, "") }

func startNode(t *testing.T, invitation string, changes ...func(*config.Config)) *node {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Cluster.Listen, c.Cluster.Join = "data", 2, anyPort, invitation
	c.ListenOn(anyPort)
	for _, change := range changes {
		change(&c)
	}
	s, err := server.Start(t.Context(), serverOptions(t, c, vfs.NewMem()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return &node{t: t, Server: s}
}

// serverOptions returns the options of a test's server, which does not notice stalls of the process.
func serverOptions(t *testing.T, c config.Config, fs vfs.FS) server.Options {
	return server.Options{
		Config: c, Logger: testlog.New(t), Version: "test", FS: fs, Embedded: true,
		Clock: stallfree.Clock(), Scheduler: stallfree.Scheduler(),
	}
}

// invitation returns a token with which a node can join.
func (n *node) invitation() string {
	n.t.Helper()
	token, err := n.Members().Invite(n.t.Context(), membership.Addresses{Listen: anyPort})
	if err != nil {
		n.t.Fatal(err)
	}
	return token.String()
}

// gatewayOf adds a gateway to a node's cluster.
func gatewayOf(n *node) *node {
	return startNode(n.t, n.invitation(), func(c *config.Config) { c.Cluster.Gateway = true })
}

// follower starts a cluster of three nodes, and returns a node that leads no shard.
func follower(t *testing.T) *node { return followerOf(single(t)) }

// followerOf adds two nodes to a single one, and returns a node that leads no shard.
func followerOf(first *node) *node {
	t := first.t
	t.Helper()
	var last *node
	all := []*node{first}
	for range 2 {
		last = startNode(t, first.invitation())
		all = append(all, last)
	}
	t.Cleanup(func() { stopAll(all...) })
	last.eventually("the cluster is healthy", func() bool {
		status := last.Members().Status()
		health, _ := status.Health()
		return health == "ok" && len(status.Nodes) == 3
	})
	// On a busy machine the other nodes can miss the deadline for confirming a majority.
	last.eventually("the node is drained", func() bool { return last.Members().DrainNode(t.Context(), last.Broker().NodeID()) == nil })
	return last
}

// stopAll stops nodes together. Stopped one by one, the last two would each wait for the majority to return.
func stopAll(nodes ...*node) {
	var stopped sync.WaitGroup
	for _, n := range nodes {
		stopped.Go(n.Stop)
	}
	stopped.Wait()
}

// as returns the same node with clients that log in as "name:password".
func (n *node) as(login string) *node { return &node{n.t, n.Server, login, n.commandTime} }

// eventually polls until the condition holds. It fails the test after a minute.
func (n *node) eventually(what string, holds func() bool) {
	n.t.Helper()
	poll, limit := time.NewTicker(20*time.Millisecond), time.After(time.Minute)
	defer poll.Stop()
	for !holds() {
		select {
		case <-poll.C:
		case <-limit:
			n.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// contains fails the test unless text contains all the parts.
func (n *node) contains(text string, parts ...string) {
	n.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			n.t.Errorf("%q is not in:\n%.8000s", part, text)
		}
	}
}

// request sends an HTTP request to the listener of a protocol, and follows redirects. The
// headers are pairs of name and value.
func (n *node) request(protocol, method, path, body string, headers ...string) (status int, response string) {
	n.t.Helper()
	r, err := http.NewRequestWithContext(n.t.Context(), method, "http://"+n.Address(protocol, false)+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	if name, password, ok := strings.Cut(n.login, ":"); ok {
		r.SetBasicAuth(name, password)
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Do(r)
	if err != nil {
		n.t.Fatal(err)
	}
	defer answer.Body.Close()
	all, err := io.ReadAll(answer.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	return answer.StatusCode, string(all)
}

// succeeded returns the response, and ends the test unless the status is 2xx.
func (n *node) succeeded(what string, status int, response string) string {
	n.t.Helper()
	if status/100 != 2 {
		n.t.Fatalf("%s: status %d\n%.8000s", what, status, response)
	}
	return response
}

// tryAPI sends a JSON body, which may be "", to a path such as "/v1/queues".
func (n *node) tryAPI(method, path, body string) (status int, response string) {
	n.t.Helper()
	return n.request("http", method, path, body, "Content-Type", "application/json")
}

// api is like tryAPI for a request that must succeed.
func (n *node) api(method, path, body string) string {
	n.t.Helper()
	status, response := n.tryAPI(method, path, body)
	return n.succeeded(method+" "+path, status, response)
}

// decoded parses the JSON that the API or the command line returned.
func decoded[T any](n *node, text string) (v T) {
	n.t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		n.t.Fatalf("%v in %.2000s", err, text)
	}
	return v
}

// form encodes pairs of name and value.
func form(pairs ...string) string {
	values := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		values.Add(pairs[i], pairs[i+1])
	}
	return values.Encode()
}

// page gets a page of the console, such as "/queue", with pairs of query parameter and value. It
// returns the HTML with its entities unescaped.
func (n *node) page(path string, pairs ...string) string {
	n.t.Helper()
	status, page := n.request("http", http.MethodGet, path+"?"+form(pairs...), "", "Accept", "text/html")
	return n.succeeded(path, status, html.UnescapeString(page))
}

// trySubmit posts a form of the console, and returns the resulting page as node.page does.
func (n *node) trySubmit(path string, pairs ...string) (status int, page string) {
	n.t.Helper()
	status, page = n.request("http", http.MethodPost, path, form(pairs...),
		"Accept", "text/html", "Content-Type", "application/x-www-form-urlencoded")
	return status, html.UnescapeString(page)
}

// submit is like trySubmit for a form that must succeed.
func (n *node) submit(path string, pairs ...string) string {
	n.t.Helper()
	status, page := n.trySubmit(path, pairs...)
	return n.succeeded(path, status, page)
}

// tryCLI runs a command line against the node.
func (n *node) tryCLI(stdin string, args ...string) (stdout, stderr string, code int) {
	var out, errs bytes.Buffer
	app := &cli.App{Version: "test", In: strings.NewReader(stdin), Out: &out, Err: &errs, Environ: []string{
		"POLYLOG_BROKERS=" + n.Address("kafka", false), "POLYLOG_HTTP=" + n.Address("http", false), "POLYLOG_USER=" + n.login,
	}}
	app.HTTPTimeout = time.Minute // this timeout counts stalls
	ctx, cancel := stallfree.Scheduler().WithTimeout(n.t.Context(), cmp.Or(n.commandTime, time.Minute))
	defer cancel()
	code = app.Run(ctx, args)
	return out.String(), errs.String(), code
}

// cli runs a command that must succeed, and returns its standard output.
func (n *node) cli(args ...string) string {
	n.t.Helper()
	out, errs, code := n.tryCLI("", args...)
	if code != 0 {
		n.t.Fatalf("polylog %s: exit %d, %s", strings.Join(args, " "), code, errs)
	}
	return out
}

// aws sends a request that must succeed to an action such as "AmazonSQS.CreateQueue" or
// "Kinesis_20131202.CreateStream".
func (n *node) aws(target, body string) string {
	n.t.Helper()
	status, response := n.as("").request("aws", http.MethodPost, "/", body,
		"X-Amz-Target", target, "Content-Type", "application/x-amz-json-1.0")
	return n.succeeded(target, status, response)
}

func TestFrontEndsAnswer(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){"a queue of SQS is listed": func(n *node) {
		n.aws("AmazonSQS.CreateQueue", `{"QueueName":"first"}`)
		n.submit("/new-queue", "name", "second")
		n.contains(n.page("/queues"), "first", "second")
		n.contains(n.cli("queue", "list"), "first", "second")
		if list := decoded[[]struct{ Name string }](n, n.api("GET", "/v1/queues", "")); len(list) != 2 {
			n.t.Errorf("the API lists %v", list)
		}
	}})
}
