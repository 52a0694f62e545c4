package dashboards

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestReleasedAlertsStay compares the printed rules with those of 1.0.0. An expression may only be restricted by
// findings or mutes, which keeps its labels, value and threshold.
func TestReleasedAlertsStay(t *testing.T) {
	text, err := Alerts()
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Name  string
			Rules []struct {
				Alert, Expr, For string
				Labels           map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	restricted := regexp.MustCompile(`^\((.*)\)(?:\n(?:and|unless) on \([a-z, ]+\) (?:label_replace\()?polylog_health_.*)+$`)
	printed, names := map[string]bool{}, map[string]bool{}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			if names[r.Alert] || len(r.Labels) != 1 {
				t.Errorf("%s is printed twice, or has other labels than severity: %v", r.Alert, r.Labels)
			}
			names[r.Alert] = true
			printed[strings.Join([]string{
				g.Name, r.Alert, r.For, "severity=" + r.Labels["severity"], restricted.ReplaceAllString(r.Expr, "$1"),
			}, " | ")] = true
		}
	}
	released, err := os.ReadFile("testdata/released_alerts.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(released)), "\n")
	if len(lines) != 46 {
		t.Errorf("1.0.0 had 46 rules, not %d", len(lines))
	}
	for _, line := range lines {
		if !printed[line] {
			t.Errorf("this rule has changed: %s", line)
		}
	}
}
