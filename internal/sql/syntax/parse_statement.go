package syntax

import (
	"math"
	"strings"
)

// statementWords are the words with which a statement can start.
const statementWords = "SELECT CREATE INSERT DROP ALTER SHOW LIST DESCRIBE EXPLAIN PRINT TERMINATE PAUSE RESUME REFRESH " +
	"SET UNSET DEFINE UNDEFINE RUN FLUSH ASSERT"

func (p *parser) terminatedStatement() Statement {
	s := p.statement()
	p.accept(";")
	return s
}

func (p *parser) statement() Statement {
	t := p.token
	switch {
	case t.is("SELECT") || t.is("WITH"):
		return p.query()
	case t.is("UPDATE") || t.is("DELETE"):
		failAt(t, "there is no %s, because records never change; INSERT a new row with the same key", t.text)
	case t.kind != wordToken || !listed(statementWords, t.text):
		p.expected = strings.Fields(statementWords)
		p.unexpected("a statement such as SELECT, CREATE, INSERT or SHOW")
	}
	p.advance()
	switch t.text {
	case "CREATE":
		return p.create(t.Pos)
	case "INSERT":
		return p.insert(t.Pos)
	case "DROP":
		return p.drop(t.Pos)
	case "ALTER":
		return p.alter(t.Pos)
	case "REFRESH":
		return &Refresh{Pos: t.Pos, Name: p.name("the name of a table"), With: p.with(false)}
	case "SHOW", "LIST":
		return p.show(t.Pos)
	case "DESCRIBE":
		return p.describe(t.Pos)
	case "EXPLAIN":
		return p.explain(t.Pos)
	case "PRINT":
		return p.print(t.Pos)
	case "ASSERT":
		return p.assert(t.Pos)
	case "SET", "UNSET":
		s := &Set{Pos: t.Pos, Unset: t.is("UNSET"), Name: p.stringValue("the name of a property")}
		s.Value = p.assignedValue(!s.Unset)
		return s
	case "DEFINE", "UNDEFINE":
		s := &Define{Pos: t.Pos, Undefine: t.is("UNDEFINE"), Name: p.variableName()}
		s.Value = p.assignedValue(!s.Undefine)
		return s
	case "RUN":
		p.expect("SCRIPT")
		return &RunScript{Pos: t.Pos, Path: p.stringValue("the path of a file")}
	case "FLUSH":
		s := &Flush{Pos: t.Pos}
		if p.token.isName() {
			s.Name = p.name("a stream or table")
		}
		return s
	}
	s := &Control{Pos: t.Pos, Verb: t.text, All: p.accept("ALL")}
	if !s.All {
		s.ID = p.name("the id of a query, or ALL,")
	}
	return s
}

func (p *parser) variableName() string {
	if p.token.kind != wordToken {
		p.unexpected("the name of a variable")
	}
	return p.advance().raw
}

func (p *parser) assignedValue(required bool) string {
	if !required {
		return ""
	}
	p.expect("=")
	return p.stringValue("a value")
}

func (p *parser) ifNotExists() bool {
	found := p.acceptPair("IF", "NOT")
	if found {
		p.expect("EXISTS")
	}
	return found
}

func (p *parser) create(at Pos) Statement {
	s := &Create{Pos: at, OrReplace: p.acceptPhrase("OR", "REPLACE")}
	if !s.OrReplace {
		switch {
		case p.accept("TYPE"):
			t := &CreateType{Pos: at, IfNotExists: p.ifNotExists(), Name: p.name("the name of the type")}
			p.expect("AS")
			t.Type = p.dataType()
			return t
		case p.acceptPhrase("SINK", "CONNECTOR"):
			return p.createConnector(at, true)
		case p.acceptPair("SOURCE", "CONNECTOR"):
			return p.createConnector(at, false)
		}
	}
	s.Source = p.accept("SOURCE")
	if p.token.is("MATERIALIZED") || p.token.is("VIEW") {
		failAt(p.token, "there are no views; write CREATE TABLE name AS SELECT, or CREATE STREAM name AS SELECT")
	}
	s.Table = p.oneOf("STREAM", "TABLE") == "TABLE"
	s.IfNotExists = p.ifNotExists()
	s.Name, s.Columns, s.With = p.name("a name"), p.columnDefs(), p.with(false)
	switch {
	case p.is("SELECT"):
		p.unexpected("AS")
	case p.token.is("FROM"):
		p.fromConnector(s)
	case !p.accept("AS"):
	case s.Columns != nil:
		failAt(p.previous, "the query determines the columns; remove the list of columns, and name them in SELECT")
	case s.Source:
		failAt(p.previous, "a SOURCE stream or table is read-only, so no query can write it; remove SOURCE")
	default:
		s.Query = p.query()
	}
	return s
}

// fromConnector parses the end of a captured table's statement, which WITH may also follow.
func (p *parser) fromConnector(s *Create) {
	at := p.advance()
	p.expect("CONNECTOR")
	if !s.Table || s.Source {
		failAt(at, "only a table can be captured, and it is read-only anyway; write CREATE TABLE")
	}
	s.From = &FromConnector{Pos: at.Pos, Connector: p.name("the name of a connector")}
	p.expect("TABLE")
	s.From.Table = p.stringValue("the table's schema and name")
	if s.With == nil {
		s.With = p.with(false)
	}
}

func (p *parser) createConnector(at Pos, sink bool) Statement {
	s := &CreateConnector{Pos: at, Sink: sink, IfNotExists: p.ifNotExists(), Name: p.name("the name of the connector")}
	s.With = p.with(true)
	if s.With == nil {
		p.unexpected("WITH")
	}
	return s
}

func (p *parser) columnDefs() []ColumnDef {
	if !p.is("(") {
		return nil
	}
	return parenthesized(p, p.columnDef)
}

func (p *parser) columnDef() ColumnDef {
	if p.token.is("PRIMARY") && p.peek().is("KEY") {
		failAt(p.token, "PRIMARY KEY follows the type of its column, as in: id INT PRIMARY KEY")
	}
	c := ColumnDef{Name: p.name("the name of a column"), Type: p.dataType()}
	switch {
	case p.accept("KEY"):
		c.Role = KeyColumn
	case p.acceptPhrase("PRIMARY", "KEY"):
		c.Role = PrimaryKeyColumn
	case p.accept("HEADERS"):
		c.Role = HeadersColumn
	case p.acceptPhrase("HEADER", "("):
		c.Role, c.Header = HeaderColumn, p.stringValue("the key of a header")
		p.expect(")")
	case p.token.is("NOT") || p.token.is("DEFAULT"):
		failAt(p.token, "a column has no constraints and no default; remove %s and what follows it", p.token.text)
	}
	return c
}

// with parses an optional WITH clause. With keepCase, names in single quotes keep their case.
func (p *parser) with(keepCase bool) []Property {
	if !p.accept("WITH") {
		return nil
	}
	seen := map[string]bool{}
	return parenthesized(p, func() Property {
		property := Property{Pos: p.token.Pos}
		if p.token.kind == stringToken {
			property.Name = p.advance().text
		} else {
			property.Name = p.memberName("the name of a property")
		}
		if !keepCase {
			property.Name = strings.ToUpper(property.Name)
		}
		if seen[property.Name] {
			panic(Errorf(property, "the property %s is set twice; remove one", property.Name))
		}
		seen[property.Name] = true
		p.expect("=")
		property.Value = p.literal()
		if property.Value == nil {
			p.unexpected("a number, TRUE, FALSE or a string in single quotes")
		}
		return property
	})
}

func (p *parser) columnNames() []Name {
	if !p.is("(") {
		return nil
	}
	return parenthesized(p, func() Name { return p.name("the name of a column") })
}

func (p *parser) values() (all []Expr) {
	p.expect("(")
	p.listUntil(")", func() { all = append(all, p.expr()) })
	if p.is(",") {
		failAt(p.token, "VALUES takes one row; write a statement for each row")
	}
	return all
}

func (p *parser) insert(at Pos) Statement {
	p.expect("INTO")
	target := p.name("a stream or table")
	if p.is("WITH") || p.is("SELECT") {
		s := &InsertSelect{Pos: at, Target: target}
		if !p.peek().isName() { // WITH and a name start the query
			s.With = p.with(false)
		}
		s.Query = p.query()
		return s
	}
	s := &InsertValues{Pos: at, Target: target, Columns: p.columnNames()}
	if p.token.is("SELECT") {
		failAt(p.token, "INSERT INTO with SELECT takes no list of columns; name the columns in SELECT")
	}
	p.expect("VALUES")
	s.Values = p.values()
	return s
}

func (p *parser) drop(at Pos) Statement {
	what := p.oneOf("STREAM", "TABLE", "TYPE", "CONNECTOR")
	ifExists, name := p.acceptPair("IF", "EXISTS"), p.name("a name")
	switch what {
	case "TYPE":
		return &DropType{Pos: at, IfExists: ifExists, Name: name}
	case "CONNECTOR":
		return &DropConnector{Pos: at, IfExists: ifExists, Name: name}
	}
	return &Drop{Pos: at, Table: what == "TABLE", IfExists: ifExists, Name: name, DeleteTopic: p.acceptPhrase("DELETE", "TOPIC")}
}

func (p *parser) alter(at Pos) Statement {
	what, name := p.oneOf("STREAM", "TABLE", "QUERY"), p.name("a name")
	if what == "QUERY" {
		p.expect("OWNER", "TO")
		return &AlterQuery{Pos: at, ID: name, Owner: p.exactName("the name of a user")}
	}
	return &Alter{Pos: at, Table: what == "TABLE", Name: name, Add: list(p, func() ColumnDef {
		p.expect("ADD")
		p.accept("COLUMN")
		return p.columnDef()
	})}
}

func (p *parser) show(at Pos) Statement {
	s := &Show{Pos: at}
	switch {
	case p.acceptPhrase("ALL", "TOPICS"):
		s.What, s.All = "TOPICS", true
	case p.is("SOURCE") || p.is("SINK"):
		s.What, s.Only = "CONNECTORS", p.advance().text
		p.expect("CONNECTORS")
	case p.acceptPair("CONNECTOR", "PLUGINS"):
		s.What = "CONNECTOR PLUGINS"
	default:
		s.What = p.oneOf("STREAMS", "TABLES", "TOPICS", "QUERIES", "FUNCTIONS", "TYPES", "PROPERTIES", "VARIABLES", "CONNECTORS")
	}
	s.Extended = listed("STREAMS TABLES TOPICS QUERIES", s.What) && p.accept("EXTENDED")
	return s
}

func (p *parser) describe(at Pos) Statement {
	if p.is("STREAMS") || p.is("TABLES") {
		return &Show{Pos: at, Describe: true, What: p.advance().text, Extended: p.accept("EXTENDED")}
	}
	if p.token.is("STREAM") || p.token.is("TABLE") {
		failAt(p.token, "DESCRIBE takes only the name; remove %s", p.token.text)
	}
	switch named := p.peek().isName(); {
	case named && p.accept("FUNCTION"):
		name := p.name("the name of a function")
		return &DescribeFunction{Pos: at, Name: Name{Pos: name.Pos, Text: strings.ToUpper(name.Text)}}
	case named && p.accept("CONNECTOR"):
		return &DescribeConnector{Pos: at, Name: p.name("the name of a connector")}
	case named && p.accept("EXTENDED"):
		return &Describe{Pos: at, Extended: true, Name: p.name("a stream or table")}
	}
	return &Describe{Pos: at, Name: p.name("a stream or table"), Extended: p.accept("EXTENDED")}
}

func (p *parser) explain(at Pos) Statement {
	if p.is("SELECT") || p.is("WITH") || p.is("CREATE") || p.is("INSERT") {
		return &Explain{Pos: at, Statement: p.statement()}
	}
	return &Explain{Pos: at, ID: p.name("a query or its id")}
}

func (p *parser) print(at Pos) Statement {
	s := &Print{Pos: at, Topic: p.exactName("the name of a topic"), Interval: 1}
	s.FromBeginning = p.acceptPhrase("FROM", "BEGINNING")
	if p.accept("INTERVAL") || p.accept("SAMPLE") {
		s.Interval = p.integer("the interval", 1, math.MaxInt32)
	}
	s.Limit = p.limit()
	return s
}

func (p *parser) assert(at Pos) Statement {
	switch {
	case p.is("VALUES") || p.is("NULL"):
		s := &AssertValues{Pos: at, Tombstone: p.accept("NULL")}
		p.expect("VALUES")
		s.Source, s.Columns = p.name("a stream or table"), p.columnNames()
		if s.Tombstone {
			p.expect("KEY")
		} else {
			p.expect("VALUES")
		}
		s.Values = p.values()
		return s
	case p.is("STREAM") || p.is("TABLE"):
		return &AssertRelation{Pos: at, Table: p.advance().is("TABLE"), Name: p.name("a name"), Columns: p.columnDefs(), With: p.with(false)}
	}
	notExists := p.acceptPhrase("NOT", "EXISTS")
	if p.oneOf("TOPIC", "SCHEMA") == "TOPIC" {
		return &AssertTopic{
			Pos: at, NotExists: notExists, Topic: p.exactName("the name of a topic"),
			With: p.with(false), Timeout: p.optionalDuration("TIMEOUT"),
		}
	}
	s := &AssertSchema{Pos: at, NotExists: notExists}
	if p.accept("SUBJECT") {
		s.Subject = p.exactName("the name of a subject")
	}
	if p.accept("ID") {
		s.ID = new(p.integer("the id of a schema", 0, math.MaxInt32))
	} else if s.Subject == "" {
		p.unexpected("SUBJECT and a name, or ID and a number,")
	}
	s.Timeout = p.optionalDuration("TIMEOUT")
	return s
}
