package opstest

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

func TestFlowsAndRules(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"an absent worker": reportAbsentWorker,
		"a misspelt queue": reportMisspeltQueue,
		"refused rules":    refuseRules,
	})
}

func reportAbsentWorker(n *node) {
	n.cli("queue", "create", "mails")
	n.enqueue("mails", "a", "b")
	n.cli("check", "flows", "mails")
	n.cli("health", "expect", "queue/mai*", "--max-lag", "1ms")
	n.reports("flows&name=mails", apitypes.HarmLag, `queue "mails" in vhost "/" is `)
	n.contains(n.cli("health"), "READER_BEHIND queue/mails", "cause     no-consumer",
		"waiting 2", "polylog health expect queue/mails --max-lag")
	n.cli("check", "flows", "mails", "--max-lag", "1h")

	n.addUser("stranger", "management")
	for who, want := range map[access.Principal]int{{Loopback: true}: 1, {Name: "stranger"}: 0} {
		op, err := ops.NewOperator(n.Server, who, "")
		n.must(err)
		mails := health.Object{Kind: health.Queue, Vhost: "/", Name: "mails"}
		got := slices.DeleteFunc(op.VisibleFindings(n.Monitor().Latest()), func(f health.Finding) bool { return f.Object != mails })
		if len(got) != want {
			n.t.Errorf("%s sees the findings %+v", who, got)
		}
	}

	n.cli("health", "mute", "READER_BEHIND", "queue/mails", "--for", "2h", "--reason", "migration")
	n.contains(n.cli("check", "flows", "mails"), "1 muted", "(muted until ")
	n.contains(n.cli("health", "rules"), "queue/mai*", "expect a max lag of 1ms", "mute READER_BEHIND", "migration")
	exported := n.api("GET", "/v1/management/definitions", "")
	n.contains(exported, `"health_rules"`, `"mai*"`)
	if strings.Contains(exported, "migration") || strings.Contains(exported, "health-rules") {
		n.t.Errorf("the export has a temporary mute, or a rule's parameter:\n%s", exported)
	}
	n.cli("health", "unmute", "READER_BEHIND", "queue/mails")
	n.fails(1, "check", "flows", "mails")
	n.cli("health", "expect", "queue/mai*", "--remove")
	n.cli("check", "flows", "mails")
}

func reportMisspeltQueue(n *node) {
	n.Broker().Metadata.CountUnroutable("/", "", []byte("mials"), unroutable.Dropped)
	const path = "/v1/health?checks=flows&name=amq.default"
	if h := decoded[apitypes.Health](n, n.api("GET", path, "")); !h.Healthy || len(h.Notes) != 1 {
		n.t.Errorf("a single drop is no note: %+v", h)
	}
	n.contains(n.fails(1, "check", "flows", "amq.default", "--max-lag", "0s"), "UNROUTABLE exchange/amq.default", "routing key mials")
	n.addUser("observer", "monitoring")
	report := n.as("observer:secret").api("GET", path, "")
	n.contains(report, "UNROUTABLE")
	if strings.Contains(report, "mials") {
		n.t.Errorf("a user who may read no messages sees the key:\n%s", report)
	}
	n.cli("queue", "create", "mials")
	n.cli("check", "flows", "amq.default", "--max-lag", "0s")
}

func refuseRules(n *node) {
	n.addUser("team", "management")
	n.api("PUT", "/v1/users/team/permission", `{"configure":".*","write":".*","read":".*"}`)
	for body, status := range map[string]int{
		`{"kind":"queue","name":"own-*"}`:               http.StatusForbidden,
		`{"kind":"node","name":"1","mute":"DISK_LOW"}`:  http.StatusForbidden,
		`{"kind":"node","name":"1","mute":"DISK_FULL"}`: http.StatusBadRequest,
		`{"kind":"queue","name":"own","maxLag":"0s"}`:   http.StatusBadRequest,
		`{"kind":"queue","name":"own","maxLag":"soon"}`: http.StatusBadRequest,
	} {
		n.as("team:secret").wantStatus(status, "POST", "/v1/health/rules", body)
	}
	n.wantStatus(http.StatusNotFound, "POST", "/v1/health/rules/remove", `{"kind":"queue","name":"own"}`)
}

func TestAStandbyCopiesRules(t *testing.T) {
	t.Parallel()
	source, standby := single(t), single(t)
	source.cli("queue", "create", "mails")
	source.enqueue("mails", "a")
	source.cli("health", "expect", "queue/mails", "--max-lag", "1ms")
	source.cli("health", "expect", "group/nightly", "--max-lag", "26h")
	source.cli("health", "mute", "READER_BEHIND", "group/audit")
	source.cli("health", "mute", "READER_BEHIND", "group/migrating", "--for", "1h")
	source.cli("health", "mute", "DISK_LOW", "node/1")
	standby.cli("health", "expect", "group/own")
	standby.cli("mirror", "create", "main", "--interval", "1s", "--from", "http://"+source.Address("http", false))
	standby.awaitRules("group/audit ", "group/nightly 26h0m0s", "group/own ", "queue/mails 1ms")
	standby.eventually("the message is copied", func() bool {
		q := standby.Broker().Queue("/", "mails")
		return q != nil && q.Stats().Ready == 1
	})
	standby.staysQuiet("mails")

	standby.contains(standby.fails(5, "health", "expect", "group/nightly", "--remove"), "change it at the source")
	standby.cli("health", "expect", "group/own", "--remove")
	source.cli("health", "expect", "group/nightly", "--max-lag", "50h")
	source.cli("health", "unmute", "READER_BEHIND", "group/audit")
	standby.awaitRules("group/nightly 50h0m0s", "queue/mails 1ms")

	standby.cli("mirror", "failover", "main")
	standby.reports("flows&name=mails", apitypes.HarmLag)
	standby.cli("health", "expect", "group/nightly", "--remove")
}

// awaitRules waits for the rules, each given as its object and its max lag.
func (n *node) awaitRules(want ...string) {
	n.t.Helper()
	n.eventually("the rules are "+strings.Join(want, ", "), func() bool {
		return slices.EqualFunc(decoded[[]apitypes.HealthRule](n, n.api("GET", "/v1/health/rules", "")),
			want, func(r apitypes.HealthRule, text string) bool {
				return r.Object()+" "+r.MaxLag == text
			})
	})
}
