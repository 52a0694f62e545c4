package opstest

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func TestDeletions(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"dry run":              dryRunCountsWhatGroupsHaveLeft,
		"dry run of a refusal": dryRunForeseesARefusal,
		"answers": func(n *node) {
			n.deletionsAnswer(false, true)
			n.deletionsAnswer(true, false)
			n.cli("queue", "create", "transient", "--transient")
			if _, errs, code := n.tryCLI("", "queue", "delete", "transient"); code != 0 || errs != "" {
				n.t.Errorf("deleting a transient queue: exit %d, %q", code, errs)
			}
		},
	})
	startNode(t, "", func(c *config.Config) { c.Trash.Retention = "0" }).deletionsAnswer(false, false)
}

func dryRunCountsWhatGroupsHaveLeft(n *node) {
	for _, name := range texts("half-read", "other") {
		n.cli("topic", "create", name, "-p", "1")
		n.produceLines(strings.Repeat("x\n", 100), name)
	}
	n.cli("group", "seek", "behind", "--topic", "half-read", "--topic", "other", "--to", "27")
	n.cli("group", "seek", "done", "--topic", "half-read", "--to", "end")
	n.cli("group", "seek", "elsewhere", "--topic", "other", "--to", "start")
	n.redisScript("XGROUP CREATE half-read workers 0;XREADGROUP GROUP workers c COUNT 1 STREAMS half-read >")
	want := []apitypes.Dependent{
		{Kind: "group", Name: "behind", Effect: "still has 73 unread records there", Unread: 73},
		{Kind: "group", Name: "done", Effect: "has no unread records there"},
		{Kind: "group", Name: "workers", Effect: "still has 99 unread records and 1 unacknowledged record there", Unread: 99, Pending: 1},
	}
	if got := decoded[apitypes.Deletion](n, n.api("GET", "/v1/deletions/half-read", "")).Dependents; !slices.Equal(got, want) {
		n.t.Errorf("the dependents are %#v", got)
	}
	n.exits(0, "", "topic delete half-read --dry-run", "the group behind still has 73 unread records there")
	n.contains(n.page("/deletion", "name", "half-read"), "The group behind still has 73 unread records there.")

	n.redisScript("XADD unread:stream * f v;XGROUP CREATE unread:stream idle 0")
	n.exits(0, "", "stream delete unread:stream --dry-run", "the group idle still has 1 unread record there")
}

func dryRunForeseesARefusal(n *node) {
	for i, create := range texts("topic create NAME -p 1", "queue create NAME",
		"stream create NAME --type redis", "stream create NAME --type kinesis") {
		for _, kind := range texts("topic", "queue", "stream") {
			name := fmt.Sprint("foreseen-", kind, i)
			n.cli(strings.Fields(strings.ReplaceAll(create, "NAME", name))...)
			plan, _, _ := n.tryCLI("", kind, "delete", name, "--dry-run")
			if _, errs, code := n.tryCLI("", kind, "delete", name); strings.Contains(plan, "would be deleted") != (code == 0) {
				n.t.Errorf("after %q, the dry run of '%s delete' says %q, and the deletion %q", create, kind, plan, errs)
			}
		}
	}
}

// deletionsAnswer deletes each kind of object through each front end, and checks what the answer says about the trash.
func (n *node) deletionsAnswer(permanent, wantTrash bool) {
	for kind, flags := range map[string][]string{"topic": nil, "queue": nil, "stream": {"--type", "redis"}} {
		for _, by := range frontEnds {
			name := fmt.Sprint("answered-", kind, by, permanent)
			n.cli(append(texts(kind, "create", name), flags...)...)
			answer := n.deleteThrough(by, kind, name, permanent)
			if !wantTrash {
				if strings.Contains(answer, "in the trash until") || strings.Contains(answer, "/v1/trash") || n.inTrash(name) != nil {
					n.t.Errorf("the permanent deletion of %s answers %.2000s", name, answer)
				}
				continue
			}
			id := n.onlyInTrash(name)
			n.contains(answer, map[string][]string{
				"cli":     {"it is in the trash until 2", "'polylog trash restore --id " + id + "'"},
				"console": {"It is in the trash until ", "can restore it on the page Trash"},
				"api":     {"Polylog-Trash-Id: " + id, "Polylog-Trash-Expires: 2", "Polylog-Trash-Restore: /v1/trash/" + id + "/restore"},
			}[by]...)
			if by == "api" && kind == "queue" {
				n.contains(answer, `"restore": "/v1/trash/`+id+`/restore"`)
			}
			n.exits(0, "", "trash restore --id "+id, name+" restored")
		}
	}
}

// deleteThrough returns the console's page, the command line's stderr, or the API's whole response.
func (n *node) deleteThrough(frontEnd, kind, name string, permanent bool) string {
	n.t.Helper()
	switch frontEnd {
	case "console":
		return n.submit("/delete-"+kind, "name", name, "permanent", map[bool]string{true: "on"}[permanent])
	case "cli":
		out, errs, code := n.tryCLI("", kind, "delete", name, fmt.Sprint("--permanent=", permanent))
		if code != 0 || strings.TrimSuffix(strings.TrimSpace(out), ", with 0 messages") != kind+" "+name+" deleted" {
			n.t.Errorf("deleting %s: exit %d, %q, %q", name, code, out, errs)
		}
		return errs
	}
	url := fmt.Sprintf("http://%s/v1/%ss/%s?permanent=%t", n.Address("http", false), kind, name, permanent)
	r, err := http.NewRequestWithContext(n.t.Context(), http.MethodDelete, url, nil)
	n.must(err)
	answer, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(r)
	n.must(err)
	defer answer.Body.Close()
	if (answer.StatusCode == http.StatusNoContent) == (kind == "queue") {
		n.t.Errorf("deleting %s: status %d", name, answer.StatusCode)
	}
	whole, err := httputil.DumpResponse(answer, true)
	n.must(err)
	return string(whole)
}
