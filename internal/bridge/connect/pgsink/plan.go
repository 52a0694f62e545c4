package pgsink

import (
	"encoding/binary"
	"slices"
)

// planner turns changes into few statements with the same effect. It reorders the changes of different
// keys. If a constraint objects to that, the halves of the batch come closer to the original order.
//
// The changes of tables with foreign keys are joined into one statement, so only their end state must be valid.
type planner struct {
	statements []*Statement
	// tables has the changes that are not yet statements, in the order in which their tables came.
	tables []*pending
	key    []byte
}

// pending has the changes of one table: first deletes, and then writes.
type pending struct {
	table           *Table
	key             []int
	deletes, writes []change
	// deleted and written index them by key. A change that a later one has undone has no layout.
	deleted, written map[string]int
}

// plan does not change the changes, because a batch may be planned again in halves.
func plan(changes []change) []*Statement {
	var p planner
	for _, c := range changes {
		if c.layout != nil {
			p.add(c)
		}
	}
	p.flush()
	return p.statements
}

func (p *planner) add(c change) {
	if c.action == Truncate {
		p.flush()
		p.statements = append(p.statements, &Statement{Action: Truncate, Table: c.layout.table})
		return
	}
	t := p.pendingFor(c.layout)
	if t.key == nil {
		t.writes = append(t.writes, c)
		return
	}
	p.key = c.appendKey(p.key[:0])
	earlier, isWritten := t.written[string(p.key)]
	deletion, isDeleted := t.deleted[string(p.key)]
	switch {
	case isDeleted && c.action == Upsert && c.layout.keepsParents(c.captured):
		t.deletes[deletion].layout = nil
		delete(t.deleted, string(p.key))
		p.add(c)
	case isWritten && t.writes[earlier].action == Insert, // two inserts are two rows, or an error
		isDeleted && c.action != Delete && len(t.table.Cascades) > 0: // a later cascade would reach the new row's children
		p.flush()
		p.add(c)
	case c.action == Delete:
		if isWritten {
			t.writes[earlier].layout = nil
			delete(t.written, string(p.key))
		}
		if !isDeleted {
			t.deleted[string(p.key)], t.deletes = len(t.deletes), append(t.deletes, c)
		}
	case isWritten:
		t.writes[earlier] = overlay(t.writes[earlier], c)
	default:
		t.written[string(p.key)], t.writes = len(t.writes), append(t.writes, c)
	}
}

// appendKey appends the values of a change's key.
func (c *change) appendKey(dst []byte) []byte {
	for _, column := range c.layout.key {
		dst = append(binary.AppendUvarint(dst, uint64(len(c.values[column]))), c.values[column]...)
	}
	return dst
}

// pendingFor flushes first if the table or its key has changed, so that indexes of columns and keys agree.
func (p *planner) pendingFor(l *layout) *pending {
	if i := slices.IndexFunc(p.tables, func(t *pending) bool { return t.table.Name == l.table.Name }); i >= 0 {
		if t := p.tables[i]; t.table == l.table && slices.Equal(t.key, l.key) {
			return t
		}
		p.flush()
	}
	t := &pending{table: l.table, key: l.key, deleted: map[string]int{}, written: map[string]int{}}
	p.tables = append(p.tables, t)
	return t
}

// overlay returns the later change, with the earlier one's values in the columns that it leaves alone.
func overlay(earlier, later change) change {
	if slices.Equal(earlier.present, later.present) {
		return later
	}
	values, present := slices.Clone(earlier.values), slices.Clone(earlier.present)
	for i, isSet := range later.present {
		if isSet == 1 {
			values[i], present[i] = later.values[i], 1
		}
	}
	later.values, later.present = values, present
	later.unsent = slices.DeleteFunc(slices.Clone(later.unsent), func(column int) bool { return present[column] == 1 })
	if later.action == Amend && len(later.unsent) == 0 && earlier.action == Upsert {
		later.action = Upsert
	}
	return later
}

// flush turns the pending changes into statements.
func (p *planner) flush() {
	for _, t := range p.tables {
		if !t.table.Linked {
			p.group(t, t.deletes)
			p.group(t, t.writes)
		}
	}
	first, linked := len(p.statements), slices.DeleteFunc(p.tables, func(t *pending) bool { return !t.table.Linked })
	for _, t := range linked {
		p.group(t, t.deletes)
	}
	for _, t := range linked {
		p.group(t, t.writes)
	}
	for i, s := range p.statements[first:] {
		s.Joined = i > 0
	}
	p.tables = nil
}

// group makes one statement of the changes that have the same action and columns.
func (p *planner) group(t *pending, changes []change) {
	var shapes []*change
	first := len(p.statements)
	for i := range changes {
		c := &changes[i]
		if c.layout == nil {
			continue
		}
		n := slices.IndexFunc(shapes, func(s *change) bool {
			return s.action == c.action && s.captured == c.captured && string(s.present) == string(c.present)
		})
		if n < 0 {
			n, shapes, p.statements = len(shapes), append(shapes, c), append(p.statements, t.statementFor(c))
		}
		s := p.statements[first+n]
		s.Rows = append(s.Rows, c.values)
	}
}

func (t *pending) statementFor(c *change) *Statement {
	s := &Statement{Action: c.action, Table: t.table, Key: t.key, Unsent: c.unsent}
	if c.action == Delete {
		// See checkCascades.
		s.Guards = slices.DeleteFunc(c.layout.guards(c.captured), func(g Cascade) bool { return g.isFilled() && !g.isReadable() })
	}
	for column, isSet := range c.present {
		if isSet == 1 {
			s.Columns = append(s.Columns, column)
		}
	}
	return s
}
