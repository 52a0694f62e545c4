package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Judgement is the result of one round of checks. It is immutable.
type Judgement struct {
	At      time.Time
	Request Request
	// Findings includes notes and muted findings, and has the worst first.
	Findings []Finding
	// Summaries has the message of each check for the case that it passes, by name.
	Summaries map[string]string
}

// Report returns the judgement in the form of the API. It has the facts that are Content only for the objects that
// mayRead accepts. If that is nil, it has none.
func (j *Judgement) Report(mayRead func(Object) bool) apitypes.Health {
	report, byCheck := apitypes.Health{Healthy: true}, map[string][]apitypes.Finding{}
	for i := range j.Findings {
		switch f := &j.Findings[i]; {
		case f.Mute != nil:
			report.Muted = append(report.Muted, f.describe(mayRead))
		case f.Severity == Note:
			report.Notes = append(report.Notes, f.describe(mayRead))
		default:
			byCheck[f.Check] = append(byCheck[f.Check], f.describe(mayRead))
		}
	}
	for _, info := range Checks {
		if !j.Request.Wants(info.Name) {
			continue
		}
		c := apitypes.Check{Name: info.Name, Status: apitypes.StatusOK, Message: j.Summaries[info.Name], Findings: byCheck[info.Name]}
		if len(c.Findings) > 0 {
			c.Status, c.Message = c.Findings[0].Severity, info.message(c.Findings)
			report.Healthy = report.Healthy && c.Status != apitypes.StatusCritical && len(j.Request.Checks) == 0
		} else if muted := countMuted(report.Muted, info.Name); muted > 0 { // the summary may deny them
			c.Message = fmt.Sprintf("%d muted", muted)
		}
		for i := range c.Findings {
			if c.Findings[i].Harm.Compare(c.Harm) > 0 {
				c.Harm = c.Findings[i].Harm
			}
		}
		report.Checks = append(report.Checks, c)
	}
	return report
}

func countMuted(muted []apitypes.Finding, check string) (n int) {
	for i := range muted {
		if muted[i].Check == check {
			n++
		}
	}
	return n
}

// message joins the messages of a check's findings.
func (c CheckInfo) message(found []apitypes.Finding) string {
	separator, named := ", ", min(len(found), maxNamed)
	if c.whole {
		separator, named = "; ", min(len(found), 2*maxNamed)
	}
	var texts []string
	for i := range named {
		texts = append(texts, found[i].Message)
	}
	if more := len(found) - named; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, separator)
}

func (f *Finding) describe(mayRead func(Object) bool) apitypes.Finding {
	d := apitypes.Finding{
		Message: f.Message, Harm: f.Harm, Code: string(f.Code), Check: f.Check, Scope: string(f.Scope), Severity: f.Severity.String(),
		Object: apitypes.HealthObject{Kind: string(f.Object.Kind), Vhost: f.Object.Vhost, Name: f.Object.Name, Stream: f.Object.Stream},
		Start:  f.Start.UTC().Truncate(time.Second), Cause: string(f.Cause), Remedy: f.Remedy,
	}
	for _, fact := range f.Evidence {
		if !fact.Content || mayRead != nil && mayRead(f.Object) {
			d.Evidence = append(d.Evidence, apitypes.Evidence{Name: fact.Name, Value: fact.Value})
		}
	}
	if f.Mute != nil {
		d.MutedBy = new(f.Mute.Describe())
	}
	return d
}

// Describe returns a rule in the form of the API.
func (r *Rule) Describe() apitypes.HealthRule {
	d := apitypes.HealthRule{
		Kind: string(r.Object.Kind), Name: r.Object.Name, Stream: r.Object.Stream, Mute: string(r.Mute), Reason: r.Reason, Until: r.Until.UTC(),
	}
	if r.MaxLag > 0 {
		d.MaxLag = r.MaxLag.String()
	}
	return d
}
