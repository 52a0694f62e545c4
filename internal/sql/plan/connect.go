package plan

// readConnect sets format.Spec.Connect in the source of a stage, where that can make a difference. A query writes
// neither envelopes nor Debezium's types, and an undeclared topic shows its records as they are.
func (p *planner) readConnect(stage int, s *Source) {
	if s.Undeclared != nil || !p.mayUseLatest() {
		return
	}
	if r := p.catalog.Relation(s.Relation); r == nil || r.Derived {
		return
	}
	key, value := &s.KeyFormat, &s.ValueFormat
	key.Connect, value.Connect = key.DependsOnConnect(s.KeyColumns), value.DependsOnConnect(s.ValueColumns)
	if p.continued != nil { // a key must keep finding its stored row
		key.Connect = p.continued.Stages[stage].Source.KeyFormat.Connect
	}
	p.usesLatest = p.usesLatest || key.Connect || value.Connect
}
