package opstest

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
)

func TestAccess(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"users": userParity, "ACLs": aclParity, "tokens": tokenParity, "access keys": accessKeyParity, "quotas": quotaParity,
		"vhosts": vhostParity, "connections": connectionParity, "cluster": clusterParity, "rights": administrationRights,
	})
}

// listing is a list as the three front ends show it.
type listing struct {
	path, page string
	command    []string
}

// shows checks whether the three front ends list the given texts. If the parameter want is
// true, each front end must list all the texts; otherwise it must list none.
func (l listing) shows(n *node, want bool, texts ...string) {
	n.t.Helper()
	api := fmt.Sprint(decoded[any](n, n.api("GET", l.path, "")))
	for front, output := range map[string]string{"API": api, "console": n.page(l.page), "command line": n.cli(l.command...)} {
		for _, text := range texts {
			if strings.Contains(output, text) != want {
				n.t.Errorf("the %s shows %q: %v, want %v, in:\n%.6000s", front, text, !want, want, output)
			}
		}
	}
}

// addUser creates a user whose password is "secret".
func (n *node) addUser(name string, tags ...string) {
	n.t.Helper()
	n.submit("/put-user", "user", name, "password", "secret", "tags", strings.Join(tags, ","))
}

// secretOf returns the secret that a page of the console shows.
func secretOf(page string) string {
	return strings.Join(regexp.MustCompile(`(?s)id="secret"[^>]*>(.*?)</pre>`).FindStringSubmatch(page)[1:], "")
}

func userParity(n *node) {
	users := listing{"/v1/users", "/users", []string{"user", "list"}}
	permissions := listing{"/v1/users", "/users", []string{"permission", "list"}}
	names := []string{"a/b:ü1", "<b>u2", "u3 é"}
	n.addUser(names[0])
	if _, errs, code := n.tryCLI("secret\n", "user", "create", names[1]); code != 0 {
		n.t.Fatal(errs)
	}
	n.api("PUT", "/v1/users/"+url.PathEscape(names[2]), `{"password":"secret"}`)
	users.shows(n, true, names...)

	n.submit("/permit", "user", names[0], "in", "/", "read", "^one")
	n.cli("permission", "set", names[1], "--only", "--read", "^two")
	n.api("PUT", "/v1/users/"+url.PathEscape(names[2])+"/permission", `{"read":"^three"}`)
	permissions.shows(n, true, "^one", "^two", "^three")
	n.submit("/permit", "user", names[1], "in", "/")
	n.cli("permission", "clear", names[2])
	n.api("DELETE", "/v1/users/"+url.PathEscape(names[0])+"/permission", "")
	permissions.shows(n, false, "^one", "^two", "^three")

	n.submit("/delete-user", "user", names[2])
	n.cli("user", "delete", names[0])
	n.api("DELETE", "/v1/users/"+url.PathEscape(names[1]), "")
	users.shows(n, false, names...)
}

func aclParity(n *node) {
	acls := listing{"/v1/rules", "/acls", []string{"permission", "rules"}}
	denial := func(name string) string {
		return `{"principal":"ann","permission":"deny","operation":"read","resource":"topic","pattern":"regex","name":"` + name + `"}`
	}
	save := func(old, name string) {
		n.submit("/put-acl", "old", old, "principal", "ann", "permission", "deny",
			"operation", "read", "resource", "topic", "pattern", "regex", "name", name, "host", "*")
	}
	save("", "orders:eu")
	n.cli("permission", "deny", "ann", "read", "--regex", "--topic", "orders:us")
	n.api("POST", "/v1/rules", "["+denial("orders:jp")+"]")
	save(denial("orders:eu"), "orders:eu") // saving an unchanged ACL must keep it
	acls.shows(n, true, "orders:eu", "orders:us", "orders:jp")
	for _, r := range decoded[[]apitypes.Rule](n, n.api("GET", "/v1/rules", "")) {
		want := apitypes.Rule{
			Principal:  "ann",
			Permission: "deny",
			Operation:  "read",
			Resource:   "topic",
			Pattern:    "regex",
			Name:       r.Name,
			Host:       "*",
		}
		if r != want {
			n.t.Errorf("got %+v, want %+v", r, want)
		}
	}
	save(denial("orders:us"), "orders:br")
	acls.shows(n, true, "orders:br")
	n.submit("/delete-acl", "old", denial("orders:jp"))
	n.cli("permission", "undeny", "ann", "read", "--regex", "--topic", "orders:br")
	n.api("POST", "/v1/rules/remove", "["+denial("orders:eu")+"]")
	acls.shows(n, false, "orders:")
}

func tokenParity(n *node) {
	tokens := listing{"/v1/tokens", "/credentials", []string{"token", "list"}}
	n.addUser("script", "administrator")
	secrets := []string{
		secretOf(n.submit("/new-token", "user", "script", "purpose", "note-1", "days", "3")),
		strings.TrimSpace(n.cli("token", "create", "script", "--note", "note-2")),
		decoded[apitypes.Token](n, n.api("POST", "/v1/tokens", `{"user":"script","note":"note-3"}`)).Secret,
	}
	for _, secret := range secrets {
		n.as("script:"+secret).api("GET", "/v1/users", "")
	}
	tokens.shows(n, true, "note-1", "note-2", "note-3")
	tokens.shows(n, false, secrets...)
	list := decoded[[]apitypes.Token](n, n.api("GET", "/v1/tokens", ""))
	n.submit("/delete-token", "name", list[0].ID)
	n.cli("token", "delete", list[1].ID)
	n.api("DELETE", "/v1/tokens/"+list[2].ID, "")
	tokens.shows(n, false, "note-")
}

func accessKeyParity(n *node) {
	keys := listing{"/v1/access-keys", "/credentials", []string{"access-key", "list"}}
	n.addUser("signer")
	n.contains(secretOf(n.submit("/new-access-key", "user", "signer", "in", "/", "id", "KEYONE")),
		"AWS_ACCESS_KEY_ID=KEYONE\nAWS_SECRET_ACCESS_KEY=")
	n.cli("access-key", "create", "signer", "--id", "KEYTWO")
	secret := decoded[apitypes.NewAccessKey](n, n.api("POST", "/v1/access-keys", `{"user":"signer","id":"KEYTHREE"}`)).Secret
	keys.shows(n, true, "KEYONE", "KEYTWO", "KEYTHREE")
	keys.shows(n, false, secret)
	n.submit("/delete-access-key", "name", "KEYTWO")
	n.cli("access-key", "delete", "KEYTHREE")
	n.api("DELETE", "/v1/access-keys/KEYONE", "")
	keys.shows(n, false, "KEYONE", "KEYTWO", "KEYTHREE")
}

func quotaParity(n *node) {
	quotas := listing{"/v1/quotas", "/quotas", []string{"quota", "list"}}
	n.submit("/put-quota", "user", "q1", "client-id", "<default>", "producer_byte_rate", "711711", "consumer_byte_rate", "744744")
	n.cli("quota", "set", "--name", "user=q2", "--default", "client-id", "producer_byte_rate=722722", "consumer_byte_rate=755755")
	n.api("POST", "/v1/quotas", `{"entity":{"user":"q3","client-id":""},"set":{"producer_byte_rate":733733,"consumer_byte_rate":766766}}`)
	quotas.shows(n, true, "711711", "722722", "733733", "744744", "755755", "766766")

	n.submit("/put-quota", "entity", `{"user":"q2","client-id":""}`,
		"had", "producer_byte_rate consumer_byte_rate", "producer_byte_rate", "722722")
	n.cli("quota", "delete", "--name", "user=q3", "--default", "client-id", "consumer_byte_rate")
	n.api("POST", "/v1/quotas", `{"entity":{"user":"q1","client-id":""},"remove":["consumer_byte_rate"]}`)
	quotas.shows(n, true, "711711", "722722", "733733")
	quotas.shows(n, false, "744744", "755755", "766766")

	n.submit("/delete-quota", "entity", `{"user":"q3","client-id":""}`)
	n.cli("quota", "delete", "--name", "user=q1", "--default", "client-id")
	n.api("POST", "/v1/quotas/remove", `{"user":"q2","client-id":""}`)
	quotas.shows(n, false, "711711", "722722", "733733")

	status, _ := n.trySubmit("/put-quota", "ip", "127.0.0.1", "producer_byte_rate", "1")
	if _, errs, code := n.tryCLI("", "quota", "delete", "--name", "user=q1"); status != 400 || code != 4 {
		n.t.Errorf("an invalid quota gives status %d; an unknown one exit %d, %s", status, code, errs)
	}
}

func vhostParity(n *node) {
	vhosts := listing{"/v1/tenants", "/vhosts", []string{"vhost", "list"}}
	names := []string{"eu/one", "два", "<i>three"}
	path := func(i int) string { return "/v1/tenants/" + url.PathEscape(names[i]) }
	n.submit("/put-vhost", "name", names[0], "queue-type", "quorum")
	n.cli("vhost", "create", names[1], "--queue-type", "quorum")
	n.api("PUT", path(2), `{"queueType":"quorum"}`)
	n.submit("/protect-vhost", "name", names[0], "protected", "true")
	n.cli("vhost", "protect", names[1])
	n.api("PUT", path(2)+"/protection", "")
	vhosts.shows(n, true, names...)
	list := decoded[[]apitypes.Tenant](n, n.cli("vhost", "list", "-o", "json"))
	for _, name := range names {
		if !slices.Contains(list, apitypes.Tenant{Name: name, QueueType: "quorum", Protected: true}) {
			n.t.Errorf("%s differs in %+v", name, list)
		}
	}
	if status, _ := n.trySubmit("/delete-vhost", "name", names[0], "confirm", names[0]); status != 409 {
		n.t.Errorf("deleting a protected vhost gives status %d", status)
	}
	n.submit("/protect-vhost", "name", names[1])
	n.cli("vhost", "unprotect", names[2])
	n.api("DELETE", path(0)+"/protection", "")
	if status, _ := n.trySubmit("/delete-vhost", "name", names[2], "confirm", "other"); status != 400 {
		n.t.Errorf("a wrong confirmation gives status %d", status)
	}
	n.submit("/delete-vhost", "vhost", names[2], "name", names[2], "confirm", names[2])
	n.cli("vhost", "delete", names[0])
	n.api("DELETE", path(1), "")
	vhosts.shows(n, false, names...)
}

// openConnection connects to a listener and waits for the answer to a request. It returns the
// connection's name, and a function that waits until the server closes the connection.
func (n *node) openConnection(protocol string) (name string, awaitClose func()) {
	n.t.Helper()
	conn, err := net.Dial("tcp", n.Address(protocol, false))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	request := map[string]string{
		"kafka": "\x00\x00\x00\x0d\x00\x12\x00\x00\x00\x00\x00\x01\x00\x03app", // ApiVersions v0
		"redis": "PING\r\n", "aws": "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
	}[protocol]
	_, err = io.WriteString(conn, request)
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return conn.LocalAddr().String() + " -> " + conn.RemoteAddr().String(), func() { _, _ = io.Copy(io.Discard, conn) }
}

func connectionParity(n *node) { closeEverywhere(n, n) }

// closeEverywhere opens connections to one node (the parameter at), and lists and closes them
// through the front ends of node n.
func closeEverywhere(n, at *node) {
	connections := listing{"/v1/connections", "/connections", []string{"connection", "list"}}
	for _, protocol := range []string{"kafka", "redis", "aws"} {
		for _, closeIt := range []func(name string){
			func(name string) { n.contains(n.submit("/close", "connection", name), "was closed") },
			func(name string) { n.cli("connection", "close", name) },
			func(name string) { n.api("DELETE", "/v1/connections/"+url.PathEscape(name), "") },
		} {
			name, awaitClose := at.openConnection(protocol)
			address, _, _ := strings.Cut(name, " ")
			connections.shows(n, true, address)
			n.contains(n.cli("connection", "list", "--protocol", protocol), name)
			closeIt(name)
			awaitClose()
		}
	}
	conn, err := at.AMQP().Connect(n.t.Context(), &client.Login{Vhost: "/", Mechanisms: []string{client.Inside}, Name: "bill\x1b[2J\ning"})
	if err != nil {
		n.t.Fatal(err)
	}
	defer conn.Abort()
	n.contains(n.cli("connection", "list"), `bill\u001b[2J\u000aing`)
	list := decoded[[]apitypes.Connection](n, n.cli("connection", "list", "--protocol", "amqp", "-o", "json"))
	if len(list) != 1 || list[0].GivenName != "bill\x1b[2J\ning" || list[0].Node != uint64(at.Broker().NodeID()) {
		n.t.Fatalf("the AMQP connections are %+v", list)
	}
	n.cli("connection", "close", list[0].Name)
	if _, _, err := conn.Next(); err == nil {
		n.t.Error("the AMQP client is still connected")
	}
}

func TestASecondNodeJoinsAndItsConnectionsAreManaged(t *testing.T) {
	t.Parallel()
	first := single(t)
	command := strings.Fields(secretOf(first.submit("/invite-node", "listen", anyPort)))
	second := startNode(t, command[len(command)-1])
	first.contains(first.submit("/reset-clock"), "Log time follows the clock")
	first.contains(first.submit("/finish-upgrade"), "The upgrade is final")
	first.eventually("both nodes know each other", func() bool { return len(first.Broker().Nodes()) == 2 })
	closeEverywhere(first, second)
}

func clusterParity(n *node) {
	c := decoded[apitypes.Cluster](n, n.api("GET", "/v1/cluster", ""))
	texts := []string{c.ID}
	for _, member := range c.Nodes {
		texts = append(texts, member.Address)
	}
	listing{"/v1/cluster", "/cluster", []string{"cluster", "status"}}.shows(n, true, texts...)
	if len(c.Nodes) > 1 {
		id := fmt.Sprint(c.Node)
		n.contains(n.submit("/drain-node", "name", id), "leads nothing")
		n.contains(n.cli("cluster", "drain", id), "leads nothing")
		n.api("POST", "/v1/cluster/nodes/"+id+"/drain", "")
	}
	console, _ := n.trySubmit("/drain-node", "name", "99")
	api, _ := n.tryAPI("POST", "/v1/cluster/nodes/99/drain", "")
	if _, _, code := n.tryCLI("", "cluster", "drain", "99"); console != 404 || api != 404 || code != 4 {
		n.t.Errorf("draining an unknown node gives %d in the console, %d in the API and exit %d", console, api, code)
	}
	console, _ = n.trySubmit("/retire-node", "name", "99")
	api, _ = n.tryAPI("POST", "/v1/cluster/nodes/99/retire", "")
	if _, _, code := n.tryCLI("", "cluster", "retire", "99"); console != 404 || api != 404 || code != 4 {
		n.t.Errorf("retiring an unknown node gives %d in the console, %d in the API and exit %d", console, api, code)
	}
	console, _ = n.trySubmit("/keep-node", "name", "99")
	api, _ = n.tryAPI("DELETE", "/v1/cluster/nodes/99/retire", "")
	if _, _, code := n.tryCLI("", "cluster", "retire", "99", "--cancel"); console != 404 || api != 404 || code != 4 {
		n.t.Errorf("keeping an unknown node gives %d in the console, %d in the API and exit %d", console, api, code)
	}
	console, _ = n.trySubmit("/move-shard", "name", "1", "from", "1", "to", "2")
	api, _ = n.tryAPI("POST", "/v1/cluster/shards/1/move", `{"from":1,"to":2}`)
	if _, _, code := n.tryCLI("", "cluster", "move", "1", "--from", "1", "--to", "2"); console != 409 || api != 409 || code != 5 {
		n.t.Errorf("a move that is impossible gives %d in the console, %d in the API and exit %d", console, api, code)
	}
	for path, body := range map[string]string{"x": `{"from":1,"to":2}`, "1": `{"from":1}`, "2": `{"from":1,"to":4294967298}`} {
		if status, _ := n.tryAPI("POST", "/v1/cluster/shards/"+path+"/move", body); status != 400 {
			n.t.Errorf("moving shard %s with %s gives status %d", path, body, status)
		}
	}
	_, errs, code := n.tryCLI("", "cluster", "safe-to-stop", "--rack", "eu/../1")
	if code != 4 || !strings.Contains(errs, "no node is in that rack") {
		n.t.Errorf("an unknown rack gives exit %d, %s", code, errs)
	}
	if _, errs, code := n.tryCLI("", "cluster", "recover", "--shard", "99"); code != 4 || !strings.Contains(errs, "the last one is 2") {
		n.t.Errorf("an unknown shard gives exit %d, %s", code, errs)
	}
}

func administrationRights(n *node) {
	n.addUser("watcher", "monitoring")
	n.addUser("manager", "management")
	n.addUser("plain")
	for _, path := range []string{
		"/acls", "/credentials", "/quotas", "/vhosts", "/cluster", "/storage", "/v1/rules", "/v1/tokens", "/v1/quotas", "/v1/tier", "/v1/backup",
	} {
		if status, _ := n.as("watcher:secret").tryAPI("GET", path, ""); status != 403 {
			n.t.Errorf("%s gives a monitoring user status %d", path, status)
		}
	}
	name, _ := n.openConnection("redis")
	address, _, _ := strings.Cut(name, " ")
	n.contains(n.as("watcher:secret").api("GET", "/v1/connections", ""), address)
	if list := n.as("manager:secret").api("GET", "/v1/connections", ""); strings.Contains(list, address) {
		n.t.Errorf("a management user sees another user's connection: %s", list)
	}
	for login, want := range map[string]int{"manager:secret": 404, "plain:secret": 403} {
		if status, _ := n.as(login).tryAPI("DELETE", "/v1/connections/"+url.PathEscape(name), ""); status != want {
			n.t.Errorf("%s closes another user's connection: status %d, want %d", login, status, want)
		}
	}
}

func TestCommandsAfterGuestIsDeleted(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.submit("/delete-user", "user", "guest")
	n.cli("connection", "list")
	n.cli("shovel", "list")
	n.cli("federation", "list")
	n.cli("queue", "create", "kept")
	n.cli("binding", "create", "amq.fanout", "kept")
	n.cli("exchange", "publish", "amq.fanout", "--whole")
	n.eventually("the message arrives", func() bool { return n.queue("kept").Ready == 1 })
	n.cli("shovel", "set", "mover", "src-uri=amqp://", "src-queue=kept", "dest-uri=amqp://", "dest-queue=moved")
	n.cli("shovel", "delete", "mover")
	if _, errs, code := n.tryCLI(n.cli("definitions", "export"), "definitions", "import", "-"); code != 0 {
		t.Fatal(errs)
	}
	n.answers("GET", "/api/definitions", "", 401, "Login failed")
	n.answers("GET", "/v1/management/users", "", 404, "Not Found")
	n.as("nobody:wrong").answers("GET", "/v1/management/definitions", "", 401, "Login failed")
	for _, path := range []string{"/v1/users", "/v1/management/definitions"} {
		if status, _ := n.request("http", "GET", path, "", "X-Forwarded-For", "192.0.2.1"); status != 401 {
			t.Errorf("%s through a proxy: status %d", path, status)
		}
	}
	_, errs, _ := n.tryCLI("", "shovel", "list", "--user", "guest:guest")
	n.contains(errs, "--user NAME:PASSWORD", "polylog user create NAME --tag administrator && polylog permission set NAME")
	if _, errs, code := n.tryCLI("secret\n", "user", "create", "root", "--tag", "administrator"); code != 0 {
		t.Fatal(errs)
	}
	n.cli("permission", "set", "root")
	n.cli("shovel", "list", "--user", "root:secret")
	n.cli("exchange", "publish", "amq.fanout", "--whole", "--user", "root:secret")
}

func TestRecordsStayRawInAPipe(t *testing.T) {
	t.Parallel()
	n := single(t)
	const value = "\x1b[31mred\xff\r.\n"
	if _, errs, code := n.tryCLI(value, "produce", "colors"); code != 0 {
		t.Fatal(errs)
	}
	if got := n.cli("consume", "colors", "--exit"); got != value {
		t.Errorf("got %q, want %q", got, value)
	}
}

// serveOn lets a protocol of the node also accept the connections of a listener.
func (n *node) serveOn(protocol string, l net.Listener) {
	n.t.Cleanup(func() { l.Close() })
	for _, p := range n.Protocols() {
		if p.Name == protocol {
			go p.Clients.(interface{ Serve(net.Listener) error }).Serve(l)
		}
	}
}

func listenLocally(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", anyPort)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// listenWithTLS returns a listener with httptest's certificate, and a client's configuration for it.
func listenWithTLS(t *testing.T) (net.Listener, *tls.Config) {
	t.Helper()
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	return tls.NewListener(listenLocally(t), &tls.Config{Certificates: s.TLS.Certificates}),
		s.Client().Transport.(*http.Transport).TLSClientConfig
}

func TestRedisConnectionsAreMarkedAsTLS(t *testing.T) {
	t.Parallel()
	n := single(t)
	l, config := listenWithTLS(t)
	n.serveOn("redis", l)
	conn, err := tls.Dial("tcp", l.Addr().String(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	n.eventually("the connection is listed", func() bool { return strings.Contains(n.cli("connection", "list"), "redis") })
	n.contains(n.cli("connection", "list"), "redis+tls")
	n.contains(n.page("/connections"), "Redis <small>TLS</small>")
}

// disguised is a listener whose clients seem to be on another machine.
type disguised struct{ net.Listener }

type disguisedConn struct{ net.Conn }

func (l disguised) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return disguisedConn{conn}, err
}

func (c disguisedConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: c.Conn.RemoteAddr().(*net.TCPAddr).Port}
}

func TestAMissingLoginIsToldFromMissingTLS(t *testing.T) {
	t.Parallel()
	n := single(t)
	remote := disguised{listenLocally(t)}
	n.serveOn("kafka", remote)
	_, errs, _ := n.tryCLI("", "produce", "events", "--brokers", remote.Addr().String())
	if !strings.Contains(errs, "log in with --user") || strings.Contains(errs, "TLS") {
		t.Errorf("without a login: %s", errs)
	}
	secure, _ := listenWithTLS(t)
	n.serveOn("kafka", secure)
	_, errs, _ = n.tryCLI("", "produce", "events", "--brokers", secure.Addr().String())
	if !strings.Contains(errs, "--tls") || strings.Contains(errs, "--user") {
		t.Errorf("without TLS: %s", errs)
	}
}
