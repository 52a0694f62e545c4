package opstest

import (
	"strings"
	"testing"
)

func TestRulesForTopicsWarnOfExchanges(t *testing.T) {
	n := startNode(t, "")
	n.api("PUT", "/v1/sns-topics/news", "{}")
	n.api("PUT", "/v1/exchanges/events", `{"type":"fanout","durable":true}`)
	run := func(command, want string) {
		t.Helper()
		_, warnings, code := n.tryCLI("", strings.Fields("permission "+command)...)
		if code != 0 || !strings.Contains(warnings, want) || want == "" && warnings != "" {
			t.Errorf("%s: exit %d and %q, want %q", command, code, warnings, want)
		}
	}
	healthy := func(want bool) {
		t.Helper()
		if out, errs, code := n.tryCLI("", "check", "permissions"); (code == 0) != want || strings.Contains(out+errs, "--exchange") == want {
			t.Errorf("check permissions: exit %d, %s%s", code, out, errs)
		}
	}
	run("allow w write --topic news", `grants no publish to the SNS topic "news". To allow that: polylog permission allow "w" write --exchange "news"`)
	run("allow w write --topic news --exchange news", "")
	run("allow w write --topic other", "")
	run("deny apq read --group g", `No user is named "apq"`)
	n.api("PUT", "/v1/users/app", `{"password":"a-long-password"}`)
	run("deny app delete --topic news", "")
	run("deny app delete --exchange events", "")
	healthy(true)
	run("deny app delete --topic events", `polylog permission deny "app" delete --exchange "events"`)
	healthy(false)
	run("undeny app delete --topic events", "")
	healthy(true)
	page := n.submit("/put-acl", "principal", "app", "permission", "deny", "operation", "read",
		"resource", "topic", "pattern", "prefixed", "name", "ev", "host", "*")
	if !strings.Contains(page, "makes SNS refuse") {
		t.Errorf("the console does not warn: %s", page)
	}
}
