package pgcdc

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// A row that is deleted from a new table before the connector publishes it is in neither the stream nor the table's
// snapshot. Nothing can show that: the server's statistics and the table's file also have the changes that were rolled
// back. So the status only names the tables in which it is possible, and reports no loss.

// noteEarlyWrites marks the entry of a new table that has just been published, if it has been written before.
func (c *comparison) noteEarlyWrites(ctx context.Context, t Table, e *tracked) error {
	if c.at.choice != c.choice || !hasTable(c.added, t) || !c.mayBeNew(t) {
		return nil
	}
	written, err := c.db.Written(ctx, t.OID)
	if written {
		e.marks |= filled
		c.warningsChanged = true
	}
	return err
}

// earlyWrites returns the fact that names the captured tables with the mark filled, if there are any.
func (p *position) earlyWrites() []plugin.Fact {
	var names []string
	for i := range p.tables {
		if e := &p.tables[i]; e.marks&filled != 0 && e.state != gone {
			names = append(names, e.name)
		}
	}
	if names == nil {
		return nil
	}
	list := postgres.QuoteAll(names[:min(len(names), maxTableProblems)])
	if more := len(names) - maxTableProblems; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return []plugin.Fact{{Name: "written_before_publication", Text: list + ": a row that was deleted before then has no events. " +
		"To avoid that, add a table to the publication in the transaction that creates it"}}
}
