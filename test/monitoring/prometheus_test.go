package monitoring

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/test/harness"
)

// chartScrapes translates the chart's ServiceMonitor into scrape_configs, as the Prometheus Operator does. services has
// the address of each job's pod.
func chartScrapes(t *testing.T, services map[string]string) (configs []object) {
	out, err := program(t, "helm", "template", "mq", "../../packaging/helm/polylog", "--set", "serviceMonitor.enabled=true",
		"--show-only", "templates/servicemonitor.yaml").Output()
	check(t, err)
	type relabeling struct {
		SourceLabels               []string `yaml:"sourceLabels"`
		TargetLabel                string   `yaml:"targetLabel"`
		Action, Regex, Replacement string
	}
	var monitor struct {
		Spec struct {
			Endpoints []struct {
				Path              string
				Relabelings       []relabeling
				MetricRelabelings []relabeling `yaml:"metricRelabelings"`
			}
		}
	}
	check(t, yaml.Unmarshal(out, &monitor))
	translate := func(list []relabeling) (all []object) {
		for _, r := range list {
			o := object{"source_labels": r.SourceLabels}
			for key, value := range map[string]string{
				"action":       r.Action,
				"target_label": r.TargetLabel,
				"regex":        r.Regex,
				"replacement":  r.Replacement,
			} {
				if value != "" {
					o[key] = value
				}
			}
			all = append(all, o)
		}
		return all
	}
	var targets []object
	for job, address := range services {
		targets = append(targets, object{"targets": []string{address}, "labels": object{"job": job}})
	}
	for _, e := range monitor.Spec.Endpoints {
		configs = append(configs, object{
			"job_name": e.Path, "metrics_path": e.Path, "static_configs": targets,
			"relabel_configs": translate(e.Relabelings), "metric_relabel_configs": translate(e.MetricRelabelings),
		})
	}
	return configs
}

// alert is a pending or firing alert.
type alert struct {
	State               string
	Labels, Annotations map[string]string
}

// startPrometheus returns a function that lists the alerts. The list is empty until Prometheus answers.
func startPrometheus(t *testing.T, rules string, scrapes []object) func() []alert {
	config := writeYAML(t, object{
		"global":     object{"scrape_interval": "2s", "evaluation_interval": "2s"},
		"rule_files": []string{writeFile(t, []byte(rules), nil)}, "scrape_configs": scrapes,
	})
	address := harness.Reserve(t)
	cmd := program(t, "prometheus", "--config.file", config, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", address)
	var log bytes.Buffer
	cmd.Stderr = &log
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait()
		if t.Failed() { // the test's context has killed it
			t.Log(&log)
		}
	})
	return func() []alert {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/api/v1/alerts", nil)
		check(t, err)
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return nil
		}
		defer answer.Body.Close()
		var body struct{ Data struct{ Alerts []alert } }
		if answer.StatusCode == http.StatusOK {
			check(t, json.NewDecoder(answer.Body).Decode(&body))
		}
		return body.Data.Alerts
	}
}

// TestPrometheus scrapes, as the chart does, a server whose group has missed records, and a node with every finding.
// It does not wait for the delays of the latter's alerts; TestEveryFindingFiresOneAlert covers them.
func TestPrometheus(t *testing.T) {
	s := harness.Start(t)
	fallBehind(t, s)
	run(t, s, "", "topic trim orders --before 3 --timeout 3m", 0, "")
	findings := everyFinding()
	troubled := httptest.NewServer(pagesWith(findings...))
	t.Cleanup(troubled.Close)
	scrapes := chartScrapes(t, map[string]string{"real": s.Address("http"), "troubled": troubled.Listener.Addr().String()})

	for command, loss := range map[string]struct{ name, job, summary string }{
		"generate alerts":           {"PolylogGroupMissedRecords", "real-objects", "2 records of orders were deleted before billing had consumed them."},
		"generate alerts --compact": {"PolylogLoss", "real", "MESSAGES_LOST: group/billing in vhost /"},
	} {
		alerts := startPrometheus(t, run(t, s, "", command, 0, loss.name), scrapes)
		lacks := func(all []alert) string {
			for _, f := range findings {
				// Without --compact, this code's rule needs a certificate.
				if f.Code != health.CertificateExpiring && !slices.ContainsFunc(all, func(a alert) bool {
					return a.Labels["code"] == string(f.Code) && a.Labels["object"] == f.Object.String() &&
						!strings.Contains(a.Annotations["summary"]+a.Annotations["description"], "error expanding template")
				}) {
					return string(f.Code) + " of " + f.Object.String()
				}
			}
			if !slices.ContainsFunc(all, func(a alert) bool {
				return a.State == "firing" && a.Labels["alertname"] == loss.name &&
					a.Labels["job"] == loss.job && a.Annotations["summary"] == loss.summary
			}) {
				return loss.name
			}
			return ""
		}
		for began := time.Now(); lacks(alerts()) != ""; <-time.After(500 * time.Millisecond) {
			if time.Since(began) > patience {
				t.Fatalf("%s: no alert for %s among %v", command, lacks(alerts()), alerts())
			}
		}
	}
}
