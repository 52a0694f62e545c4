package plan

import "github.com/polylog-mq/polylog/internal/sql/syntax"

// mayUseLatest reports whether the statement may use a form of formsVersion, which legacy semantics lack.
func (p *planner) mayUseLatest() bool { return !p.props.legacy }

// useLatest notes that the statement has a form of formsVersion, or refuses it. what names the form.
func (p *planner) useLatest(at syntax.Node, what string) error {
	if !p.mayUseLatest() {
		return syntax.Errorf(at, "%s needs standard semantics: SET '%s'='standard', and drop any legacy query that the statement would replace", what, SemanticsProperty)
	}
	p.usesLatest = true
	return nil
}
