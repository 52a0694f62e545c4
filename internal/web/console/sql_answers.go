package console

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

func textCells(texts ...string) (cells []sqlCell) {
	for _, text := range texts {
		cells = append(cells, sqlCell{Text: text})
	}
	return cells
}

func (r *sqlResult) head(names ...string) {
	for _, name := range names {
		r.Columns = append(r.Columns, sqlColumn{Name: name})
	}
}

// add adds a row whose first cell links to href, unless that is "".
func (r *sqlResult) add(href string, texts ...string) {
	cells := textCells(texts...)
	cells[0].Href = href
	r.Rows = append(r.Rows, sqlRow{Cells: cells})
}

// describeAnswer fills a result with the answer to a statement other than SELECT and PRINT.
func (q *request) describeAnswer(r *sqlResult, answer sql.Answer) {
	switch a := answer.(type) {
	case *sql.Command:
		r.Status = a.Message
	case *sql.Done:
		r.Status = a.Message
	case *sql.ConnectorChange:
		r.Status = a.Message
	case *sql.Connector:
		r.head("Task", "State", "Node", "Error")
		for _, t := range a.Tasks {
			r.add(q.link("connector", "name", a.Name), count(t.ID), t.State.State, t.WorkerID, t.Trace)
		}
		r.Status = fmt.Sprintf("A %s of the class %s, in the state %s. Topics: %s.",
			a.Type, a.Class, a.Connector.State, cmp.Or(strings.Join(a.Topics, ", "), "none"))
	case *sql.Assertion:
		r.Status = "The assertion holds."
	case *sql.Query:
		r.Text = a.PlanText
	case *sql.Relation:
		r.head("Column", "Type", "Stored in")
		for _, c := range a.Columns {
			r.add("", c.Name, c.Type.String(), partOf(c))
		}
		r.Status = fmt.Sprintf("A %s over %s, with %s keys and %s values.", a.Kind(), a.Topic, a.KeyFormat.Name, a.ValueFormat.Name)
	case *sql.Function:
		r.Text, r.Status = signaturesOf(a), a.Description
	default:
		q.describeList(r, answer)
		r.Status = count(len(r.Rows), "row") + "."
	}
}

func (q *request) describeList(r *sqlResult, answer sql.Answer) {
	switch a := answer.(type) {
	case *sql.RelationList:
		r.head("Name", "Topic", "Key format", "Value format")
		for _, x := range a.Relations {
			r.add(q.link("sql-relation", "name", x.Name), x.Name, x.Topic, string(x.KeyFormat.Name), string(x.ValueFormat.Name))
		}
	case *sql.QueryList:
		r.head("Query", "State", "Writes", "Statement")
		for _, x := range a.Queries {
			r.add(q.link("sql-query", "name", x.ID), x.ID, string(x.State), x.Sink, middle(x.Text, maxPreview))
		}
	case *sql.TopicList:
		r.head("Name", "Kind", "Partitions", "Replicas")
		for _, x := range a.Topics {
			r.add(q.link("messages", "name", x.Name), x.Name, x.Kind, count(x.Partitions), count(x.Replicas))
		}
	case *sql.FunctionList:
		r.head("Function", "Kind", "Description")
		for _, x := range a.Functions {
			r.add("", x.Name, string(x.Kind), x.Description)
		}
	case *sql.ConnectorList:
		r.head("Connector", "Type", "Class", "State")
		for _, x := range a.Connectors {
			r.add(q.link("connector", "name", x.Name), x.Name, x.Type, x.Class, x.Connector.State)
		}
	case *sql.ConnectorClassList:
		r.head("Class", "Type", "Description")
		for _, x := range a.Classes {
			r.add("", x.Class, x.Type, x.Description)
		}
	case *sql.TypeList:
		r.head("Name", "Type")
		for _, x := range a.Types {
			r.add("", x.Name, x.Type.String())
		}
	case *sql.PropertyList:
		r.head("Property", "Value", "Default")
		for _, x := range a.Properties {
			r.add("", x.Name, x.Value, x.Default)
		}
	case *sql.VariableList:
		r.head("Variable", "Value")
		for _, x := range a.Variables {
			r.add("", x.Name, x.Value)
		}
	}
}

func signaturesOf(f *sql.Function) string {
	var lines []string
	for _, s := range f.Signatures {
		lines = append(lines, s.Format(f.Name))
	}
	return strings.Join(lines, "\n")
}

// partOf names the part of a record that holds a column.
func partOf(c plan.Column) string {
	if c.Part == plan.PartHeader {
		return "header " + syntax.QuoteString(c.Header)
	}
	return string(c.Part)
}
