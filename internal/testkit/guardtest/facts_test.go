package guardtest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// The objects of TestDescribingRevealsNoOtherFacts.
const (
	described = "described" // a topic, and a group that reads both it and the topic hidden
	capped    = "capped"    // a Redis stream
)

// guardedFacts matches what the right to describe must not reveal: settings, messages, entry ids,
// and names of topics and groups that the user is denied. The console shows the retention as
// 777 days.
var guardedFacts = regexp.MustCompile(`67132800000|\b777 d\b|consumer\.session\.timeout|7654321-7|` + confidential +
	`|` + confidentialBase64 + `|` + hidden)

// createFacts creates objects that have all the guardedFacts.
func (n *node) createFacts() {
	n.define("PUT /v1/topics/"+described, `{"settings":{"retention.ms":"67132800000"}}`)
	n.write(namedTopic(described))
	n.define("PUT /v1/groups/"+described, `{"topic":%q}`, described)
	n.define("PATCH /v1/groups/"+described, `{"set":{"consumer.session.timeout.ms":"54321"}}`)
	n.commit(described, hidden)
	for _, command := range []string{"XADD " + capped + " 7654321-7 v " + confidential, "XGROUP CREATE " + capped + " " + hidden + " 0"} {
		n.acknowledged(n.ask(&redisProtocol, n.connect(&redisProtocol, ""), redisCommand(command)), "\r\n")
	}
}

// commit commits offset 0 of a topic's first partition for a group.
func (n *node) commit(group, topic string) {
	n.acknowledged(n.ask(&kafkaProtocol, n.connect(&kafkaProtocol, ""), kafkaFrame(&kmsg.OffsetCommitRequest{
		Version:    8,
		Group:      group,
		Generation: -1,
		Topics:     []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}},
	})), "ErrorCode:0 ")
}

// consolePages returns requests for the console's pages about n.target.
func (n *node) consolePages(user string) (all []operation) {
	for _, path := range []string{
		"/topics", "/topic", "/streams", "/stream", "/queues", "/queue", "/groups", "/group", "/messages", "/find", "/",
	} {
		all = append(all, operation{name: "GET " + path, plain: httpRequest("GET "+path+"?name="+n.target, basic(user, password), "")})
	}
	return all
}

// TestDescribingRevealsNoOtherFacts runs every read of every protocol as a user who may only
// describe topics, and may read as a member of groups.
func TestDescribingRevealsNoOtherFacts(t *testing.T) {
	t.Parallel()
	const user = "viewer"
	n := start(t)
	n.createFacts()
	var rules []access.Rule
	for _, name := range []string{described, capped} {
		r := topicRule(user, name, false)
		r.Operation = access.OpDescribe
		rules = append(rules, r)
	}
	group := access.Rule{
		Principal: user,
		Type:      access.Group,
		Matching:  access.Literal,
		Name:      hidden,
		Operation: access.OpAll,
		Deny:      true,
		Host:      access.Any,
	}
	settings := group
	settings.Name, settings.Operation = access.Any, access.OpDescribeConfigs
	n.addUser(user, append(rules, group, settings)...)
	n.checkDescriptions(user)
	for _, n.target = range []string{described, capped} {
		for _, p := range protocols {
			all := p.operations(n, user)
			if p == &httpProtocol {
				all = append(all, n.consolePages(user)...)
			}
			for _, op := range all {
				if p == &httpProtocol && (monitoring.MatchString(op.name) || listsVhost.MatchString(op.name)) {
					continue // monitoring is open to clients on loopback
				}
				if fact := guardedFacts.FindString(n.ask(p, n.connect(p, user), op.plain)); fact != "" {
					t.Errorf("%s %s on %s reveals %s", p.name, op.name, n.target, fact)
				}
			}
		}
	}
}

// listsVhost matches the routes of RabbitMQ's API that name all queues of a vhost to anyone who may
// enter it, as RabbitMQ does.
var listsVhost = regexp.MustCompile(`^GET /api/(queues|bindings)(/detailed|/%2F)?$`)

// checkDescriptions checks that the console's pages of the topic and the group have guarded facts
// for an administrator, and tell the given user that settings are hidden.
func (n *node) checkDescriptions(user string) {
	paths := []string{"/topics", "/topic?name=" + described, "/stream?name=" + described, "/group?name=" + described}
	says := regexp.MustCompile(`settings are hidden|>hidden<|Retention: hidden`)
	for _, path := range paths {
		if answer := n.askHTTP("GET "+path, ""); !guardedFacts.MatchString(answer) || says.MatchString(answer) {
			n.t.Errorf("%s hides facts from an administrator: %.300q", path, answer)
		}
		answer := n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest("GET "+path, basic(user, password), ""))
		if !strings.HasPrefix(answer, "200 ") || !says.MatchString(answer) {
			n.t.Errorf("%s does not say that settings are hidden: %.300q", path, answer)
		}
	}
}
