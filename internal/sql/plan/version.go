package plan

import "github.com/polylog-mq/polylog/internal/sql/syntax"

// mayUseLatest reports whether the statement may use a form of the highest Version. Such a plan has standard
// semantics. Only a persistent one is stored, and so must wait for the other nodes.
func (p *planner) mayUseLatest() bool {
	return !p.props.legacy && (p.mode != Persistent || p.catalog.RunsLatest())
}

// useLatest notes that the statement has a form of the highest Version, or refuses it. what names the form.
func (p *planner) useLatest(at syntax.Node, what string) error {
	switch {
	case p.props.legacy:
		return syntax.Errorf(at, "%s needs standard semantics: SET '%s'='standard', and drop any legacy query that the statement would replace", what, SemanticsProperty)
	case !p.mayUseLatest():
		return syntax.Errorf(at, "%s needs feature level 4: finish the upgrade of the cluster first", what)
	}
	p.usesLatest = true
	return nil
}
