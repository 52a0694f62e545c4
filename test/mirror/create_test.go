package mirror

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

const secret = "s3cret-of-the-source"

// A wrong address, login or permission fails at once, with its cause.
func TestCreateChecksTheSource(t *testing.T) {
	t.Parallel()
	ca, err := pki.New(t.TempDir())
	check(t, err)
	auditLog := filepath.Join(t.TempDir(), "audit")
	source, target := start(t, ca.Flags("kafka", false)...), start(t, "--log-audit-file", auditLog)
	source.run("topic create orders taken --partitions 2")
	connect(t, source.Kafka()).produce("orders", 2, 10)
	source.pipe(secret+"\n", "user create copier")
	target.run("topic create taken")
	target.pipe("word\n", "user create guestlike")

	create := "mirror create " + name + " --from "
	login := create + source.Address("kafkas") + " --from-ca " + ca.Path("ca") + " --from-mechanism SCRAM-SHA-512 --from-user copier:"
	var printed strings.Builder
	for _, c := range [][2]string{
		{"connection refused", create + harness.Reserve(t)},
		{"a listener of this cluster", create + target.Kafka()},
		{"TLS", create + source.Address("kafkas")},
		{"using TLS", create + source.Kafka() + " --from-tls"},
		{"unknown authority", create + source.Address("kafkas") + " --from-tls"},
		{"SASL_AUTHENTICATION_FAILED", login + secret + "-not"},
		{"no SASL mechanism", login + secret + " --from-mechanism GSSAPI"},
		{"connect.node-credentials", create + source.Kafka() + " --from-mechanism AWS_MSK_IAM"},
		{"must not contain a login", create + "copier:" + secret + "@" + source.Kafka()},
		{"the pattern for topics", login + secret + " --topics ("},
		{"the source's registry", login + secret + " --registry http://" + harness.Reserve(t)},
		{"--interval must", login + secret + " --interval 1ns"},
		{"administrator", login + secret + " --user guestlike:word"},
		{"no mirror 'old'", login + secret + " --replace"},
	} {
		printed.WriteString(target.refuses(c[0], c[1]))
	}
	if out := target.run(login+secret, "--dry-run"); !strings.Contains(out, "hides its topics") {
		t.Errorf("the dry run of a user without permissions prints:\n%s", out)
	}
	source.run("permission allow copier describe --topic *")
	printed.WriteString(target.refuses("permission Read", login+secret))
	source.run("permission allow copier read describe-configs --topic *")
	out := target.run(login+secret, "--dry-run")
	if !strings.Contains(out, "would copy 1 topic") || !strings.Contains(out, "never taken over") {
		t.Errorf("the dry run prints:\n%s", out)
	}
	target.refuses("no mirror", "mirror status "+name)

	printed.WriteString(target.run(login + secret))
	target.refuses("exists", login+secret)
	printed.WriteString(target.run(login+secret, "--replace", "--from-mechanism", "PLAIN", "--max-rate", "1MiB", "--interval", "200ms"))
	awaitEqual(connect(t, source.Kafka()), connect(t, target.Kafka()), "orders")
	for _, verb := range []string{"status", "pause", "resume", "promote", "failover", "start-jobs", "diverged", "delete"} {
		target.refuses("administrator", "mirror "+verb+" "+name+" --user guestlike:word")
	}
	audited, err := os.ReadFile(auditLog)
	check(t, err)
	printed.WriteString(target.run("mirror status") + target.run("mirror status "+name) + target.shows("GET", "/v1/mirrors", "", "copier") +
		target.shows("GET", "/mirror?name="+name, "", "copier") + target.run("definitions export"))
	all := printed.String() + string(audited) + target.Log()
	if strings.Contains(all, secret) || !strings.Contains(string(audited), "dry run on mirror old") {
		t.Errorf("the password is shown, or the audit log lacks the dry run:\n%s", all)
	}
}

func TestSchemasAndACLs(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	const subjects = "/v1/registry/subjects/"
	fixed := func(name string) string {
		return `{"schema": "{\"type\":\"fixed\",\"name\":\"` + name + `\",\"size\":1}"}`
	}
	source.shows("PUT", "/v1/registry/config", `{"compatibility": "NONE"}`, "NONE")
	for _, c := range [][2]string{{"gone", "A"}, {"z-part", "B"}, {"z-part", "C"}, {":.other:inner", "D"}} {
		source.shows("POST", subjects+c[0]+"/versions", fixed(c[1]), "id")
	}
	source.shows("POST", subjects+"a-whole/versions", `{"schema": "[\"C\"]", "references": [{"name": "C", "subject": "z-part", "version": 2}]}`, "id")
	source.shows("DELETE", subjects+"gone", "", "1")
	source.shows("PUT", "/v1/registry/config/a-whole", `{"compatibility": "FULL"}`, "FULL")
	source.run("permission allow ann read --topic orders")
	target.run("permission allow own read --topic orders")

	// At this interval, only a lookup copies a new schema.
	flags := []string{"--registry", source.HTTP() + "/v1/registry", "--acls", "--acl-users", "ann|bob"}
	target.mirror(source.Kafka(), append(slices.Clone(flags), "--interval", "1h")...)
	same := func(paths ...string) {
		t.Helper()
		for _, path := range paths {
			await(t, func() string {
				_, got := target.call("GET", "/v1/registry"+path, "")
				want := source.shows("GET", "/v1/registry"+path, "", "")
				return unless(got == want, "%s is %s, want %s: %+v", path, got, want, target.status())
			})
		}
	}
	same("/schemas?deleted=true&subjectPrefix=:*:", "/subjects", "/config", "/config/a-whole")
	source.shows("POST", subjects+"new/versions", fixed("E"), `"id":5`)
	target.shows("GET", "/v1/registry/schemas/ids/5", "", `\"E\"`)
	target.shows("POST", subjects+"new/versions", fixed("E"), `"id":5`)
	if status, text := target.call("POST", subjects+"own/versions", fixed("F")); status == http.StatusOK || !strings.Contains(text, "mirror") {
		t.Errorf("a registration here: %d %s", status, text)
	}
	rules := func(want, unwanted string) {
		t.Helper()
		await(t, func() string {
			out := target.run("permission rules")
			return unless(strings.Contains(out, want) && !strings.Contains(out, unwanted) && strings.Contains(out, "own"), "the rules are:\n%s", out)
		})
	}
	rules("ann", "bob")

	target.mirror(source.Kafka(), append(flags, "--replace")...)
	source.run("permission revoke ann read --topic orders")
	source.run("permission allow bob read --topic orders")
	source.shows("DELETE", subjects+"z-part/versions/1", "", "1")
	source.shows("DELETE", "/v1/registry/config/a-whole", "", "FULL")
	rules("bob", "ann")
	same("/schemas?deleted=true&subjectPrefix=:*:", "/config/a-whole?defaultToGlobal=true")
	target.run("mirror failover " + name)
	target.shows("POST", subjects+"own/versions", fixed("F"), `"id":6`)
}

func TestConsole(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create orders")
	form := url.Values{"name": {name}, "from": {source.Kafka()}, "topics": {".*"}}.Encode()
	target.shows("POST", "/new-mirror", form+"&check=true", "would copy 1 topic", "0 mirrors")
	target.shows("POST", "/new-mirror", form, "was created")
	target.awaitTopic("orders", apitypes.TopicFollowing, "")
	target.shows("GET", "/mirrors", "", "1 mirror", source.Kafka())
	for _, c := range [][3]string{
		{"pause-mirror", "", ">paused<"},
		{"resume-mirror", "", ">running<"},
		{"promote-mirror", "&topics=orders", ">promoting<"},
		{"promote-mirror", "&cancel=true", ">following<"},
		{"fail-over-mirror", "", ">failed-over<"},
		{"save-diverged", "", "0 topics are being saved"},
		{"delete-mirror", "", "0 mirrors"},
	} {
		target.shows("POST", "/"+c[0], "name="+name+c[1], c[2])
	}
}
