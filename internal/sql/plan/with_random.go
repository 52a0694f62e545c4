package plan

import "github.com/polylog-mq/polylog/internal/sql/syntax"

// checkRandomOnce refuses a random value in a query of WITH that the statement reads twice. Each use is a subquery of
// its own, so the two would see different values.
func (s *scope) checkRandomOnce(call *syntax.Call) error {
	if len(call.Args) > 0 || call.Name != "RANDOM" && call.Name != "UUID" || len(s.inputs) == 0 {
		return nil
	}
	if first := s.p.randomCalls[call]; first != nil && first != s.inputs[0] {
		return syntax.Errorf(call, "each use of a query of WITH would compute %s() again: store its result with CREATE ... AS SELECT first", call.Name)
	}
	if s.p.randomCalls == nil {
		s.p.randomCalls = map[*syntax.Call]*input{}
	}
	s.p.randomCalls[call] = s.inputs[0]
	return nil
}
