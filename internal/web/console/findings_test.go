package console_test

import (
	"encoding/json"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// health asks the server's own API.
func (w *world) health() (report apitypes.Health) {
	w.t.Helper()
	r, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "http://"+w.s.Address("http", false)+"/v1/health", http.NoBody)
	if err != nil {
		w.t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(answer.Body).Decode(&report); err != nil {
		w.t.Fatal(err)
	}
	return report
}

var findingRow = regexp.MustCompile(`(?s)<li data-code="(\w+)".*?</li>`)

// agree checks that the overview lists the given codes in their order, and that /v1/health has the same findings.
func (w *world) agree(codes ...string) {
	w.t.Helper()
	report := w.health()
	reported := report.Muted
	for _, c := range report.Checks {
		reported = append(reported, c.Findings...)
	}
	rows := findingRow.FindAllStringSubmatch(w.see(""), -1)
	if !slices.EqualFunc(rows, codes, func(row []string, code string) bool { return row[1] == code }) || len(reported) != len(codes) {
		w.t.Fatalf("want %v, but the overview has %q and the API %+v", codes, rows, reported)
	}
	for _, f := range reported {
		row := html.UnescapeString(rows[slices.Index(codes, f.Code)][0])
		texts := []string{f.Cause, f.Remedy, "name=" + url.QueryEscape(f.Object.Name)}
		for _, e := range f.Evidence {
			texts = append(texts, e.Name+": ")
		}
		w.holds("the row of "+f.Code, http.StatusOK, row, texts)
		if strings.Contains(row, ">Muted<") != (f.MutedBy != nil) {
			w.t.Errorf("the API has %+v, and the overview %s", f, row)
		}
	}
}

// until gets a page until it has a text.
func (w *world) until(path, text string) {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); !strings.Contains(w.see(path), text); {
		if time.Now().After(deadline) {
			w.t.Fatalf("/%s never has %q", path, text)
		}
	}
}

func rule(kind, name string, pairs ...string) url.Values {
	form := url.Values{"kind": {kind}, "name": {name}}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	return form
}

func TestConsoleAgreesWithHealth(t *testing.T) {
	const jobs = "<img src=x>jobs"
	w := start(t)
	w.send(w.queue(jobs, ""), "x")
	orders := w.topic("orders", 1)[0]
	for range 5 {
		w.send(orders, "x")
	}
	w.commit("billing", orders.Topic(), 1)
	w.agree()
	w.see("", "Everything is healthy")
	w.see("queues", "1 queue.", ">OK<")

	w.do("put-health-rule", rule("queue", jobs, "max-lag", "1ms", "reason", "<img src=y>"), "was set", "at most 1ms", "&lt;img src=y&gt;")
	w.until("", "no-consumer")
	w.do("trim-topic", url.Values{"name": {"orders"}, "partition": {"0"}, "before": {"3"}})
	w.agree("MESSAGES_LOST", "READER_BEHIND")
	w.see("", "2 warnings.", "Queues <b>1</b>", "Groups <b>1</b>")
	w.see("queues", "1 queue, 1 with a finding.", ">Reader behind<")
	w.see("groups", ">Messages lost<")
	w.see("group?name=billing", `data-code="MESSAGES_LOST"`)
	page := w.see("queue?name="+url.QueryEscape(jobs), "no-consumer", "Start the consumers")
	if strings.Contains(page, "MESSAGES_LOST") || strings.Contains(page+w.see("")+w.see("findings"), "<img") {
		t.Errorf("the queue's page has the group's finding, or a user's text became HTML:\n%s", page)
	}

	mute := rule("group", "billing", "code", "MESSAGES_LOST", "for", "2h", "reason", "replayed")
	w.do("put-health-rule", mute, "1 warning and 1 muted finding.", "replayed", "Unmute")
	w.agree("READER_BEHIND", "MESSAGES_LOST")
	w.see("groups", "1 group.", ">Muted<")
	w.do("delete-health-rule", mute, "2 warnings.")
	w.do("delete-health-rule", rule("queue", jobs), "No rules.")
	w.agree("MESSAGES_LOST")
	w.refused(http.MethodPost, "put-health-rule", rule("queue", "x", "max-lag", "soon"), http.StatusBadRequest, "no positive duration")
}

func TestFindingsNeedRights(t *testing.T) {
	w := start(t)
	w.do("put-vhost", url.Values{"name": {"other"}})
	for _, name := range []string{"app", "payroll"} {
		w.queue(name, "missing")
		w.do("put-health-rule", rule("queue", name, "max-lag", "1h"))
	}
	w.see("?vhost=other", "2 warnings.", `href="queue?name=payroll"`)

	w.logIn("ann", "/", "^app$")
	for _, path := range []string{"", "findings"} {
		page := w.see(path, "1 warning.", "DEAD_LETTER_TARGET_MISSING")
		if strings.Contains(page, "payroll") || strings.Contains(page, `data-ask="mute"`) || strings.Contains(page, "delete-health-rule") {
			t.Errorf("/%s shows another team's queue, or offers a change:\n%s", path, page)
		}
	}
	mute := func(name string) url.Values { return rule("queue", name, "code", "DEAD_LETTER_TARGET_MISSING") }
	w.refused(http.MethodPost, "put-health-rule", mute("app"), http.StatusForbidden, "app")
	w.refused(http.MethodPost, "delete-health-rule", rule("queue", "app"), http.StatusForbidden, "app")

	err := broker.AwaitContext(t.Context(), func(done func(error)) {
		w.s.Broker().Metadata.SetPermission(nil, "ann", "/", "^app$", "", "", done)
	})
	if err != nil {
		t.Fatal(err)
	}
	w.see("", `data-ask="mute"`)
	w.do("put-health-rule", mute("app"), "1 muted finding.", "Unmute")
	w.refused(http.MethodPost, "put-health-rule", mute("payroll"), http.StatusForbidden, "payroll")
}
