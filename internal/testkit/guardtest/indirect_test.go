package guardtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// addPolicymaker creates a user with the tag policymaker, and stores the given rules. The
// pattern becomes the user's configure, write and read permission.
func (n *node) addPolicymaker(name, pattern string, rules ...access.Rule) {
	n.t.Helper()
	n.define("PUT /v1/users/"+name, `{"password":%q,"tags":["policymaker"]}`, password)
	n.define("PUT /v1/users/"+name+"/permission", `{"configure":%q,"write":%[1]q,"read":%[1]q}`, pattern)
	if len(rules) > 0 {
		n.await(func(done func(error)) { n.Broker().Metadata.PutRules(nil, rules, done) })
	}
}

// wantHTTP makes a request as a user, which must be accepted or else refused with 401.
func (n *node) wantHTTP(accepted bool, user, route, body string) {
	n.t.Helper()
	answer := n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest(route, basic(user, password), body))
	if want := map[bool]string{true: "20", false: "401"}[accepted]; !strings.HasPrefix(answer, want) {
		n.t.Errorf("%s: %s %s: want %s, got %.400s", user, route, body, want, answer)
	}
}

// wantRedis runs a command as a user, which must succeed or else be refused with NOPERM.
func (n *node) wantRedis(accepted bool, user, command string) {
	n.t.Helper()
	answer := n.ask(&redisProtocol, n.connect(&redisProtocol, user), redisCommand(command))
	if accepted && (answer == "" || answer[0] == '-') || !accepted && !strings.HasPrefix(answer, "-NOPERM") {
		n.t.Errorf("%s: %s: want accepted=%t, got %q", user, command, accepted, answer)
	}
}

func denial(user string, t access.Type, name string, o access.Operation) access.Rule {
	r := topicRule(user, name, true)
	r.Type, r.Operation = t, o
	return r
}

func TestShovelsNeedTheRightsOfTheirUser(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.define("PUT /v1/queues/vault", `{"durable":true}`)
	n.addPolicymaker("denied", ".*", topicRule("denied", "vault", true))
	n.addPolicymaker("narrow", "^mine")
	address := n.Address("amqp", false)
	_, port, _ := strings.Cut(address, ":")
	for i, x := range []struct {
		user, uri, ends string
		accepted        bool
	}{
		{"denied", "amqp://", `"src-queue":"vault","dest-queue":"mine"`, false},
		{"denied", "amqp://root@", `"src-queue":"vault","dest-queue":"mine"`, false},
		{"denied", "amqp://", `"src-queue":"mine","dest-queue":"vault"`, false},
		{"denied", "amqp://", `"src-queue":"mine1","dest-queue":"mine2"`, true},
		{"narrow", "amqp://", `"src-queue":"vault","dest-queue":"mine"`, false},
		{"narrow", "amqp://", `"src-exchange":"amq.topic","dest-queue":"mine"`, false},
		{"narrow", "amqp://", `"src-queue":"mine","dest-queue":"vault"`, false},
		{"narrow", "amqp://", `"src-queue":"mine","dest-exchange":"amq.topic"`, false},
		{"narrow", "amqp://", `"src-queue":"mine"`, false},
		{"narrow", "amqp://", `"src-queue":"mine","src-queue-args":{"x-dead-letter-exchange":"amq.topic"},"dest-queue":"mine2"`, false},
		{"narrow", "amqp://", `"src-queue":"mine3","dest-queue":"mine4"`, true},
		{"narrow", "amqp://guest:guest@", `"src-queue":"vault","dest-queue":"mine"`, false},
		{"narrow", "amqp://" + address, `"src-queue":"vault","dest-queue":"mine"`, false},
		{"narrow", "amqp://guest:guest@" + address, `"src-queue":"mine","dest-queue":"vault"`, false},
		{"denied", "amqp://localhost:" + port, `"src-queue":"vault","dest-queue":"mine"`, false},
		{"denied", "amqp://[::ffff:127.0.0.1]:" + port, `"src-queue":"vault","dest-queue":"mine"`, false},
		{"narrow", "amqp://" + address, `"src-queue":"mine5","dest-queue":"mine6"`, true},
		{"narrow", "amqp://root:" + password + "@" + address, `"src-queue":"vault","dest-queue":"other"`, true},
		{"narrow", "amqp://root:" + password + "@", `"src-queue":"vault","dest-queue":"other"`, true},
	} {
		body := fmt.Sprintf(`{"value":{"src-uri":%q,"dest-uri":%[1]q,%s}}`, x.uri, x.ends)
		n.wantHTTP(x.accepted, x.user, fmt.Sprint("PUT /api/parameters/shovel/%2F/s", i), body)
	}
	n.until("the authorized shovel that logs in as guest runs", func() bool { return n.Broker().Metadata.TopicOf("", "mine6") != nil })
}

func TestLocalUpstreamsNeedEveryRight(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("denied", ".*", topicRule("denied", "vault", true))
	n.addPolicymaker("narrow", "^mine")
	n.addPolicymaker("free", ".*")
	for _, user := range []string{"free", "denied", "narrow"} {
		n.wantHTTP(user == "free", user, "PUT /api/parameters/federation-upstream/%2F/tcp",
			`{"value":{"uri":"amqp://`+n.Address("amqp", false)+`"}}`)
		n.wantHTTP(user == "free", user, "PUT /api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"amqp://"}}`)
		n.wantHTTP(user == "free", user, "PUT /api/parameters/federation-upstream-set/%2F/set", `{"value":[{"upstream":"up","queue":"vault"}]}`)
		n.wantHTTP(user == "free", user, "PUT /api/policies/%2F/p", `{"pattern":"^mine$","definition":{"federation-upstream":"up"}}`)
	}
}

func TestPoliciesStayClearOfDenials(t *testing.T) {
	t.Parallel()
	n := start(t)
	namedStream("pay").create(n)
	prefix := topicRule("ann", "hr.", true)
	prefix.Matching = access.Prefixed
	n.addPolicymaker("ann", ".*", topicRule("ann", "vault", true), topicRule("ann", "acct.pay", true), prefix)
	policy := func(pattern string) string {
		return fmt.Sprintf(`{"pattern":%q,"definition":{"max-length":0}}`, pattern)
	}
	for pattern, accepted := range map[string]bool{
		"^vault$": false, "^va": false, ".*": false, "^acct:": false, "^hr": false, `^hr\.x$`: false, "x$": false, "^mine$": true, "^mine": true,
	} {
		n.wantHTTP(accepted, "ann", "PUT /api/policies/%2F/p", policy(pattern))
	}
	n.wantHTTP(false, "ann", "PUT /api/policies/%2F/p", `{"pattern":"^mine","definition":{"dead-letter-exchange":"","dead-letter-routing-key":"vault"}}`)
	for _, route := range []string{
		"PUT /v1/policies/p",
		"PUT /api/operator-policies/%2F/p",
		"POST /api/definitions",
		"POST /api/definitions/%2F",
	} {
		body := policy("^vault$")
		if strings.HasPrefix(route, "POST") {
			body = `{"policies":[{"vhost":"/","name":"p",` + body[1:] + `]}`
		}
		request := httpRequest(route, "X-Forwarded-For: 192.0.2.1\r\n"+basic("ann", password), body)
		answer := n.ask(&httpProtocol, n.connect(&httpProtocol, ""), request)
		if !strings.HasPrefix(answer, "401") && !strings.HasPrefix(answer, "403") {
			t.Errorf("%s: %.300s", route, answer)
		}
	}
	n.wantHTTP(true, root, "PUT /api/policies/%2F/theirs", policy("^vault$"))
	n.wantHTTP(false, "ann", "PUT /api/policies/%2F/theirs", policy("^mine"))
	n.wantHTTP(false, "ann", "DELETE /api/policies/%2F/theirs", "")
	n.wantHTTP(true, "ann", "DELETE /api/policies/%2F/p", "")
}

func TestConnectionsOfADeletedUserDoNotRevive(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*")
	redis, kafka, kept := n.connect(&redisProtocol, "ann"), n.connect(&kafkaProtocol, "ann"), n.connect(&redisProtocol, "ann")
	n.addPolicymaker("ann", ".*") // changing a user keeps its connections
	if answer := n.ask(&redisProtocol, kept, redisCommand("XLEN "+topic)); answer != ":0\r\n" {
		t.Errorf("after a change of the user, XLEN answers %q", answer)
	}
	n.define("DELETE /v1/users/ann", "")
	n.addPolicymaker("ann", ".*")
	answer := n.ask(&redisProtocol, redis, append(redisCommand("XADD "+topic+" * a 1"), redisCommand("PING")...))
	if !strings.HasPrefix(answer, "-NOPERM") || strings.Contains(answer, "PONG") {
		t.Errorf("the old Redis connection gets %q", answer)
	}
	n.ask(&kafkaProtocol, kafka, n.produceRequest(topic))
	if count := n.recordsIn(topic); count != 0 {
		t.Errorf("the old connections wrote %d records", count)
	}
	n.wantRedis(true, "ann", "XADD "+topic+" * a 1")
}

func TestDenialsHoldForNamesThatDoNotExistYet(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.createTopic("sec", 2)
	n.addPolicymaker("ann", ".*", denial("ann", access.Topic, "fut.ure", access.OpWrite),
		topicRule("ann", "sec", true), topicRule("ann", "later", true))
	for key, accepted := range map[string]bool{"fut:ure": false, "sec:{2}": false, "later:{0}": false, "other:{0}": true} {
		n.wantRedis(accepted, "ann", "XADD "+key+" * a 1")
		if created := n.Broker().Metadata.TopicOf("", key) != nil; created != accepted {
			t.Errorf("%s was created: %t", key, created)
		}
	}
}

func TestRedisObeysDenialsOfGroupsAndTrimming(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.askRedis("XGROUP CREATE s closed 0 MKSTREAM", "XGROUP CREATE s kept 0", "XADD s * a 1")
	n.define("PUT /v1/users/ann", `{"password":%q}`, password)
	rules := []access.Rule{
		topicRule("ann", "s", false), denial("ann", access.Topic, "s", access.OpDelete),
		denial("ann", access.Group, "closed", access.OpAll), denial("ann", access.Group, "kept", access.OpDelete),
	}
	n.await(func(done func(error)) { n.Broker().Metadata.PutRules(nil, rules, done) })
	for _, command := range []string{
		"XREADGROUP GROUP %s c STREAMS s >", "XACK s %s 1-1", "XPENDING s %s", "XCLAIM s %s c 0 1-1", "XAUTOCLAIM s %s c 0 0",
		"XGROUP SETID s %s 0", "XGROUP CREATECONSUMER s %s d", "XGROUP DELCONSUMER s %s d", "XINFO CONSUMERS s %s",
	} {
		n.wantRedis(false, "ann", fmt.Sprintf(command, "closed"))
		n.wantRedis(true, "ann", fmt.Sprintf(command, "kept"))
	}
	for _, command := range []string{"XGROUP DESTROY s closed", "XGROUP DESTROY s kept", "XADD s MAXLEN 0 * a 1", "XADD s MINID 1 * a 1"} {
		n.wantRedis(false, "ann", command)
	}
	n.wantRedis(true, "ann", "XADD s * a 1")
}

func TestARuleForEveryUserLetsItLogIn(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.define("PUT /v1/users/ann", `{"password":%q}`, password)
	n.await(func(done func(error)) {
		n.Broker().Metadata.PutRules(nil, []access.Rule{topicRule(access.Any, topic, false)}, done)
	})
	n.wantRedis(true, "ann", "XLEN "+topic)
	n.wantRedis(false, "ann", "XLEN "+hidden)
	n.connect(&amqpProtocol, "ann")
}

func TestLinksCannotForgeAUserID(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*")
	n.addPolicymaker("actor", ".*")
	n.define("PUT /v1/users/actor", `{"password":%q,"tags":["policymaker","impersonator"]}`, password)
	shovel := func(uri, user string) string {
		return fmt.Sprintf(`{"value":{"src-uri":%q,"dest-uri":%[1]q,"src-queue":"a","dest-queue":"b","dest-publish-properties":{"user_id":%q}}}`, uri, user)
	}
	const route = "PUT /api/parameters/shovel/%2F/s"
	n.wantHTTP(true, "ann", route, shovel("amqp://", "ann"))
	for _, user := range []string{"ann", "actor"} {
		n.wantHTTP(user == "actor", user, route, shovel("amqp://", "root"))
		n.wantHTTP(user == "actor", user, route, shovel("amqp://"+n.Address("amqp", false), "guest"))
		n.wantHTTP(user == "actor", user, "PUT /api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"amqp://","trust-user-id":true}}`)
	}
}

// Without confirms, a refused user-id would lose the messages in transit.
func TestShovelsWithoutConfirmsLoseNothingToAUserID(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*")
	for _, mode := range []string{"on-publish", "no-ack"} {
		from, to := "from-"+mode, "to-"+mode
		n.define("PUT /v1/queues/"+from, `{"durable":true}`)
		n.define("PUT /v1/queues/"+to, `{"durable":true}`)
		n.wantHTTP(true, root, "POST /api/exchanges/%2F/amq.default/publish",
			fmt.Sprintf(`{"routing_key":%q,"payload":"x","properties":{"user_id":%q}}`, from, root))
		n.wantHTTP(true, root, "PUT /api/parameters/shovel/%2F/"+from,
			fmt.Sprintf(`{"value":{"src-uri":"amqp://","src-queue":%q,"dest-uri":"amqp://ann:%s@%s","dest-queue":%q,"ack-mode":%q}}`,
				from, password, n.Address("amqp", false), to, mode))
		n.until("the message arrives in "+to, func() bool { return n.recordsIn(to) == 1 })
	}
}

// The source is this server, reached over the network like a remote one.
func TestShovelsDoNotPassOnAnUncheckedUserID(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*")
	n.addPolicymaker("actor", ".*")
	n.define("PUT /v1/users/actor", `{"password":%q,"tags":["impersonator"]}`, password)
	local := func(user string) string { return "amqp://" + user + ":" + password + "@" }
	remote := func(user string) string { return local(user) + n.Address("amqp", false) }
	for i, x := range []struct {
		from, to string
		kept     bool
	}{
		{"amqp://", "amqp://", true},
		{remote("ann"), "amqp://", false},
		{remote("ann"), local("ann"), false},
		{remote("ann"), local(root), true},
		{remote("ann"), local("actor"), true},
		{"amqp://", remote("ann"), false},
		{"amqp://", remote("actor"), true},
	} {
		from, to := fmt.Sprint("from", i), fmt.Sprint("to", i)
		n.define("PUT /v1/queues/"+from, `{"durable":true}`)
		n.define("PUT /v1/queues/"+to, `{"durable":true}`)
		n.wantHTTP(true, root, "POST /api/exchanges/%2F/amq.default/publish",
			fmt.Sprintf(`{"routing_key":%q,"payload":"x","properties":{"user_id":%q}}`, from, root))
		n.wantHTTP(true, root, "PUT /api/parameters/shovel/%2F/"+from,
			fmt.Sprintf(`{"value":{"src-uri":%q,"src-queue":%q,"dest-uri":%q,"dest-queue":%q,"reconnect-delay":1}}`, x.from, from, x.to, to))
		n.until("the message arrives in "+to, func() bool { return n.recordsIn(to) == 1 })
		if got := n.askHTTP("POST /api/queues/%2F/"+to+"/get", `{"count":1}`); strings.Contains(got, "user_id") != x.kept {
			t.Errorf("from %s to %s: %s", x.from, x.to, got)
		}
	}
}
