package guardtest

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

const (
	putUpstream = "PUT /api/parameters/federation-upstream/%2F/up"
	putSet      = "PUT /api/parameters/federation-upstream-set/%2F/set"
	putPolicy   = "PUT /api/policies/%2F/p"
	rootURI     = "amqp://" + root + ":" + password + "@"
)

// startWithDeniedNames starts a node with the queues and SNS topics "own" and "denied". The policymaker ann is denied
// the latter.
func startWithDeniedNames(t *testing.T) *node {
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	for _, name := range []string{"own", "denied"} {
		n.askAWS("sns:CreateTopic", `{"Name":%q}`, name)
		n.define("PUT /v1/queues/"+name, `{"durable":true}`)
	}
	return n
}

// awaitLinks waits until the status of the federation links has a text the given number of times.
func (n *node) awaitLinks(count int, text string) {
	n.t.Helper()
	n.eventually(fmt.Sprint(count, " links say ", text), func() bool {
		return strings.Count(n.askHTTP("GET /api/federation-links", ""), text) == count
	})
}

func federate(name, set string) string {
	return fmt.Sprintf(`{"pattern":"^%s$","definition":{"federation-upstream-set":%q}}`, name, set)
}

func upstreamOf(uri, name string) string {
	return fmt.Sprintf(`{"value":{"uri":%q,"queue":%q,"exchange":%[2]q}}`, uri, name)
}

const running = `"status":"running"`

// In each case a policymaker's definition is harmless until an administrator adds the others.
func TestLinksNeedTheRightsOfAllTheirAuthors(t *testing.T) {
	type definition struct{ route, body string }
	for name, c := range map[string]struct {
		user  string
		first definition
		later []definition
	}{
		"policy":      {"ann", definition{putPolicy, federate("own", "all")}, []definition{{putUpstream, upstreamOf(rootURI, "denied")}}},
		"permissions": {"narrow", definition{putPolicy, federate("own", "all")}, []definition{{putUpstream, upstreamOf("amqp://", "other")}}},
		"upstream":    {"ann", definition{putUpstream, upstreamOf("amqp://ann:"+password+"@", "own")}, []definition{{putPolicy, federate("denied", "all")}}},
		"set": {
			"ann",
			definition{putSet, `{"value":[{"upstream":"up","queue":"den\nied","exchange":"denied"}]}`},
			[]definition{{putUpstream, upstreamOf(rootURI, "other")}, {putPolicy, federate("own", "set")}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := startWithDeniedNames(t)
			n.addPolicymaker("narrow", "^own$")
			n.wantHTTP(true, c.user, c.first.route, c.first.body)
			for _, d := range c.later {
				n.wantHTTP(true, root, d.route, d.body)
			}
			n.awaitLinks(2, "user '"+c.user+"' has defined")
			n.wantHTTP(true, root, c.first.route, c.first.body)
			n.awaitLinks(2, running)
		})
	}
}

func TestALaterDenialStopsAnImportedLink(t *testing.T) {
	t.Parallel()
	n := startWithDeniedNames(t)
	n.wantHTTP(true, root, "POST /api/definitions", `{
		"policies":[{"vhost":"/","name":"p","polylog_author":"ann",`+federate("own", "all")[1:]+`],
		"parameters":[{"vhost":"/","component":"federation-upstream","name":"up","polylog_author":"deleted",`+upstreamOf(rootURI, "other")[1:]+`]}`)
	if exported := n.askHTTP("GET /api/definitions", ""); strings.Count(exported, "polylog_author") != 2 {
		t.Errorf("the export is %s", exported)
	}
	n.awaitLinks(2, running)
	n.addUser("bob", topicRule("bob", "own", true))
	n.awaitLinks(2, "user 'deleted' has defined")
	n.addPolicymaker("ann", ".*", denial("ann", access.Topic, "other", access.OpRead))
	n.awaitLinks(2, "user 'ann' has defined")
}

func TestLinksThatNobodyMayRun(t *testing.T) {
	t.Parallel()
	n := startWithDeniedNames(t)
	n.define("PUT /v1/sns-topics/f.fifo", `{}`)
	n.wantHTTP(true, root, putUpstream, upstreamOf("amqp://", route.LinkName("denied", "west")))
	n.wantHTTP(true, root, putPolicy, federate("(own|f.fifo)", "all"))
	n.awaitLinks(2, "belongs to another link")
	n.awaitLinks(1, "a FIFO topic")
	// In the message, and as findings.
	if answer := n.askHTTP("GET /v1/health?checks=federation", ""); strings.Count(answer, "is not federated") != 4 {
		t.Errorf("the health is %s", answer)
	}
}

func TestAnImportDoesNotAcceptADeniedUsersPolicy(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addPolicymaker("ann", ".*", topicRule("ann", "denied", true))
	n.wantHTTP(true, "ann", putPolicy, `{"pattern":"^own$","definition":{"dead-letter-exchange":"denied"}}`)
	exported := n.askHTTP("GET /api/policies", "")
	exported = exported[strings.Index(exported, `[{"`) : strings.LastIndex(exported, "}]")+2]
	answer := n.askHTTP("POST /api/definitions", `{"sns_topics":[{"name":"denied"}],"policies":`+exported+`}`)
	if !strings.Contains(answer, "routes messages") {
		t.Errorf("the import answers %s", answer)
	}
}

func TestADenialCoversTheObjectsOfALink(t *testing.T) {
	t.Parallel()
	n := startWithDeniedNames(t)
	n.wantHTTP(true, "ann", putPolicy, `{"pattern":"^federation","definition":{"max-length":7,"alternate-exchange":"amq.fanout"}}`)
	for topic, open := range map[string]bool{"own": true, "denied": false} {
		name := route.LinkName(topic, "west")
		path := url.PathEscape(name)
		n.wantHTTP(true, root, "PUT /api/queues/%2F/"+path, `{"durable":true}`)
		n.wantHTTP(true, root, "PUT /api/exchanges/%2F/"+path+"%20A", `{"type":"x-federation-upstream","arguments":{"x-max-hops":1}}`)
		n.wantHTTP(open, "ann", "POST /api/bindings/%2F/e/"+path+"%20A/q/own", `{}`)
		n.wantHTTP(open, "ann", "POST /api/bindings/%2F/e/amq.direct/q/"+path, `{}`)
		n.wantHTTP(open, "ann", "POST /api/queues/%2F/"+path+"/get", `{"count":1}`)
		for user, accepted := range map[string]bool{"ann": open, root: true} {
			n.wantHTTP(accepted, user, "POST /api/exchanges/%2F/amq.default/publish", fmt.Sprintf(`{"routing_key":%q,"payload":"x"}`, name))
		}
		if written, limited := n.recordsIn(name) > 0, n.Broker().Queue("/", name).Settings().MaxLength == 7; written != open || limited != open {
			t.Errorf("%s: the message is stored: %t; the policy applies: %t", name, written, limited)
		}
		n.wantHTTP(true, root, "POST /api/bindings/%2F/e/"+topic+"/e/"+path+"%20A", `{}`)
		if answer := n.askHTTP("GET /v1/sns-topics/"+topic, ""); !strings.Contains(answer, "west A") {
			t.Errorf("the topic is described as %s", answer)
		}
		if x := n.Broker().Metadata.Exchange("/", name+" A"); x.HasAlternate {
			t.Errorf("%s has the alternate exchange of the policy", x.Name)
		}
		if answer := n.askHTTP("DELETE /v1/sns-topics/"+topic, ""); !strings.Contains(answer, "remove the federation link") {
			t.Errorf("deleting %s: %s", topic, answer)
		}
	}
}

func TestALinksQueueFollowsTheDenialsOfPolicyAuthors(t *testing.T) {
	t.Parallel()
	n, name := startWithDeniedNames(t), route.LinkName("denied", "west")
	n.addPolicymaker("bob", ".*")
	n.wantHTTP(true, root, "PUT /api/queues/%2F/"+url.PathEscape(name), `{"durable":true}`)
	n.wantHTTP(true, root, "PUT /api/policies/%2F/cap", `{"pattern":"^federation","definition":{"max-length":9}}`)
	n.wantHTTP(false, "ann", "DELETE /api/policies/%2F/cap", "")
	n.wantHTTP(true, "bob", putPolicy, `{"pattern":"^federation","priority":1,"definition":{"max-length":7}}`)
	awaitLimit := func(want int64) {
		n.eventually(fmt.Sprint("the limit is ", want), func() bool { return n.Broker().Queue("/", name).Settings().MaxLength == want })
	}
	rules := []access.Rule{topicRule("bob", "denied", true)}
	awaitLimit(7)
	n.await(func(done func(error)) { n.Broker().Metadata.PutRules(nil, rules, done) })
	awaitLimit(9)
	n.await(func(done func(error)) { n.Broker().Metadata.DeleteRules(nil, rules, done) })
	awaitLimit(7)
}

func TestHealthReportsALinkThatItsUpstreamRefuses(t *testing.T) {
	t.Parallel()
	n := startWithDeniedNames(t)
	n.wantHTTP(true, root, putUpstream, upstreamOf("amqp://ann:"+password+"@", "denied"))
	n.wantHTTP(true, root, putPolicy, federate("own", "all"))
	n.eventually("health warns", func() bool {
		return strings.Contains(n.askHTTP("GET /v1/health?checks=federation", ""), "ACCESS_REFUSED")
	})
}

func TestASimpleRegexDenialLeavesOtherPrefixesOpen(t *testing.T) {
	t.Parallel()
	n, rule := start(t), topicRule("ann", "^orders$", true)
	rule.Matching = access.ByRegex
	n.addPolicymaker("ann", ".*", rule)
	for pattern, accepted := range map[string]bool{"^team-": true, "^ord": false} {
		n.wantHTTP(accepted, "ann", putPolicy, `{"pattern":"`+pattern+`","definition":{"max-length":7}}`)
	}
}

func TestADeniedPolicymakerCannotTakeOverLinks(t *testing.T) {
	t.Parallel()
	const path, status = "/api/parameters/shovel/%2F/s", "/api/shovels/vhost/%2F/s"
	n := startWithDeniedNames(t)
	n.addPolicymaker("free", ".*")
	shovel := func(uri, source string) string {
		return fmt.Sprintf(`{"value":{"src-uri":[%q],"dest-uri":%[1]q,"src-exchange":%q,"dest-queue":"own"}}`, uri, source)
	}
	as := func(user, route, body string) string {
		return n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest(route, basic(user, password), body))
	}
	n.wantHTTP(true, root, "PUT "+path, shovel(rootURI, "denied"))
	n.wantHTTP(true, root, putUpstream, upstreamOf(rootURI+"?password="+password, "denied"))
	for _, user := range []string{"ann", "free"} {
		for _, route := range []string{"GET /api/parameters", "GET " + path} {
			if answer := as(user, route, ""); strings.Contains(answer, password) != (user == "free") {
				t.Errorf("%s reads %s", user, answer)
			}
		}
	}
	for _, route := range []string{path, status, status + "/restart", strings.TrimPrefix(putUpstream, "PUT ")} {
		n.wantHTTP(false, "ann", "DELETE "+route, "")
	}
	own := shovel("amqp://ann:"+password+"@", "own")
	n.wantHTTP(false, "ann", "PUT "+path, own)
	n.wantHTTP(true, root, "PUT "+path, shovel(rootURI, "own"))
	if answer := as("ann", "PUT "+path, shovel("amqp://root:polylog-hidden@", "own")); !strings.HasPrefix(answer, "400") {
		t.Errorf("storing a hidden password: %s", answer)
	}
	n.wantHTTP(true, "ann", "PUT "+path, own)
	if answer := as("ann", "GET "+path, ""); !strings.Contains(answer, password) {
		t.Errorf("the author reads %s", answer)
	}
}

func TestASetIsCheckedByItsMembers(t *testing.T) {
	t.Parallel()
	n := startWithDeniedNames(t)
	n.wantHTTP(true, root, putUpstream, upstreamOf("amqp://", "other"))
	n.wantHTTP(false, "ann", putSet, `{"value":[{"upstream":"up"}]}`)
	n.wantHTTP(false, "ann", putSet, `{"value":[{"upstream":"unrelated","trust-user-id":true}]}`)
	n.wantHTTP(true, "ann", putSet, `{"value":[{"upstream":"unrelated"}]}`)
	n.wantHTTP(true, "ann", putPolicy, federate("own", "set"))
}

func TestADeniedUserCannotCreateWhatAPolicyRoutesToTheTopic(t *testing.T) {
	t.Parallel()
	n := startWithDeniedNames(t)
	n.addPolicymaker("free", ".*")
	n.wantHTTP(true, root, putPolicy, `{"pattern":"^work","definition":{"dead-letter-exchange":"denied","alternate-exchange":"denied"}}`)
	for kind, body := range map[string]string{"queues": `{"durable":true}`, "exchanges": `{"type":"direct"}`} {
		n.wantHTTP(true, "ann", "PUT /api/"+kind+"/%2F/other", body)
		n.wantHTTP(false, "ann", "PUT /api/"+kind+"/%2F/work", body)
		n.wantHTTP(true, "free", "PUT /api/"+kind+"/%2F/work", body)
		n.wantHTTP(true, "ann", "PUT /api/"+kind+"/%2F/work", body)
	}
	n.wantRedis(false, "ann", "XADD work:s * a 1")
	n.wantHTTP(true, root, "DELETE /api/policies/%2F/p", "")
	n.wantRedis(true, "ann", "XADD work:s * a 1")
}

func TestOnlyAnAdministratorDeletesASchemaParameter(t *testing.T) {
	t.Parallel()
	path := "/api/parameters/" + schema.Component + "/%2F/s"
	n := start(t)
	n.addPolicymaker("ann", ".*")
	n.await(func(done func(error)) {
		p := &metadata.Parameter{Key: metadata.ParameterKey{Component: schema.Component, Name: "s"}, Value: []byte("{}")}
		n.Broker().Metadata.PutParameter(nil, p, func(_ bool, err error) { done(err) })
	})
	n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest("DELETE "+path, basic("ann", password), ""))
	n.wantHTTP(true, root, "DELETE "+path, "")
}
