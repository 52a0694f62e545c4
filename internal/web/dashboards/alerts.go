package dashboards

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// rule is an alerting rule. Its name, labels, threshold and delay are a public interface.
type rule struct {
	name, expr, delay    string
	severity             health.Severity
	summary, description string

	// codes are the findings that the rule reports by its own metrics. Muting one of them silences the rule, and
	// their own rules are silent while this one is pending or firing for the same object.
	codes codes
	// subjects are the labels that name the object. A rule without any is about the node that was scraped.
	subjects []subject
	// confirmed is set if the rule's metrics cannot tell a problem from a healthy pattern, so that it fires only while
	// the object has one of the findings.
	confirmed bool
	// late is set if the threshold can be reached long after the finding has begun. The code's own rule then keeps
	// firing, since its end would be announced as a recovery.
	late bool
}

type codes []health.Code

// ruleGroup is a group of a rule file.
type ruleGroup struct {
	name  string
	rules []rule
}

// measured has the rules that compare metrics with thresholds of their own.
var measured = []ruleGroup{
	{"polylog-server", serverRules},
	{"polylog-consumers", consumerRules},
	{"polylog-connectors", connectorRules},
	{"polylog-sql", sqlRules},
	{"polylog-mirrors", mirrorRules},
}

// Alerts returns a rule file for Prometheus, with an alert for each kind of problem.
func Alerts() ([]byte, error) {
	const header = "# Alerting rules for Polylog. They need /metrics and /metrics/per-object of every node.\n" +
		"# A rule that uses polylog_health_finding also waits for its object's limit, which 'polylog health expect' sets.\n"
	return ruleFile(header, slices.Concat(measured, []ruleGroup{{"polylog-health", catalogueRules()}}))
}

// CompactAlerts returns a rule file with five rules, which cover all findings.
func CompactAlerts() ([]byte, error) {
	return ruleFile("# Alerting rules for Polylog. They need /metrics of every node.\n", []ruleGroup{{"polylog", compactRules()}})
}

func ruleFile(header string, groups []ruleGroup) ([]byte, error) {
	type alert struct {
		Alert, Expr string
		For         string            `yaml:",omitempty"`
		Labels      map[string]string `yaml:",flow"`
		Annotations struct{ Summary, Description string }
	}
	type group struct {
		Name  string
		Rules []alert
	}
	var file struct{ Groups []group }
	for _, g := range groups {
		alerts := make([]alert, len(g.rules))
		for i := range g.rules {
			r := &g.rules[i]
			alerts[i] = alert{Alert: r.name, Expr: r.judgedExpr(), For: r.delay, Labels: map[string]string{"severity": r.severity.String()}}
			alerts[i].Annotations.Summary, alerts[i].Annotations.Description = r.summary, r.description
		}
		file.Groups = append(file.Groups, group{g.name, alerts})
	}
	out := bytes.NewBufferString(header)
	encoder := yaml.NewEncoder(out)
	encoder.SetIndent(2)
	if err := encoder.Encode(file); err != nil {
		return nil, fmt.Errorf("encoding the alerting rules: %w", err)
	}
	err := encoder.Close()
	return out.Bytes(), err
}

// judgedExpr returns the rule's expression, restricted by findings or mutes. The restriction changes no label or value.
func (r *rule) judgedExpr() string {
	mutable := slices.DeleteFunc(slices.Clone(r.codes), func(c health.Code) bool { return entriesOf(c)[0].Severity == health.Critical })
	if len(mutable) == 0 {
		return r.expr
	}
	operator, series := "unless", mutable.in(mutedMetric)
	if r.confirmed {
		operator, series = "and", r.codes.in(findingMetric)
	}
	expr := "(" + r.expr + ")"
	if r.subjects == nil {
		return expr + "\n" + operator + " on (job, instance) " + series
	}
	for _, s := range r.subjects {
		expr += fmt.Sprintf("\n%s on (%s) %s", operator, s.key(s.label), s.withLabel(series))
	}
	return expr
}

// in returns a selector of the codes in a metric.
func (c codes) in(metric string) string {
	words := make([]string, len(c))
	for i := range c {
		words[i] = string(c[i])
	}
	return metric + "{" + oneOf("code", words) + "}"
}

// oneOf returns a label matcher for some values, which have no special characters.
func oneOf(label string, values []string) string {
	if len(values) == 1 {
		return fmt.Sprintf("%s=%q", label, values[0])
	}
	return fmt.Sprintf("%s=~%q", label, strings.Join(values, "|"))
}

// subject is a label whose value is the name of an object. It translates between that label and a finding's label
// object, which is KIND/NAME.
type subject struct {
	label string
	kind  health.Kind
}

var (
	ofGroup     = []subject{{"group", health.Group}}
	ofQueue     = []subject{{"queue", health.Queue}}
	ofTopic     = []subject{{"topic", health.Topic}}
	ofExchange  = []subject{{"exchange", health.Exchange}}
	ofShovel    = []subject{{"shovel", health.Shovel}}
	ofUpstream  = []subject{{"upstream", health.Upstream}}
	ofConnector = []subject{{"connector", health.Connector}}
	ofQuery     = []subject{{"query", health.Query}}
	ofMirror    = []subject{{"mirror", health.Mirror}}
	// ofSource names a source of dead letters.
	ofSource = []subject{{"queue", health.Queue}, {"queue", health.Topic}, {"group", health.Group}}
)

// key returns the labels that identify an object, given the one with its name. They omit job, because each page of
// metrics is scraped by a job of its own.
func (s subject) key(name string) string {
	if s.kind.InVhost() {
		return "vhost, " + name
	}
	return name
}

// withLabel narrows a selector of findings to the subject's kind, and adds the subject's label.
func (s subject) withLabel(selector string) string {
	name := "(.*)"
	if s.kind == health.Exchange { // the label of the default exchange is empty
		name = "(?:" + strings.ReplaceAll(access.DefaultExchange, ".", "[.]") + "|(.*))"
	}
	return fmt.Sprintf(`label_replace(%s, object=~"%s/.*"}, %q, "$1", "object", "%[2]s/%[4]s")`,
		strings.TrimSuffix(selector, "}"), s.kind, s.label, name)
}

// withObject adds the label object to series that have the subject's label.
func (s subject) withObject(series string) string {
	series = fmt.Sprintf(`label_replace(%s, "object", "%s/$1", %q, "(.+)")`, series, s.kind, s.label)
	if s.kind == health.Exchange {
		return fmt.Sprintf(`label_replace(%s, "object", "%s/%s", %q, "")`, series, s.kind, access.DefaultExchange, s.label)
	}
	return series
}
