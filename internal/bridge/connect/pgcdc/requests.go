package pgcdc

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// This file takes requests for the snapshot of a table, from a user or from Debezium's signal table. A request
// only marks the table in the position, and the next look at the catalog acts on it.

const signalSetting = "signal.data.collection"

func (c *connector) parseSignalTable(config *plugin.Config) error {
	name := strings.ReplaceAll(config.String(signalSetting), `"`, "")
	c.signalSchema, c.signalTable, _ = strings.Cut(name, ".")
	if name != "" && (c.signalSchema == "" || c.signalTable == "") {
		return plugin.Invalid(signalSetting, "must have the form SCHEMA.TABLE")
	}
	return nil
}

func (c *connector) isSignalTable(t Table) bool {
	return t.Name == c.signalTable && t.Schema == c.signalSchema
}

// request marks the captured tables that match, and reports whether there are any.
func (p *position) request(matches func(table string) bool) (found bool) {
	for i := range p.tables {
		if e := &p.tables[i]; e.partition == 0 && e.state != gone && matches(e.name) {
			e.marks, found = e.marks|requested, true
		}
	}
	return found
}

// requestSnapshot implements plugin.Class.RequestSnapshot.
func requestSnapshot(current []byte, table string) ([]byte, error) {
	p, err := readPosition(current)
	if err != nil {
		return nil, err
	}
	if !p.request(func(name string) bool { return name == table }) {
		return nil, fmt.Errorf("the connector captures no table %q: give SCHEMA.TABLE without quotes, once the connector has started", table)
	}
	return p.append(nil), nil
}

// grant returns an entry whose snapshot has been requested.
func (c *comparison) grant(t Table, e tracked) tracked {
	e.marks &^= requested
	if !t.Readable {
		c.note("the requested snapshot of %q was not taken, because the user may not read all its rows: grant SELECT on it, and ask again", t)
		return e
	}
	return c.restart(e, stale)
}

// afterGap notes a gap, and returns the entry that replaces old. It gets a snapshot if snapshot.mode has
// snapshots, or if old was waiting for one.
func (c *comparison) afterGap(e, old tracked, cause string) tracked {
	const missed = "changes of %q may have been missed, because %s: "
	if c.snapshots || old.state == unread || old.state == stale || old.marks&requested != 0 {
		c.note(missed+"it gets a new snapshot, but deletes in the gap are not recovered, except in captured SQL tables", e.name, cause)
		return c.restart(e, stale)
	}
	c.note(missed+"snapshot.mode allows no snapshot, but polylog connector snapshot takes one", e.name, cause)
	return c.restart(e, current)
}

// signal takes a row that was inserted into the signal table. Its columns are an id, a type and JSON.
func (s *stream) signal(row []pgoutput.Cell) {
	if len(row) < 3 || string(row[1].Text) != "execute-snapshot" {
		return
	}
	var signal struct {
		Tables     []string `json:"data-collections"`
		Conditions []any    `json:"additional-conditions"`
		Condition  string   `json:"additional-condition"`
	}
	problem := ""
	switch err := json.Unmarshal(row[2].Text, &signal); {
	case err != nil:
		problem = "its data is not a JSON object with the list data-collections"
	case len(signal.Conditions) > 0 || signal.Condition != "":
		problem = "additional-conditions are not supported"
	case !s.at.request(signalled(signal.Tables)):
		problem = "its data-collections match no captured table"
	}
	s.tablesDue = true
	if problem != "" {
		s.note("the signal %.64q has started no snapshot, because %s", row[0].Text, problem)
	}
}

// signalled returns a test for the tables that a signal lists. Each item is a regular expression, or a name
// with quoted parts. An invalid expression matches nothing.
func signalled(items []string) func(table string) bool {
	var all patterns
	for _, item := range items {
		if p, err := parsePatterns(signalSetting, strings.ReplaceAll(item, `"`, "")); err == nil {
			all = append(all, p...)
		}
	}
	return all.match
}
