package plan

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// shop returns a catalog with the relations that the scripts and the fuzzer start from.
func shop(t testing.TB) *memory {
	m := newMemory()
	for _, text := range []string{
		"CREATE STREAM orders (id BIGINT KEY, customer INT, item STRING, price DOUBLE, tags ARRAY<STRING>, ship STRUCT<city STRING, zip INT>)",
		"CREATE STREAM payments (order_id BIGINT, amount DOUBLE)",
		"CREATE TABLE customers (id INT PRIMARY KEY, name STRING, region STRING, credit INT)",
		"CREATE TABLE regions (code STRING PRIMARY KEY, manager STRING)",
	} {
		topic := strings.Fields(text)[2]
		if _, err := m.execute(text + " WITH (KAFKA_TOPIC='" + topic + "', FORMAT='JSON', PARTITIONS=3)"); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// TestScripts runs testdata/*.txt. A command is a statement, or one of:
//
//	set NAME VALUE          sets a property
//	records TOPIC           creates a topic whose values are the lines below
//	schema SUBJECT id=N     registers the Avro schema below
//	stored                  prints the relation and the plan of the statement below as they are stored
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T) func(*script.Command) string {
		m := shop(t)
		return func(c *script.Command) string {
			body := strings.Join(c.Body, "\n")
			switch c.Name {
			case "set":
				if err := CheckProperty(c.Args[0], c.Args[1]); err != nil {
					return "error: " + err.Error()
				}
				m.properties[c.Args[0]] = c.Args[1]
			case "records":
				m.topics[c.Args[0]] = Topic{Partitions: 1}
				for _, line := range c.Body {
					m.samples[c.Args[0]] = append(m.samples[c.Args[0]], record.Record{Value: []byte(line)})
				}
			case "schema":
				compiled, err := schema.Compile(schema.Source{Format: schema.Avro, Text: body}, schema.Options{})
				if err != nil {
					t.Fatal(err)
				}
				m.subjects[c.Args[0]], m.ids[int32(c.Int("id", 0))] = compiled, compiled
			case "stored":
				return stored(t, m, body)
			default:
				r, err := m.execute(strings.TrimSpace(c.Text + "\n" + body))
				if err != nil {
					return "error: " + err.Error()
				}
				return describe(t, r)
			}
			return "ok"
		}
	})
}

func stored(t *testing.T, m *memory, text string) string {
	r, err := m.execute(text)
	if err != nil {
		t.Fatal(err)
	}
	relation, plan := marshal(t, r.Relation), marshal(t, r.Plan)
	if again, err := DecodeRelation([]byte(relation)); err != nil || marshal(t, again) != relation {
		t.Errorf("the relation changed when it was read back (%v)", err)
	}
	if again, err := Decode([]byte(plan)); err != nil || marshal(t, again) != plan || stateChange(again, r.Plan) != "" {
		t.Errorf("the plan changed when it was read back (%v)", err)
	}
	return relation + "\n" + plan
}

func marshal(t *testing.T, v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func describe(t *testing.T, r *Result) string {
	var lines []string
	add := func(condition bool, parts ...any) {
		if condition {
			lines = append(lines, strings.TrimSpace(fmt.Sprintln(parts...)))
		}
	}
	for _, topic := range r.CreateTopics {
		add(true, "create topic", topic.Name, "with", topic.Partitions, "partitions", topic.Config)
	}
	for _, s := range r.Subjects {
		add(true, "register", s.Name)
	}
	add(r.Terminate != nil, "terminate", r.Terminate)
	add(r.Replaces != "", "replace", r.Replaces)
	add(r.DropType != "", "drop type", r.DropType)
	if r.CreateType != nil {
		add(true, "create type", r.CreateType.Name, r.CreateType.Type)
	}
	if r.Drop != nil {
		add(true, "drop", r.Drop.Name, when(r.DeleteTopic, "and its topic"))
	}
	if r.Plan != nil {
		if err := wellFormed(r.Plan); err != nil {
			t.Error(err)
		}
		add(true, r.Plan.Explain())
	} else if d := r.Relation; d != nil {
		add(true, d.Kind(), d.Name, "key", explainFormat(d.KeyFormat, d.fields(PartKey)),
			"value", explainFormat(d.ValueFormat, d.fields(PartValue)))
	}
	if r.Insert != nil {
		key, value, at, err := r.Insert.Evaluate(&function.Context{Arena: new(types.Arena), Now: 1000})
		var texts []string
		for i, v := range slices.Concat(key, value) {
			texts = append(texts, expr.FormatValue(r.Insert.Relation.Columns[i].Type, v))
		}
		add(err == nil, "insert", strings.Join(texts, ", "), "at", at)
		add(err != nil, "error:", err)
	}
	for _, w := range r.Warnings {
		add(true, "warning:", w)
	}
	return strings.Join(lines, "\n")
}

// wellFormed checks that each expression reads existing columns of the right types, and that the
// columns of adjacent stages agree.
func wellFormed(p *Plan) (err error) {
	agree := func(what string, a, b []types.Field) {
		if !slices.EqualFunc(a, b, func(a, b types.Field) bool { return a.Type.Equal(b.Type) }) {
			err = fmt.Errorf("%s: (%s) differs from (%s)", what, fieldList(a), fieldList(b))
		}
	}
	for _, s := range p.Stages {
		if s.Join != nil {
			left, right := p.Stages[s.Inputs[0]].Output(), p.Stages[s.Inputs[1]].Output()
			keys := s.Join.Keys
			agree("join keys", widened(left[:keys]), widened(right[:keys]))
			agree("join", slices.Concat(widened(s.Columns[:keys]), s.Columns[keys:]), slices.Concat(widened(left[:keys]), left[keys:], right[keys:]))
		}
		for i := 0; s.Join == nil && i < len(s.Inputs); i++ {
			agree("exchange", s.Columns, p.Stages[s.Inputs[i]].Output())
		}
		in := s.Columns
		for _, step := range s.Steps {
			for _, n := range expressions(step) {
				n.Walk(func(n *expr.Node) bool {
					if n.Op == expr.OpColumn && (n.Index < 0 || n.Index >= len(in) || !in[n.Index].Type.Equal(n.Type)) {
						err = fmt.Errorf("(%s) has no column %d of the type %s", fieldList(in), n.Index, n.Type)
					}
					return true
				})
			}
			in = step.Columns
		}
	}
	last := p.Stages[len(p.Stages)-1].Output()
	if k := p.Sink; k != nil {
		agree("sink key", last[:len(k.KeyColumns)], k.KeyColumns)
		agree("sink value", last[len(last)-len(k.ValueColumns):], k.ValueColumns)
	} else {
		agree("client", last, p.Client.Columns)
	}
	return err
}

// widened returns the fields with BIGINT in place of INT.
func widened(fields []types.Field) []types.Field {
	fields = slices.Clone(fields)
	for i := range fields {
		if isInteger(fields[i].Type) {
			fields[i].Type = types.BigIntType
		}
	}
	return fields
}

func expressions(s *Step) (nodes []*expr.Node) {
	var calls []Call
	switch {
	case s.Filter != nil:
		return []*expr.Node{s.Filter.Condition}
	case s.Project != nil:
		return s.Project.Exprs
	case s.Explode != nil:
		calls = s.Explode.Calls
	case s.Aggregate != nil:
		calls = s.Aggregate.Calls
	}
	for _, c := range calls {
		nodes = append(nodes, c.Args...)
	}
	return nodes
}

func TestLaterVersionIsRefused(t *testing.T) {
	if _, err := Decode([]byte(`{"version":5,"stages":"in another form"}`)); err == nil || !strings.Contains(err.Error(), "version 5") {
		t.Errorf("got %v", err)
	}
}

func TestReplaceKeepsNoStateOfAnotherVersion(t *testing.T) {
	const (
		create  = "CREATE OR REPLACE TABLE sums AS SELECT region, SUM(credit * 1e0) AS total FROM customers GROUP BY region"
		unknown = "upgrade the node if a later version created the query, or else drop the query and create it again"
	)
	for field, storedAs := range map[string]string{`,"ofTable":true`: "", `"aggregate":`: `"laterStep":`, `"project":`: `"laterStep":`} {
		m := shop(t)
		r, err := m.execute(create)
		if err == nil {
			m.queries[0].Plan, err = Decode([]byte(strings.ReplaceAll(marshal(t, r.Plan), field, storedAs)))
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.execute(create); err == nil || !strings.Contains(err.Error(), unknown) {
			t.Errorf("without %s: got %v", field, err)
		}
	}
	if sameState([]*Step{{Aggregate: &Aggregate{}}}, []*Step{{Aggregate: &Aggregate{OfTable: true}}}) {
		t.Error("the state of a stream's aggregate is kept for a table's")
	}
}

func TestRepeatedExpressionsAreBounded(t *testing.T) {
	fields := make([]string, 1000)
	for i := range fields {
		fields[i] = fmt.Sprint("f", i, " := price")
	}
	_, err := shop(t).execute("SELECT STRUCT(" + strings.Join(fields, ", ") + ")->* FROM orders")
	if err == nil || !strings.Contains(err.Error(), "too large to plan") {
		t.Errorf("got %v", err)
	}
}

func FuzzStatement(f *testing.F) {
	for _, seed := range fuzzSeeds {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := shop(t).execute(text); err == nil && r.Plan != nil {
			if err := wellFormed(r.Plan); err != nil {
				t.Fatal(err)
			}
			r.Plan.Explain()
		}
	})
}

var fuzzSeeds = []string{
	"CREATE STREAM s AS SELECT *, EXPLODE(tags) FROM orders WHERE price > 1 PARTITION BY ship->city",
	"CREATE TABLE t AS SELECT item, WINDOWEND e, SUM(price) FROM orders WINDOW SESSION (1 MINUTE) GROUP BY item HAVING COUNT(*) > 1 EMIT FINAL",
	"SELECT * FROM orders o FULL JOIN payments p WITHIN 1 HOUR ON o.id = p.order_id LEFT JOIN customers c ON customer = c.id EMIT CHANGES",
	"SELECT DISTINCT name, manager FROM customers JOIN regions ON region = code WHERE credit > 0 ORDER BY 1 LIMIT 3",
	"SELECT item, ROW_NUMBER() OVER (PARTITION BY item ORDER BY n) r FROM (SELECT item, price n FROM orders UNION ALL SELECT 'a', 1 FROM payments) QUALIFY r < 3",
	"SELECT region, COUNT(*) n, ROW_NUMBER() OVER (ORDER BY COUNT(*)) r FROM customers GROUP BY region QUALIFY r = 2 ORDER BY MAX(credit)",
	"SELECT * FROM regions r LEFT JOIN customers c ON code = region AND manager = name FULL JOIN (SELECT MAX(credit) m FROM customers) x ON credit = m EMIT CHANGES",
	"INSERT INTO payments SELECT id order_id, price amount FROM orders PARTITION BY NULL",
}
