package syntax

import (
	"strconv"
	"time"
)

// FormatDuration returns a duration of whole milliseconds in the largest unit that divides it.
func FormatDuration(d time.Duration) string {
	unit := timeUnits[0]
	for _, unit = range timeUnits {
		if d%unit.length == 0 && d >= unit.length {
			break
		}
	}
	return strconv.FormatInt(int64(d/unit.length), 10) + " " + unit.name + when(d != unit.length, "S")
}

func (w *printer) duration(prefix string, d *time.Duration) {
	if d != nil {
		w.write(prefix, FormatDuration(*d))
	}
}

func (w *printer) number(prefix string, n *int64) {
	if n != nil {
		w.write(prefix, strconv.FormatInt(*n, 10))
	}
}

func relationWord(table bool) string {
	if table {
		return "TABLE "
	}
	return "STREAM "
}

// objectName returns the name of a stream, table, type, query or connector.
func objectName(n Name) string {
	return nameUnlike("IF STREAMS TABLES FUNCTION CONNECTOR EXTENDED", n.Text)
}

func (w *printer) statement(s Statement) {
	switch s := s.(type) {
	case *Query:
		w.query(s)
	case *InsertSelect:
		w.write("INSERT INTO ", objectName(s.Target))
		w.with(s.With)
		w.write(" ")
		w.query(s.Query)
	case *InsertValues:
		w.write("INSERT INTO ", objectName(s.Target))
		w.row(s.Columns, " VALUES (", s.Values)
	case *Control:
		w.write(s.Verb, " ", when(s.All, "ALL"), when(!s.All, objectName(s.ID)))
	case *Refresh:
		w.write("REFRESH ", objectName(s.Name))
		w.with(s.With)
	case *Show:
		w.write(when(s.Describe, "DESCRIBE "), when(!s.Describe, "SHOW "), when(s.All, "ALL "), when(s.Only != "", s.Only+" "))
		w.write(s.What, when(s.Extended, " EXTENDED"))
	case *Describe:
		w.write("DESCRIBE ", objectName(s.Name), when(s.Extended, " EXTENDED"))
	case *DescribeFunction:
		w.write("DESCRIBE FUNCTION ", objectName(s.Name))
	case *DescribeConnector:
		w.write("DESCRIBE CONNECTOR ", objectName(s.Name))
	case *Explain:
		w.write("EXPLAIN ")
		if s.Statement != nil {
			w.statement(s.Statement)
		} else {
			w.write(objectName(s.ID))
		}
	case *Print:
		w.write("PRINT ", QuoteString(s.Topic), when(s.FromBeginning, " FROM BEGINNING"))
		w.write(when(s.Interval > 1, " INTERVAL "+strconv.FormatInt(s.Interval, 10)))
		w.number(" LIMIT ", s.Limit)
	case *Set:
		w.write(when(s.Unset, "UN"), "SET ", QuoteString(s.Name), when(!s.Unset, " = "+QuoteString(s.Value)))
	case *Define:
		w.write(when(s.Undefine, "UN"), "DEFINE ", s.Name, when(!s.Undefine, " = "+QuoteString(s.Value)))
	case *RunScript:
		w.write("RUN SCRIPT ", QuoteString(s.Path))
	case *Flush:
		w.write("FLUSH", when(s.Name.Text != "", " "+objectName(s.Name)))
	case *AssertTopic, *AssertSchema, *AssertValues, *AssertRelation:
		w.assertion(s)
	default:
		w.definition(s)
	}
}

func (w *printer) definition(s Statement) {
	switch s := s.(type) {
	case *Create:
		w.write("CREATE ", when(s.OrReplace, "OR REPLACE "), when(s.Source, "SOURCE "), relationWord(s.Table))
		w.write(when(s.IfNotExists, "IF NOT EXISTS "), objectName(s.Name))
		w.columnDefs(s.Columns)
		w.with(s.With)
		if s.Query != nil {
			w.write(" AS ")
			w.query(s.Query)
		} else if s.From != nil {
			w.write(" FROM CONNECTOR ", objectName(s.From.Connector), " TABLE ", QuoteString(s.From.Table))
		}
	case *Drop:
		w.write("DROP ", relationWord(s.Table), when(s.IfExists, "IF EXISTS "), objectName(s.Name), when(s.DeleteTopic, " DELETE TOPIC"))
	case *Alter:
		writeList(w, "ALTER "+relationWord(s.Table)+objectName(s.Name)+" ", s.Add, "", func(i int, c ColumnDef) {
			w.write("ADD COLUMN ")
			w.columnDef(i, c)
		})
	case *AlterQuery:
		w.write("ALTER QUERY ", objectName(s.ID), " OWNER TO ", QuoteString(s.Owner))
	case *CreateType:
		w.write("CREATE TYPE ", when(s.IfNotExists, "IF NOT EXISTS "), objectName(s.Name), " AS ", Format(s.Type))
	case *DropType:
		w.write("DROP TYPE ", when(s.IfExists, "IF EXISTS "), objectName(s.Name))
	case *CreateConnector:
		w.write("CREATE ", when(s.Sink, "SINK"), when(!s.Sink, "SOURCE"),
			" CONNECTOR ", when(s.IfNotExists, "IF NOT EXISTS "), objectName(s.Name))
		w.with(s.With)
	case *DropConnector:
		w.write("DROP CONNECTOR ", when(s.IfExists, "IF EXISTS "), objectName(s.Name))
	}
}

func (w *printer) assertion(s Statement) {
	w.write("ASSERT ")
	switch s := s.(type) {
	case *AssertTopic:
		w.write(when(s.NotExists, "NOT EXISTS "), "TOPIC ", QuoteString(s.Topic))
		w.with(s.With)
		w.duration(" TIMEOUT ", s.Timeout)
	case *AssertSchema:
		w.write(when(s.NotExists, "NOT EXISTS "), "SCHEMA", when(s.Subject != "", " SUBJECT "+QuoteString(s.Subject)))
		w.number(" ID ", s.ID)
		w.duration(" TIMEOUT ", s.Timeout)
	case *AssertValues:
		w.write(when(s.Tombstone, "NULL "), "VALUES ", objectName(s.Source))
		w.row(s.Columns, when(s.Tombstone, " KEY (")+when(!s.Tombstone, " VALUES ("), s.Values)
	case *AssertRelation:
		w.write(relationWord(s.Table), objectName(s.Name))
		w.columnDefs(s.Columns)
		w.with(s.With)
	}
}

func (w *printer) row(columns []Name, open string, values []Expr) {
	if len(columns) > 0 {
		writeList(w, " (", columns, ")", func(_ int, n Name) { w.write(FormatName(n.Text)) })
	}
	w.exprs(open, values, ")", orLevel)
}

func (w *printer) columnDefs(columns []ColumnDef) {
	if len(columns) > 0 {
		writeList(w, " (", columns, ")", w.columnDef)
	}
}

func (w *printer) columnDef(_ int, c ColumnDef) {
	roles := [...]string{
		KeyColumn:        " KEY",
		PrimaryKeyColumn: " PRIMARY KEY",
		HeadersColumn:    " HEADERS",
		HeaderColumn:     " HEADER(" + QuoteString(c.Header) + ")",
	}
	w.write(FormatName(c.Name.Text), " ", Format(c.Type), roles[c.Role])
}

func (w *printer) with(properties []Property) {
	if len(properties) == 0 {
		return
	}
	writeList(w, " WITH (", properties, ")", func(_ int, p Property) {
		if FormatName(p.Name) != p.Name || len(p.Name) > maxNameBytes {
			p.Name = QuoteString(p.Name)
		}
		w.clause(p.Name+"=", p.Value)
	})
}

func (w *printer) query(q *Query) {
	writeList(w, "SELECT "+when(q.Distinct, "DISTINCT "), q.Items, " FROM ", w.item)
	w.source(q.From)
	for _, j := range q.Joins {
		w.join(j)
	}
	if win := q.Window; win != nil {
		w.write(" WINDOW ", windowWords[win.Kind-Tumbling], " (", when(win.Kind != Session, "SIZE "), FormatDuration(win.Size))
		w.write(when(win.Kind == Hopping, ", ADVANCE BY "+FormatDuration(win.Advance)))
		w.duration(", RETENTION ", win.Retention)
		w.duration(", GRACE PERIOD ", win.Grace)
		w.write(")")
	}
	w.clause(" WHERE ", q.Where)
	w.exprs(when(len(q.GroupBy) > 0, " GROUP BY "), q.GroupBy, "", concatLevel)
	w.exprs(when(len(q.PartitionBy) > 0, " PARTITION BY "), q.PartitionBy, "", concatLevel)
	w.clause(" HAVING ", q.Having)
	if q.Qualify != nil { // the parentheses keep QUALIFY from being read as an alias
		w.clause(" QUALIFY (", q.Qualify)
		w.write(")")
	}
	for _, next := range q.Union {
		w.write(" UNION ALL ")
		w.query(next)
	}
	w.orderBy(" ", q.OrderBy)
	w.write(when(q.Emit == EmitChanges, " EMIT CHANGES"), when(q.Emit == EmitFinal, " EMIT FINAL"))
	w.number(" LIMIT ", q.Limit)
}

func (w *printer) item(_ int, item Item) {
	switch {
	case !item.Star:
		w.expr(item.Expr, orLevel)
		w.alias(item.Alias)
	case item.Expr != nil:
		w.expr(item.Expr, postfixLevel)
		w.write("->*")
	default:
		w.write(when(item.Source != "", FormatName(item.Source)+"."), "*")
	}
}

func (w *printer) alias(n Name) { w.write(when(n.Text != "", " AS "+FormatName(n.Text))) }

func (w *printer) source(s Source) {
	switch {
	case s.Query != nil:
		w.write("(")
		w.query(s.Query)
		w.write(")")
	case s.Topic:
		w.write(QuoteString(s.Name))
	default:
		w.write(FormatName(s.Name))
	}
	w.alias(s.Alias)
}

func (w *printer) join(j Join) {
	kinds := [...]string{InnerJoin: " INNER", LeftJoin: " LEFT OUTER", RightJoin: " RIGHT OUTER", FullJoin: " FULL OUTER"}
	w.write(kinds[j.Kind], " JOIN ")
	w.source(j.Source)
	if j.Within != nil {
		if before, after := FormatDuration(j.Within.Before), FormatDuration(j.Within.After); before == after {
			w.write(" WITHIN ", before)
		} else {
			w.write(" WITHIN (", before, ", ", after, ")")
		}
		w.duration(" GRACE PERIOD ", j.Within.Grace)
	}
	w.clause(" ON ", j.On)
	if j.Using != nil {
		writeList(w, " USING (", j.Using, ")", func(_ int, n Name) { w.write(FormatName(n.Text)) })
	}
}
