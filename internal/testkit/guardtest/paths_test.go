package guardtest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// decode parses the body of an answer, and reports whether its status is 200.
func (n *node) decode(answer string, into any) bool {
	n.t.Helper()
	body, ok := strings.CutPrefix(answer, "200 OK ")
	if ok {
		if err := json.Unmarshal([]byte(body), into); err != nil {
			n.t.Fatal(err)
		}
	}
	return ok
}

func (n *node) checkAccess(user, kind, name string) (found apitypes.Access) {
	n.t.Helper()
	if answer := n.as(root, "GET /v1/users/"+user+"/access?"+kind+"="+name, ""); !n.decode(answer, &found) {
		n.t.Fatal(answer)
	}
	return found
}

// publishAs publishes a message over AMQP's path, and reports whether the server has accepted it.
func (n *node) publishAs(user, exchange, key, headers, text string) bool {
	body := fmt.Sprintf(`{"routing_key":%q,"payload":%q,"payload_encoding":"string","properties":{"headers":{%s}}}`, key, text, headers)
	return strings.HasPrefix(n.as(user, "POST /api/exchanges/%2F/"+exchange+"/publish", body), "200")
}

// marksIn returns the values of the messages that a user sees in a queue or topic.
func (n *node) marksIn(user, name string) (marks []string) {
	var messages []apitypes.Message
	n.decode(n.as(user, "POST /v1/queues/"+name+"/peek?max=1000", ""), &messages)
	for _, m := range messages {
		marks = append(marks, m.Value.Text)
	}
	return marks
}

// network is a random set of objects with routes that lead only to later objects. Every route
// passes on every message. The last letter of an object's name is its kind: x, q or t.
type network struct {
	*node
	random *rand.Rand
	names  []string
	next   map[string][]string
	// kinds counts the routes by kind, for all networks of a test.
	kinds map[string]int
}

func kindOf(name string) string {
	if strings.HasSuffix(name, "x") {
		return "exchange"
	}
	return "topic"
}

// later returns a random object after the i-th whose kind is among the given letters.
func (w *network) later(i int, kinds string) string {
	fits := slices.DeleteFunc(slices.Clone(w.names[i+1:]), func(name string) bool { return !strings.Contains(kinds, name[len(name)-1:]) })
	if len(fits) == 0 {
		return ""
	}
	return fits[w.random.IntN(len(fits))]
}

func (w *network) link(kind, from, to string) {
	w.next[from] = append(w.next[from], to)
	w.kinds[kind]++
}

func (w *network) policy(name, definition string) {
	w.define("PUT /v1/policies/"+name, `{"pattern":"^%s$","applyTo":"all","definition":{%s}}`, name, definition)
}

// build creates the objects from the last to the first, each with its routes.
func (w *network) build(prefix string) {
	letters := []byte("xxxxxqqqqt")
	w.random.Shuffle(len(letters), func(i, j int) { letters[i], letters[j] = letters[j], letters[i] })
	for i, letter := range append(letters, "tqq"...) {
		w.names = append(w.names, fmt.Sprintf("%s%d%c", prefix, i, letter))
	}
	for i, name := range slices.Backward(w.names) {
		switch name[len(name)-1] {
		case 'x':
			w.addExchange(i, name)
		case 'q':
			w.addQueue(i, name)
		default:
			w.createTopic(name, 1)
			if to := w.later(i, "t"); to != "" {
				w.acknowledged(w.askSQL("POST /ksql", sqlBody("SET 'auto.offset.reset'='earliest'; INSERT INTO %s SELECT * FROM %s",
					w.declare(to, "STRING"), w.declare(name, "STRING"))), "200 ")
				w.link("query", name, to)
			}
		}
	}
}

func (w *network) addExchange(i int, name string) {
	alternate, choice := w.later(i, "x"), w.random.IntN(4)
	switch {
	case alternate != "" && choice < 2 && w.kinds["alternate exchange"] < w.kinds["alternate exchange by policy"]:
		w.define("PUT /v1/exchanges/"+name, `{"type":"fanout","durable":true,"arguments":{"alternate-exchange":%q}}`, alternate)
		w.link("alternate exchange", name, alternate)
		return
	case alternate != "" && choice < 2:
		w.define("PUT /v1/exchanges/"+name, `{"type":"fanout","durable":true}`)
		w.policy(name, fmt.Sprintf(`"alternate-exchange":%q`, alternate))
		w.link("alternate exchange by policy", name, alternate)
		return
	case choice == 2:
		to := w.later(i, "q")
		w.define("PUT /v1/sns-topics/"+name, "{}")
		w.define("POST /v1/sns-topics/"+name+"/subscriptions", `{"queue":%q,"attributes":{"RawMessageDelivery":"true"}}`, to)
		w.link("subscription", name, to)
		return
	}
	w.define("PUT /v1/exchanges/"+name, `{"type":"fanout","durable":true}`)
	for _, to := range slices.Compact([]string{w.later(i, "xqt"), w.later(i, "xqt")}) {
		w.define("POST /v1/bindings", `{"source":%q,"destination":%q,"destinationType":%q}`,
			name, to, strings.Replace(kindOf(to), "topic", "queue", 1))
		w.link("binding", name, to)
	}
}

func (w *network) addQueue(i int, name string) {
	if i >= len(w.names)-2 {
		w.define("PUT /v1/queues/"+name, `{"durable":true}`)
		return
	}
	to := w.later(i, "xqt")
	exchange, key, end := "", to, "dest-queue"
	if kindOf(to) == "exchange" {
		exchange, end = to, "dest-exchange"
	}
	switch w.random.IntN(3) {
	case 0:
		w.define("PUT /v1/queues/"+name, `{"durable":true,"arguments":{"x-message-ttl":1,"x-dead-letter-exchange":%q,"x-dead-letter-routing-key":%q}}`, exchange, key)
		w.link("dead letter", name, to)
	case 1:
		w.policy(name, fmt.Sprintf(`"message-ttl":1,"dead-letter-exchange":%q,"dead-letter-routing-key":%q`, exchange, key))
		w.define("PUT /v1/queues/"+name, `{"durable":true}`)
		w.link("dead letter by policy", name, to)
	default:
		w.define("PUT /v1/queues/"+name, `{"durable":true}`)
		w.wantHTTP(true, root, "PUT /api/parameters/shovel/%2F/"+name,
			fmt.Sprintf(`{"value":{"src-uri":"amqp://","src-queue":%q,"dest-uri":"amqp://",%q:%q,"dest-predeclared":true}}`, name, end, to))
		w.link("shovel", name, to)
	}
}

// reaches reports whether the messages of one object arrive at another, or the two are the same.
func (w *network) reaches(from, to string) bool {
	return from == to || slices.ContainsFunc(w.next[from], func(next string) bool { return w.reaches(next, to) })
}

// keeps reports whether an object keeps its messages.
func (w *network) keeps(name string) bool {
	return strings.HasSuffix(name, "t") || len(w.next[name]) == 0
}

// addUser creates a user with random rights, and a denial.
func (w *network) addUser(name string, more ...string) {
	some := func(names ...string) string {
		for range 4 {
			names = append(names, w.names[w.random.IntN(len(w.names))])
		}
		return "^(" + strings.Join(names, "|") + ")$"
	}
	w.define("PUT /v1/users/"+name, `{"password":%q,"tags":["management"]}`, password)
	w.define("PUT /v1/users/"+name+"/permission", `{"configure":"","write":%q,"read":%q}`, some(more...), some(w.names[len(w.names)-1]))
	w.define("POST /v1/rules", `[{"principal":%q,"permission":"deny","operation":"all","resource":"topic","name":%q}]`, name, w.later(0, "qt"))
}

// inject tries to write the mark "USER ORIGIN" to each object, in every way, and returns the objects that have accepted it.
func (w *network) inject(user string) (origins []string) {
	for _, name := range w.names {
		mark := user + " " + name
		accepted := kindOf(name) == "exchange" && w.publishAs(user, name, "", "", mark)
		if kindOf(name) == "topic" {
			accepted = strings.HasPrefix(w.as(user, "POST /v1/queues/"+name+"/messages", mark), "200") ||
				w.publishAs(user, "amq.default", name, "", mark)
		}
		if accepted {
			origins = append(origins, name)
		}
	}
	return origins
}

// wantListed fails unless the paths of one direction cover every route from origin to end, and one of them has both ends.
func (w *network) wantListed(found *apitypes.Access, direction, origin, end string) {
	w.t.Helper()
	listed := map[[2]string]bool{}
	whole := origin == end && map[string]string{"read": found.Read, "write": found.Write}[direction] == apitypes.AccessAllowed
	for _, p := range found.Paths {
		if p.Access != direction {
			continue
		}
		for _, r := range p.Routes {
			listed[[2]string{r.From.Name, r.To.Name}] = true
		}
		whole = whole || len(p.Routes) == 0 && origin == end ||
			len(p.Routes) > 0 && p.Routes[0].From.Name == origin && p.Routes[len(p.Routes)-1].To.Name == end
	}
	if !whole {
		w.t.Errorf("a message went from %s to %s, but no such %s path is listed: %+v", origin, end, direction, found)
	}
	for from, next := range w.next {
		for _, to := range next {
			if w.reaches(origin, from) && w.reaches(to, end) && !listed[[2]string{from, to}] {
				w.t.Errorf("a message from %s to %s went from %s to %s, which no %s path has: %+v", origin, end, from, to, direction, found)
			}
		}
	}
}

// wantReal fails if a write path starts where the user was refused, or a path has a route that does not exist.
func (w *network) wantReal(found *apitypes.Access, origins []string) {
	w.t.Helper()
	for _, p := range found.Paths {
		if len(p.Routes) == 0 {
			continue // TestGrantsArePaths has these
		}
		if p.Access == "write" && !slices.Contains(origins, p.Routes[0].From.Name) ||
			slices.ContainsFunc(p.Routes, func(r apitypes.AccessRoute) bool { return !slices.Contains(w.next[r.From.Name], r.To.Name) }) {
			w.t.Errorf("%s has no path to %s %s", found.User, found.Object.Name, p.Text)
		}
	}
}

// TestMarkedMessagesTakeListedPaths: every message that a user injects or receives took a path that
// `permission check` lists. Root's messages show which objects the user's received messages come from.
func TestMarkedMessagesTakeListedPaths(t *testing.T) {
	t.Parallel()
	n, kinds, indirect := start(t), map[string]int{}, map[string]int{}
	for seed := range uint64(4) {
		w := &network{node: n, random: rand.New(rand.NewPCG(seed, 1)), next: map[string][]string{}, kinds: kinds}
		prefix := fmt.Sprintf("s%d-", seed)
		w.build(prefix)
		users := []string{prefix + "plain", prefix + "default"}
		w.addUser(users[0])
		w.addUser(users[1], `amq\.default`)
		origins := map[string][]string{root: w.inject(root), users[0]: w.inject(users[0]), users[1]: w.inject(users[1])}
		ends := slices.DeleteFunc(slices.Clone(w.names), func(name string) bool { return !w.keeps(name) })
		for _, end := range ends {
			w.awaitMarks(end, origins)
		}
		for _, user := range users {
			found := map[string]*apitypes.Access{}
			for _, name := range w.names {
				found[name] = new(n.checkAccess(user, kindOf(name), name))
				w.wantReal(found[name], origins[user])
			}
			for _, end := range ends {
				for _, mark := range n.marksIn(root, end) {
					if origin, ok := strings.CutPrefix(mark, user+" "); ok {
						w.wantListed(found[end], "write", origin, end)
						indirect["write"] += len(w.next[origin])
					}
				}
				for _, mark := range n.marksIn(user, end) {
					_, origin, _ := strings.Cut(mark, " ")
					w.wantListed(found[origin], "read", origin, end)
					indirect["read"] += len(w.next[origin])
				}
			}
		}
	}
	if len(kinds) != 8 || indirect["read"] == 0 || indirect["write"] == 0 {
		t.Errorf("the seeds cover too little: the routes %v, and the messages %v", kinds, indirect)
	}
}

// awaitMarks waits until an object has the mark of each user and origin that reaches it.
func (w *network) awaitMarks(end string, origins map[string][]string) {
	w.t.Helper()
	for user, names := range origins {
		for _, origin := range names {
			if w.reaches(origin, end) {
				w.eventually(fmt.Sprintf("the message of %s comes from %s to %s by %v", user, origin, end, w.next), func() bool {
					return slices.Contains(w.marksIn(root, end), user+" "+origin)
				})
			}
		}
	}
}

func (n *node) wantPaths(user, kind, name string, want ...string) {
	n.t.Helper()
	found := n.checkAccess(user, kind, name)
	got := []string{found.Direct()}
	for _, p := range found.Paths {
		got = append(got, p.Access+" "+p.Text)
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("%s at %s:\n%s\nwant:\n%s", user, name, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (n *node) addUserWith(name, tag, write, read string) {
	n.t.Helper()
	n.define("PUT /v1/users/"+name, `{"password":%q,"tags":[%q]}`, password, tag)
	n.define("PUT /v1/users/"+name+"/permission", `{"configure":"","write":%q,"read":%q}`, write, read)
}

func TestGrantsArePaths(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addUserWith("publisher", "management", `^amq\.default$`, "")
	n.addUserWith("tracer", "management", "", `^amq\.rabbitmq\.trace$`)
	n.addUserWith("maker", "policymaker", "", "")
	n.addUserWith("admin", "administrator", "", "")
	n.wantPaths(powerless, "topic", queue, "none")
	n.wantPaths("publisher", "topic", queue, "none", "write through the exchange amq.default")
	n.wantPaths("tracer", "topic", queue, "none", "read through tracing, from the exchange amq.rabbitmq.trace")
	n.wantPaths("maker", "exchange", "amq.direct", "none", "write as a policymaker",
		"read as a policymaker", "read as a policymaker, through tracing, from the exchange amq.rabbitmq.trace")
	n.define("POST /v1/rules", `[{"principal":"*","permission":"deny","operation":"all","resource":"topic","name":%q}]`, queue)
	n.wantPaths("publisher", "topic", queue, "denied")
	n.wantPaths("admin", "topic", queue, "denied", "write as an administrator, who can change any right",
		"read as an administrator, who can change any right")

	// A right counts if the user has it from any address, under any name, or for one partition.
	n.define("PUT /v1/streams/acct:pay", `{"type":"redis"}`)
	n.await(func(done func(error)) {
		n.Broker().Metadata.PutRules(nil, []access.Rule{
			{Principal: powerless, Type: access.Topic, Matching: access.Literal, Name: "acct.pay", Operation: access.OpRead, Host: "192.0.2.1"},
			{Principal: powerless, Type: access.Topic, Matching: access.Literal, Name: wide + ":{3}", Operation: access.OpWrite, Host: access.Any},
		}, done)
	})
	n.wantPaths(powerless, "topic", "acct:pay", "read: allowed, write: none")
	n.wantPaths(powerless, "topic", wide, "read: none, write: allowed")
}

func TestKafkaWithoutRulesIsARight(t *testing.T) {
	t.Parallel()
	n := start(t, func(c *config.Config) { c.Kafka.AllowWithoutRules = true })
	if found := n.checkAccess(powerless, "topic", topic); found.Direct() != apitypes.AccessAllowed {
		t.Errorf("without rules: %+v", found)
	}
	n.define("POST /v1/rules", `[{"principal":%q,"operation":"read","resource":"topic","name":%q}]`, root, topic)
	n.wantPaths(powerless, "topic", topic, "none", "write as an administrator, who can change any right",
		"read as an administrator, who can change any right")
}

func TestPathsInWords(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addUserWith("app", "management", "^(events|up)$", "^archive$")
	for _, name := range []string{"secrets", "archive", "late"} {
		n.define("PUT /v1/queues/"+name, `{"durable":true}`)
	}
	for _, name := range []string{"events", "up", "down"} {
		n.define("PUT /v1/exchanges/"+name, `{"type":"fanout","durable":true}`)
	}
	n.define("POST /v1/bindings", `{"source":"events","destination":"secrets"}`)
	n.wantHTTP(true, root, "PUT /api/parameters/shovel/%2F/copy",
		`{"value":{"src-uri":"amqp://","src-queue":"secrets","dest-uri":"amqp://","dest-queue":"archive"}}`)
	const deny = `[{"principal":"app","permission":"deny","operation":"%s","resource":"topic","pattern":"prefixed","name":"sec"}]`
	n.define("POST /v1/rules", deny, "all")
	n.wantPaths("app", "topic", "secrets", "denied", "write through the exchange events, which is bound to it",
		"read through the shovel copy, from the queue archive")
	var findings apitypes.Findings
	n.decode(n.as(root, "POST /v1/rules/check", fmt.Sprintf(deny, "write")), &findings)
	if len(findings.Found) != 1 || len(findings.Found[0].Paths) != 1 {
		t.Errorf("the findings for a denial of writes: %+v", findings)
	}

	// The message's header CC does not take it off the listed path.
	n.publishAs("app", "events", "", `"CC":["late"]`, "copied")
	n.eventually("the shovel has moved the message", func() bool { return len(n.marksIn("app", "archive")) > 0 })
	n.wantPaths("app", "topic", "late", "none")
	if len(n.marksIn(root, "late")) > 0 {
		t.Error("the shovel has copied a message to the queue of its header CC")
	}

	// Without a fixed key, a dead letter goes wherever its publisher wants.
	n.define("PUT /v1/queues/expiring", `{"durable":true,"arguments":{"x-message-ttl":1,"x-dead-letter-exchange":""}}`)
	n.define("POST /v1/bindings", `{"source":"up","destination":"expiring"}`)
	n.publishAs("app", "up", "late", "", "expired")
	n.eventually("the message is dead-lettered", func() bool { return len(n.marksIn(root, "late")) > 0 })
	n.wantPaths("app", "topic", "late", "none", "write through the exchange up, which is bound to the queue expiring, "+
		"which dead-letters to any queue that a message names, including it")
	n.wantPaths("app", "topic", "expiring", "none", "write through the exchange up, which is bound to it",
		"read through its dead-letter target, from any queue that a message names")
	n.define("DELETE /v1/queues/expiring", "")

	n.wantHTTP(true, root, "PUT /api/parameters/federation-upstream/%2F/east", `{"value":{"uri":"amqp://","exchange":"up"}}`)
	n.define("PUT /v1/policies/down", `{"pattern":"^down$","applyTo":"exchanges","definition":{"federation-upstream":"east"}}`)
	n.wantPaths("app", "exchange", "down", "none", "write through the exchange up, which the upstream east federates to it")

	n.define("PUT /v1/policies/topic", `{"pattern":"^%s$","applyTo":"all","definition":{"dead-letter-exchange":"","dead-letter-routing-key":"archive"}}`, topic)
	n.wantPaths("app", "topic", topic, "none", "read through its dead-letter target, from the queue archive")
}

func TestJobsAndGroupsArePaths(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addUserWith("app", "management", "", "^letters$")
	n.createTopic("letters", 1)
	receiver := httptest.NewServer(http.NotFoundHandler())
	defer receiver.Close()
	for name, config := range map[string]string{
		"out": `"connector.class":"polylog.HttpSink","topics":"` + topic + `","url":"` + receiver.URL + `",` +
			`"errors.tolerance":"all","errors.deadletterqueue.topic.name":"letters"`,
		"in": `"connector.class":"polylog.HttpSource","topic":"` + topic + `","signing.secret":"whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"`,
	} {
		n.define("PUT /v1/connect/connectors/"+name+"/config", "{%s}", config)
	}
	n.wantPaths("app", "topic", topic, "none", "write through another system, from which the connector in writes to it",
		"read through the connector out, from another system", "read through the connector out, from the topic letters")

	n.define("PATCH /v1/groups/workers", `{"set":{"errors.deadletterqueue.topic.name":"letters"}}`)
	n.await(func(done func(error)) {
		n.Broker().ShareGroups.SetShareOffset(nil, "workers", n.Broker().Metadata.Topic(wide).Partitions[0], 0, done)
	})
	n.wantPaths("app", "topic", wide, "none", "read through the dead letters of the share group workers, from the topic letters")
}
