package dashboards

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/health"
)

const (
	findingMetric = "polylog_health_finding"
	mutedMetric   = "polylog_health_muted"

	// findingDelay outlasts an election, and lets a measured rule become pending first.
	findingDelay = "2m"
	// objectText names a finding's object in an annotation.
	objectText = `{{ $labels.object }}{{ with $labels.stream }} on {{ . }}{{ end }}{{ with $labels.vhost }} in vhost {{ . }}{{ end }}` +
		`{{ with $labels.instance }} at {{ . }}{{ end }}`
	askHealth = "Run 'polylog health', which shows the cause and the next step."
)

// withoutRule lists the codes that get no rule of their own. NotFound only answers a request, and
// PolylogCertificateExpiring is meant to fire later than its finding.
var withoutRule = codes{health.NotFound, health.CertificateExpiring}

func entriesOf(code health.Code) []health.Entry {
	return slices.DeleteFunc(slices.Clone(health.Catalogue), func(e health.Entry) bool { return e.Code != code })
}

// byObject drops the labels of the node, so that an alert outlasts a change of leader.
func byObject(findings string) string {
	return "max by (job, scope, code, harm, vhost, object, stream) (" + findings + ")"
}

// catalogueRules returns a rule for each code. It fires for the findings that no measured rule reports.
func catalogueRules() (rules []rule) {
	done := slices.Clone(withoutRule)
	for i := range health.Catalogue {
		e := &health.Catalogue[i]
		if slices.Contains(done, e.Code) {
			continue
		}
		done = append(done, e.Code)
		expr := codes{e.Code}.in(findingMetric)
		if e.Scope() == health.Application {
			expr = byObject(expr)
		}
		rules = append(rules, rule{
			name: "PolylogHealth" + camelCase(e.Code), expr: expr + unlessReported(e.Code), delay: findingDelay,
			severity: max(e.Severity, health.Warning), // an expectation raises a note to a warning
			summary:  string(e.Code) + ": " + objectText, description: describe(entriesOf(e.Code)),
		})
	}
	return rules
}

// unlessReported returns the clauses that drop the findings for which a measured rule is pending or firing.
func unlessReported(code health.Code) (clauses string) {
	var ofNode []string
	var subjects []subject
	names := map[subject][]string{}
	for _, g := range measured {
		for i := range g.rules {
			r := &g.rules[i]
			if r.late || !slices.Contains(r.codes, code) {
				continue
			}
			if r.subjects == nil {
				ofNode = append(ofNode, r.name)
			}
			for _, s := range r.subjects {
				names[s] = append(names[s], r.name)
				if len(names[s]) == 1 {
					subjects = append(subjects, s)
				}
			}
		}
	}
	alerts := func(names []string) string { return "ALERTS{" + oneOf("alertname", names) + "}" }
	if ofNode != nil {
		clauses = "\nunless on (job, instance) " + alerts(ofNode)
	}
	for _, s := range subjects {
		clauses += fmt.Sprintf("\nunless on (%s) %s", s.key("object"), s.withObject(alerts(names[s])))
	}
	return clauses
}

// describe returns the description of a code's alert. If the code has several entries, the object's kind selects one.
func describe(entries []health.Entry) string {
	if len(entries) == 1 {
		return entries[0].Meaning + " " + entries[0].Remedy
	}
	var text strings.Builder
	for _, e := range entries {
		kinds := make([]string, len(e.Kinds))
		for i, kind := range e.Kinds {
			kinds[i] = string(kind)
		}
		fmt.Fprintf(&text, `{{ if match "^(%s)/" $labels.object }}%s %s {{ end }}`, strings.Join(kinds, "|"), e.Meaning, e.Remedy)
	}
	return text.String() + askHealth
}

func camelCase(code health.Code) (name string) {
	for word := range strings.SplitSeq(string(code), "_") {
		name += word[:1] + strings.ToLower(word[1:])
	}
	return name
}

// compactRules returns PolylogDown, and four rules of which each finding matches exactly one.
func compactRules() []rule {
	of := func(name string, severity health.Severity, delay, expr string) rule {
		return rule{
			name:        name,
			severity:    severity,
			delay:       delay,
			expr:        expr,
			summary:     "{{ $labels.code }}: " + objectText,
			description: askHealth,
		}
	}
	return []rule{
		serverRules[slices.IndexFunc(serverRules, func(r rule) bool { return r.name == "PolylogDown" })],
		of("PolylogBrokerCritical", health.Critical, findingDelay, findingMetric+`{severity="critical"}`),
		of("PolylogBrokerWarning", health.Warning, findingDelay, findingMetric+`{scope="broker", severity="warning", harm!="loss"}`),
		of("PolylogLoss", health.Critical, "", byObject(findingMetric+`{severity="warning", harm="loss"}`)),
		of("PolylogApplicationWarning", health.Warning, findingDelay, byObject(findingMetric+`{scope="application", harm!="loss"}`)),
	}
}
