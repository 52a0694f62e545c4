package monitoring

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/logqueue"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/web/dashboards"
	"github.com/polylog-mq/polylog/internal/web/metrics"
	"github.com/polylog-mq/polylog/test/harness"
)

type object = map[string]any

// program returns a command of an outside program.
func program(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		harness.Missing(t, "there is no %s on PATH", name)
	}
	return exec.CommandContext(t.Context(), name, args...)
}

func writeFile(t *testing.T, text []byte, err error) string {
	t.Helper()
	check(t, err)
	path := filepath.Join(t.TempDir(), "file.yml")
	check(t, os.WriteFile(path, text, 0o600))
	return path
}

func writeYAML(t *testing.T, value object) string {
	t.Helper()
	text, err := yaml.Marshal(value)
	return writeFile(t, text, err)
}

// bareNode has no data, so that its metrics are little more than its findings.
type bareNode struct {
	ops.Node
	monitor *ops.Monitor
}

func (n bareNode) Monitor() *ops.Monitor { return n.monitor }
func (bareNode) Broker() *broker.Broker  { return nil }
func (bareNode) Version() string         { return "test" }
func (bareNode) Started() time.Time      { return time.Time{} }
func (bareNode) State() ops.State        { return ops.Serving }

func (bareNode) Logs() map[string]logqueue.Status { return nil }

// pagesWith returns the server's pages of metrics for some findings.
func pagesWith(findings ...health.Finding) http.Handler {
	mux, node := http.NewServeMux(), bareNode{monitor: new(ops.Monitor)}
	node.monitor.Publish(&health.Judgement{Findings: findings})
	for pattern, h := range metrics.Pages(node, nil) {
		mux.Handle(pattern, h)
	}
	return mux
}

// judged returns the finding for a condition. The expectation makes it a warning even if it is usually a note.
func judged(code health.Code, kind health.Kind, name string, rules ...health.Rule) health.Finding {
	o := health.Object{Kind: kind, Name: name}
	switch {
	case kind.InVhost():
		o.Vhost = "/"
	case kind == health.Cluster:
		o.Name = ""
	case kind == health.Check:
		o.Name = "ready"
	}
	for i := range rules {
		rules[i].Object = o
	}
	seen := &health.Observations{Conditions: []health.Condition{{Code: code, Object: o, Cause: health.Hung}}}
	return health.Judge(seen, new(health.History), append(rules, health.Rule{Object: o}), &health.Request{}, time.Now())[0]
}

// everyFinding returns a finding for each code and kind that a periodic judgement can have.
func everyFinding() (all []health.Finding) {
	for _, e := range health.Catalogue {
		for _, kind := range e.Kinds {
			if e.Code != health.NotFound {
				all = append(all, judged(e.Code, kind, "x"))
			}
		}
	}
	return all
}

// scenario is the state of one node.
type scenario struct {
	findings []health.Finding
	// others has series of other families, as in a page. A value may be in promtool's notation.
	others []string
	// firing has the names of the alerts, or is nil if there must be exactly one of any name.
	firing []string
}

// series returns the input of promtool for the scenario.
func (s *scenario) series(job string) (all []object) {
	page := httptest.NewRecorder()
	pagesWith(s.findings...).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for _, line := range append(strings.Split(page.Body.String(), "\n"), s.others...) {
		if series, value, labelled := strings.Cut(line, "} "); labelled && strings.HasPrefix(line, "polylog_") {
			if !strings.Contains(value, "x") {
				value += "+0x20"
			}
			all = append(all, object{"series": fmt.Sprintf(`%s,job=%q,instance="node"}`, series, job), "values": value})
		}
	}
	return all
}

// evaluate runs promtool on some scenarios, which must have different objects if they have series of other families.
func evaluate(t *testing.T, generate func() ([]byte, error), scenarios map[string]scenario) {
	t.Helper()
	var input, tests []object
	for job, s := range scenarios {
		input = append(input, s.series(job)...)
		by, want := "alertname", []object{}
		if s.firing == nil {
			by, want = "", []object{{"labels": "{}", "value": 1}}
		}
		for _, name := range s.firing {
			want = append(want, object{"labels": fmt.Sprintf("{alertname=%q}", name), "value": 1})
		}
		expr := fmt.Sprintf(`count by (%s) (ALERTS{alertstate="firing", job=%q})`, by, job)
		tests = append(tests, object{"expr": expr, "eval_time": "16m", "exp_samples": want})
	}
	text, err := generate()
	rules := writeFile(t, text, err)
	file := writeYAML(t, object{
		"rule_files": []string{rules},
		"tests":      []object{{"interval": "1m", "input_series": input, "promql_expr_test": tests}},
	})
	for _, args := range [][]string{{"check", "rules", rules}, {"test", "rules", file}} {
		if out, err := program(t, "promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args[0], err, out)
		}
	}
}

const expiringCertificate = `polylog_certificate_expiry_timestamp_seconds{protocol="kafka"} 86400`

func TestEveryFindingFiresOneAlert(t *testing.T) {
	scenarios := map[string]scenario{}
	for _, f := range everyFinding() {
		name, s := fmt.Sprint(f.Code, " ", f.Object), scenario{findings: []health.Finding{f}}
		if f.Code == health.CertificateExpiring {
			s.others = []string{expiringCertificate}
		}
		scenarios[name] = s
		if f.Severity == health.Warning {
			muted := judged(f.Code, f.Object.Kind, "x", health.Rule{Mute: f.Code})
			scenarios["muted "+name] = scenario{[]health.Finding{muted}, s.others, []string{}}
		}
	}
	evaluate(t, dashboards.Alerts, scenarios)
	evaluate(t, dashboards.CompactAlerts, scenarios)
}

// TestMeasuredRulesFollowFindings covers the rules that have metrics of their own.
func TestMeasuredRulesFollowFindings(t *testing.T) {
	one := func(code health.Code, kind health.Kind, name string, rules ...health.Rule) []health.Finding {
		return []health.Finding{judged(code, kind, name, rules...)}
	}
	of := func(family, label, name string, value int) []string {
		return []string{fmt.Sprintf(`polylog_%s{%s=%q,vhost="/"} %d`, family, label, name, value)}
	}
	dropping := func(vhost string) []string {
		return []string{fmt.Sprintf(`polylog_exchange_unroutable_messages_total{exchange="",outcome="dropped",vhost=%q} 1+1x20`, vhost)}
	}
	inVhost := func(vhost string, found []health.Finding) []health.Finding {
		found[0].Object.Vhost = vhost
		return found
	}
	const lag, age, dropped = "group_lag_seconds", "queue_oldest_message_age_seconds", "queue_last_undeliverable_timestamp_seconds"
	silent := []string{}
	evaluate(t, dashboards.Alerts, map[string]scenario{
		"a group is behind":       {one(health.ReaderBehind, health.Group, "a"), of(lag, "group", "a", 301), []string{"PolylogGroupBehind"}},
		"it started at the end":   {nil, of(lag, "group", "b", 301), silent},
		"it is muted":             {one(health.ReaderBehind, health.Group, "c", health.Rule{Mute: health.ReaderBehind}), of(lag, "group", "c", 301), silent},
		"it has a lower limit":    {one(health.ReaderBehind, health.Group, "d"), of(lag, "group", "d", 61), []string{"PolylogHealthReaderBehind"}},
		"a delay queue":           {nil, of(age, "queue", "a", 901), silent},
		"a queue with young jobs": {one(health.ReaderBehind, health.Queue, "e"), of(age, "queue", "e", 10), []string{"PolylogHealthReaderBehind"}},
		"a queue with old jobs": {
			one(health.ReaderBehind, health.Queue, "f"), of(age, "queue", "f", 901), []string{"PolylogHealthReaderBehind", "PolylogQueueBehind"},
		},
		"a shovel has stopped": {one(health.LinkStopped, health.Shovel, "g"), of("shovel_stopped", "shovel", "g", 1), []string{"PolylogShovelStopped"}},
		"a muted shovel": {
			one(health.LinkStopped, health.Shovel, "h", health.Rule{Mute: health.LinkStopped}), of("shovel_stopped", "shovel", "h", 1), silent,
		},
		"dead letters are lost": {one(health.DeadLettersDropped, health.Topic, "i"), of(dropped, "queue", "i", 1), []string{"PolylogDeadLettersLost"}},
		"a mirror has stopped": {
			one(health.MirrorStopped, health.Mirror, "j"), of("mirror_stopped", "mirror", "j", 1), []string{"PolylogMirrorTopicStopped"},
		},
		"the default exchange drops a key": {
			one(health.KeyUnroutable, health.Exchange, "amq.default"), dropping("/"), []string{"PolylogUnroutableMessages"},
		},
		"a muted default exchange": {inVhost("b", one(health.KeyUnroutable, health.Exchange, "amq.default", health.Rule{Mute: health.KeyUnroutable})), dropping("b"), silent},
		"a node is away": {
			one(health.ClusterDegraded, health.Cluster, ""),
			[]string{`polylog_cluster_nodes{state="unreachable"} 1`},
			[]string{"PolylogNodeUnreachable"},
		},
	})
}
