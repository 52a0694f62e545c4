package pgsink

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// command is statements that run as one SQL command. PostgreSQL checks foreign keys, and lets them cascade, only at
// the end of a command. Its result has a row for each refusal: the index of a statement, and a table or "".
type command []*Statement

func commandsOf(statements []*Statement) (commands []command) {
	parameters := 0
	for _, s := range statements {
		parameters += len(s.Columns)
		if !s.Joined || parameters > math.MaxUint16 { // the protocol's limit
			commands, parameters = append(commands, nil), len(s.Columns)
		}
		commands[len(commands)-1] = append(commands[len(commands)-1], s)
	}
	return commands
}

func batchOf(commands []command) *pgconn.Batch {
	const binaryFormat = 1
	batch := &pgconn.Batch{}
	for _, c := range commands {
		var parameters [][]byte
		for _, s := range c {
			for _, column := range s.Columns {
				parameters = append(parameters, textArray(s.Rows, column))
			}
		}
		batch.ExecParams(c.sql(), parameters, nil, []int16{binaryFormat}, nil)
	}
	return batch
}

// partName names the rows that a command's statement has changed.
func partName(i int) string { return "polylog_" + strconv.Itoa(i) }

func (c command) sql() string {
	if change, missing := c[0].sql(0); len(c) == 1 && missing == "" && len(c[0].Guards) == 0 {
		return change
	}
	var parts, runs, checks []string
	changed, parameters := map[uint32][]int{}, 0 // the statements by the OID of their table
	for i, s := range c {
		change, missing := s.sql(parameters)
		parameters += len(s.Columns)
		if missing != "" {
			checks = append(checks, fmt.Sprintf("SELECT %d, '' WHERE EXISTS (%s)", i, missing))
		}
		if change == "" {
			continue
		}
		returned := "1" // the user may lack SELECT
		if slices.ContainsFunc(s.Guards, Cascade.isReadable) || c.guards(s.Table) {
			returned = "t.*"
		}
		parts = append(parts, fmt.Sprintf("%s AS (%s RETURNING %s)", partName(i), change, returned))
		// Reading the parts in turn makes deletes come first, which a unique index needs.
		runs = append(runs, fmt.Sprintf("SELECT %d, '' FROM %s HAVING count(*) < 0", i, partName(i)))
		changed[s.Table.OID] = append(changed[s.Table.OID], i)
	}
	for i, s := range c {
		for _, g := range s.Guards {
			checks = append(checks, c.cascadeChecks(i, g, changed[g.OID])...)
		}
	}
	query := strings.Join(append(runs, checks...), " UNION ALL ")
	if parts == nil {
		return query
	}
	return "WITH " + strings.Join(parts, ", ") + " " + query
}

// guards reports whether one of the command's guards protects a table.
func (c command) guards(t *Table) bool {
	return slices.ContainsFunc(c, func(s *Statement) bool {
		return slices.ContainsFunc(s.Guards, func(g Cascade) bool { return g.OID == t.OID && g.isReadable() })
	})
}

// cascadeChecks returns queries that have a row if a delete's cascade would find one. children are the statements
// that change the cascade's table. The queries see that table as it was before the command.
func (c command) cascadeChecks(deletion int, g Cascade, children []int) (checks []string) {
	if !g.isReadable() { // all that can be checked is that no other sink has begun to fill the table
		return []string{fmt.Sprintf("SELECT %d, %s WHERE %s", deletion, postgres.Literal(g.From.sql()), g.SharedIf)}
	}
	check := func(rows, conditions string) {
		checks = append(checks, fmt.Sprintf("SELECT %d, %s WHERE %s AND (SELECT count(*) FROM %s AS parent JOIN %s AS child ON %s%s) > 0",
			deletion, postgres.Literal(g.From.sql()), cmp.Or(g.SharedIf, "true"), partName(deletion), rows, g.Match, conditions))
	}
	var unchanged strings.Builder
	for _, i := range children {
		s := c[i]
		if s.Action != Delete {
			check(partName(i), "")
		}
		if s.Action == Insert {
			continue
		}
		var sameKey []string
		for _, column := range s.Key {
			name := postgres.Quote(s.Table.Columns[column].Name)
			sameKey = append(sameKey, "changed."+name+" = child."+name)
		}
		fmt.Fprintf(&unchanged, " AND NOT EXISTS (SELECT FROM %s AS changed WHERE %s)", partName(i), strings.Join(sameKey, " AND "))
	}
	check(g.From.sql(), unchanged.String())
	return checks
}

// refusal returns the error for a row of the command's result.
func (c command) refusal(row [][]byte) error {
	i, _ := strconv.Atoi(string(row[0])) // sql has written it
	if c[i].Action != Delete {
		return c[i].missingRow()
	}
	err := fmt.Errorf("%w: %w: deleting it from %s would cascade to rows of %s", ErrRefused, errEarly, c[i].Table.Name.sql(), row[1])
	switch g := c[i].Guards[slices.IndexFunc(c[i].Guards, func(g Cascade) bool { return g.From.sql() == string(row[1]) })]; {
	case g.SharedIf == "":
		return err
	case !g.Shared: // the other sink has begun since
		return ErrAltered
	}
	return fmt.Errorf("%w, which another sink in %s writes", err, postgres.OffsetsTable)
}
