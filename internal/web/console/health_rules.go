package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
)

// findingsPage lists all findings and notes, and the rules of the vhost.
type findingsPage struct {
	table[*finding]
	Headline string
	List     findingList
	Rules    []ruleRow
	Blank    map[string]string
}

// ruleRow is an expectation or a mute.
type ruleRow struct {
	apitypes.HealthRule
	// Key is the form that deletes the rule, or nil if the user may not.
	Key map[string]string
}

func findingsView(q *request) (*view, error) {
	all := slices.Clone(q.findings().all)
	p := &findingsPage{Headline: q.headline(all, "Everything is healthy."), Blank: ruleFields(q.object(health.Queue, ""), "")}
	p.table = arrange(q, all, columns[*finding]{"harm": func(a, b *finding) int { return a.rank - b.rank }}, "harm", func(f *finding) string {
		return strings.Join([]string{f.Object.String(), string(f.Code), string(f.Cause), f.Badge().Word, f.Message}, " ")
	})
	p.List = findingList{Rows: p.Rows, Links: true}
	for _, r := range q.ops.HealthRules() {
		o := q.object(health.Kind(r.Kind), r.Name)
		o.Stream = r.Stream
		p.Rules = append(p.Rules, ruleRow{r, q.ruleForm(o, health.Code(r.Mute))})
	}
	return &view{page: "findings", Title: "Findings and rules", Data: p}, nil
}

// ruleFields returns the form fields that identify a rule. The code is "" for an expectation.
func ruleFields(o health.Object, code health.Code) map[string]string {
	return map[string]string{
		"vhost":  cmp.Or(o.Vhost, ops.DefaultVhost),
		"kind":   string(o.Kind),
		"name":   o.Name,
		"stream": o.Stream,
		"code":   string(code),
	}
}

// ruleForm is ruleFields if the rule is valid and the user may change it, and otherwise nil.
func (q *request) ruleForm(o health.Object, code health.Code) map[string]string {
	if r := (&health.Rule{Object: o, Mute: code}); r.Validate() != nil || q.ops.AuthorizeHealthRule(r) != nil {
		return nil
	}
	return ruleFields(o, code)
}

// MuteForm returns the values of the form that mutes the finding, or nil.
func (f *finding) MuteForm() map[string]string {
	if !f.Alerts() {
		return nil
	}
	return f.q.ruleForm(f.Object, f.Code)
}

// Unmute returns the values of the form that deletes the finding's mute, or nil.
func (f *finding) Unmute() map[string]string {
	if f.Mute == nil {
		return nil
	}
	return f.q.ruleForm(f.Mute.Object, f.Code)
}

// ExpectForm returns the values of the form that gives a reader another max lag, or nil.
func (f *finding) ExpectForm() map[string]string {
	if f.Code != health.ReaderBehind {
		return nil
	}
	return f.q.ruleForm(f.Object, "")
}

// healthRule reads the form of a rule.
func (q *request) healthRule() *apitypes.HealthRule {
	return &apitypes.HealthRule{
		Kind: q.FormValue("kind"), Name: q.FormValue("name"), Stream: q.FormValue("stream"), Mute: q.FormValue("code"),
		MaxLag: strings.TrimSpace(q.FormValue("max-lag")), For: strings.TrimSpace(q.FormValue("for")), Reason: q.FormValue("reason"),
	}
}

func putHealthRule(q *request) (*view, error) {
	rule, err := q.ops.PutHealthRule(q.Context(), q.healthRule())
	if err != nil {
		return nil, err
	}
	if rule.Warning != "" {
		return q.done("findings", nil, "%s was set, but %s.", capital(rule.String()), rule.Warning)
	}
	return q.done("findings", nil, "%s was set.", capital(rule.String()))
}

func deleteHealthRule(q *request) (*view, error) {
	rule := q.healthRule()
	if err := q.ops.DeleteHealthRule(q.Context(), rule); err != nil {
		return nil, err
	}
	return q.done("findings", nil, "%s was deleted.", capital(rule.String()))
}
