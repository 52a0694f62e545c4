package opstest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// ofTheMachine names the checks whose result depends on where the tests run.
const ofTheMachine = "memory,files"

func (n *node) review() apitypes.Review {
	n.t.Helper()
	return decoded[apitypes.Review](n, n.api("GET", "/v1/production-check?skip="+ofTheMachine, ""))
}

// notPassed returns "check=status" for each check that has failed or is unknown.
func notPassed(r apitypes.Review) string {
	var all []string
	for _, c := range r.Checks {
		if c.Status != apitypes.ReviewPassed && c.Status != apitypes.ReviewSkipped {
			all = append(all, c.Name+"="+c.Status)
		}
	}
	return strings.Join(all, " ")
}

// wantProblems compares the findings of some checks.
func (n *node) wantProblems(checks string, want ...string) {
	n.t.Helper()
	var got []string
	for _, c := range n.review().Checks {
		if slices.Contains(strings.Fields(checks), c.Name) {
			for _, f := range c.Findings {
				got = append(got, f.Problem)
			}
		}
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestProductionCheckOfDefaults(t *testing.T) {
	t.Parallel()
	n := single(t)
	if got, want := notPassed(n.review()), "logins=failed loopback=failed replicas=failed racks=failed backup=failed clocks=unknown"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	n.contains(n.fails(1, "check", "production"), "loopback   failed",
		"to do: create an administrator, and then set require-login=true", "Checked 1 node.")
	n.contains(n.page("/production"), "Some checks have failed", "require-login=true", "every topic and stream has")
	const accepted = "logins,loopback,replicas,racks,backup," + ofTheMachine
	n.contains(n.fails(6, "check", "production", "--skip", accepted), "not fully checked: clocks")
	r := decoded[apitypes.Review](n, n.cli("check", "production", "--skip", accepted, "--skip", "clocks", "-o", "json"))
	if r.Status != apitypes.ReviewPassed {
		t.Errorf("with the findings skipped: %+v", r)
	}
	n.contains(n.fails(5, "check", "production", "--skip", "rack"), `no check "rack" to skip`, "racks")
	n.cli("health")

	reviewObjects(n)
	n.contains(n.fails(1, "check", "production", "-o", "wide"), `"bare" in vhost "/"`)
	n.api("PUT", "/v1/users/watcher", `{"password":"pw","tags":["monitoring"]}`)
	n.api("PUT", "/v1/users/team", `{"password":"pw","tags":["management"]}`)
	n.api("PUT", "/v1/users/team/permission", `{"configure":".*","write":".*","read":".*"}`)
	n.as("watcher:pw").wantProblems("topics", `1 stream without any limit but what clients trim: "entries"`,
		`4 topics whose settings you may not see: "by-size", "endless", "table", "weekly"`)
	for _, path := range []string{"/v1/production-check", "/production"} {
		status, body := n.as("team:pw").request("http", "GET", path, "")
		if status != http.StatusForbidden || strings.Contains(body, "require-login") {
			t.Errorf("%s answers a team with %d: %.300s", path, status, body)
		}
	}
}

// reviewObjects creates queues and topics of every kind, and checks which are reported.
func reviewObjects(n *node) {
	n.api("PUT", "/v1/tenants/other", "{}")
	n.api("PUT", "/v1/queues/bare?tenant=other", "{}")
	for name, kind := range map[string]string{"unbound": "fanout", "first": "fanout", "second": "direct", "by-header": "headers"} {
		n.api("PUT", "/v1/exchanges/"+name, fmt.Sprintf(`{"type":%q}`, kind))
	}
	for _, q := range [][2]string{
		{"bare", `{}`},
		{"failed", `{}`},
		{"failed-far", `{}`},
		{"failed-by-header", `{}`},
		{"failed-sqs", `{"type":"sqs"}`},
		{"failed-sns", `{"type":"sqs"}`},
		{"temporary", `{"autoDelete":true}`},
		{"mqtt-subscription-dqos1", `{"durable":true}`},
		{"by-policy", `{}`},
		{"sound", `{"settings":{"dead-letter-target":"failed","delivery-limit":"3"}}`},
		{"sound-sqs", `{"type":"sqs","settings":{"dead-letter-target":"failed-sqs","delivery-limit":"3"}}`},
		{"looping", `{"settings":{"dead-letter-target":"failed"}}`},
		{"delaying", `{"arguments":{"x-message-ttl":5,"x-dead-letter-exchange":"by-header","x-dead-letter-routing-key":"k"}}`},
		{"to-gone", `{"arguments":{"x-dead-letter-exchange":"gone"}}`},
		{"to-unbound", `{"arguments":{"x-dead-letter-exchange":"unbound"}}`},
		{"to-wrong-key", `{"arguments":{"x-dead-letter-exchange":"second","x-dead-letter-routing-key":"typo"}}`},
		{"with-own-key", `{"arguments":{"x-dead-letter-exchange":"second"}}`},
		{"own-target", `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"own-target"}}`},
		{"aging", `{"type":"stream","arguments":{"x-max-age":"1D"}}`},
	} {
		n.api("PUT", "/v1/queues/"+q[0], q[1])
	}
	n.api("POST", "/v1/bindings", `{"source":"first","destination":"second","destinationType":"exchange"}`)
	n.api("POST", "/v1/bindings", `{"source":"second","destination":"failed-far","key":"k"}`)
	n.api("POST", "/v1/bindings", `{"source":"by-header","destination":"failed-by-header","arguments":{"kind":"x"}}`)
	n.api("PUT", "/v1/sns-topics/events", "{}")
	n.api("POST", "/v1/sns-topics/events/subscriptions", fmt.Sprintf(`{"queue":"sound-sqs","attributes":{"RedrivePolicy":%q}}`,
		`{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:failed-sns"}`))
	n.cli("policy", "set", "retries", "^by-policy$", "dead-letter-exchange=first", "retry-attempts=3")
	n.api("PUT", "/v1/streams/entries", `{"type":"redis"}`)
	for name, settings := range map[string]string{
		"weekly": ``, "endless": `"retention.ms":"-1"`, "__internal": `"retention.ms":"-1"`,
		"by-size": `"retention.ms":"-1","retention.bytes":"1000000"`, "table": `"retention.ms":"-1","cleanup.policy":"compact"`,
	} {
		n.api("PUT", "/v1/topics/"+name, `{"settings":{`+settings+`}}`)
	}
	n.eventually("the policy applies", func() bool { return !strings.Contains(fmt.Sprint(n.review()), "by-policy") })
	n.wantProblems("queues topics",
		`2 queues without a dead-letter target: "bare", "bare" in vhost "other"`,
		`4 queues whose dead letters reach no queue: "to-gone", "to-unbound", "to-wrong-key", "with-own-key"`,
		`2 queues without a delivery limit: "looping", "own-target"`,
		`1 topic without any limit: "endless"`,
		`1 stream without any limit but what clients trim: "entries"`)
}

// startSecured starts a node that has a backup key, and that requires a login unless change says otherwise.
func startSecured(t *testing.T, bucket, rack, invitation string, change func(*config.Config)) *node {
	t.Helper()
	c, fs := config.Default(), vfs.NewMem()
	c.Data.Dir, c.Data.Shards, c.Cluster.Listen, c.Cluster.Join, c.Cluster.Rack = "data", 2, anyPort, invitation, rack
	c.RequireLogin, c.Tier.URL, c.Backup.KeyFile = true, "file://"+bucket, "backup.key"
	c.ListenOn(anyPort)
	change(&c)
	n := &node{t: t, login: "admin:pw"}
	key, err := fs.Create(c.Backup.KeyFile, vfs.WriteCategoryUnspecified)
	n.must(err)
	_, err = key.Write([]byte(strings.Repeat("ab", 32)))
	n.must(err)
	n.must(key.Close())
	n.Server, err = server.Start(t.Context(), serverOptions(t, c, fs))
	n.must(err)
	t.Cleanup(n.Stop)
	return n
}

func TestProductionCheckOfACluster(t *testing.T) {
	t.Parallel()
	bucket, same := t.TempDir(), func(*config.Config) {}
	first := startSecured(t, bucket, "a", "", same)
	first.must(first.CreateFirstUser(first.login))
	first.eventually("the bucket is in effect", func() bool { return first.tier().Enabled })
	first.cli("backup", "now")
	first.wantProblems("logins loopback backup", "the backup is in a folder, which may be lost with this machine")
	first.cli("topic", "list") // with the login from the environment, although the server is local

	second := startSecured(t, bucket, "b", first.invitation(), same)
	third := startSecured(t, bucket, "c", first.invitation(), same)
	t.Cleanup(func() { stopAll(first, second, third) })
	third.eventually("all checks pass", func() bool {
		_, _, code := third.tryCLI("", "check", "production", "--skip", ofTheMachine)
		return code == 0
	})

	gateway := startSecured(t, bucket, "", first.invitation(), func(c *config.Config) {
		c.Cluster.Gateway, c.RequireLogin, c.Insecure = true, false, true
	})
	second.eventually("another node's settings are found", func() bool {
		return notPassed(second.review()) == "logins=failed loopback=failed"
	})
	second.wantProblems("logins", "node 4: insecure is on, so any machine may do everything without a login")
	gateway.Stop()
	second.eventually("nothing passes for the stopped node", func() bool {
		return notPassed(second.review()) == "logins=unknown loopback=unknown tls=unknown backup=unknown clocks=unknown"
	})
	second.contains(second.fails(6, "check", "production", "--skip", ofTheMachine), "node 4 not checked: no answer", "Checked 3 nodes.")
}

func TestProductionCheckWithoutReplicas(t *testing.T) {
	t.Parallel()
	reviewObjects(gatewayOf(single(t)))
}

func TestProductionNeedsAFinalUpgrade(t *testing.T) {
	t.Parallel()
	n := startOn(t, vfs.NewMem(), member.HighestLevel-1, &sharedLog{})
	const accepted = "logins,loopback,replicas,racks,backup,clocks," + ofTheMachine
	levels := fmt.Sprintf("the feature level is %d of %d", member.HighestLevel-1, member.HighestLevel)
	n.contains(n.fails(1, "check", "production", "--skip", accepted), levels, "finish-upgrade")
	n.cli("cluster", "finish-upgrade")
	n.cli("check", "production", "--skip", accepted)
}
