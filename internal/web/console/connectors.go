package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/connectors"
)

// connectorHandler handles a request about connectors. Package connectors checks the rights, as for the API.
type connectorHandler func(*request, *connectors.Operator) (*view, error)

func withConnectors(handle connectorHandler) func(*request) (*view, error) {
	return func(q *request) (*view, error) {
		c, err := connectors.For(q.ops)
		if err != nil {
			return nil, err
		}
		return handle(q, c)
	}
}

// connectors returns the operations on the vhost's connectors, or nil if the user may not see them.
func (q *request) connectors() *connectors.Operator {
	if q.ops == nil || q.c.node.Connectors() == nil {
		return nil
	}
	c, _ := connectors.For(q.ops) // nil with the error
	return c
}

// connectorStates lists the states from the worst to the best.
var connectorStates = []string{rest.Failed, rest.Unhealthy, rest.Unassigned, rest.Starting, rest.Paused, rest.Stopped, rest.Running}

var connectorMarks = map[string]string{
	rest.Failed:     "bad",
	rest.Unhealthy:  "warn",
	rest.Unassigned: "warn",
	rest.Paused:     "off",
	rest.Stopped:    "off",
}

// connectorState is the state of a connector or a task, for the template "mark".
type connectorState struct{ Mark, Word, Why string }

func newConnectorState(state string) connectorState {
	return connectorState{Mark: connectorMarks[state], Word: capital(strings.ToLower(state))}
}

// connectorRow is a connector's status as the pages show it.
type connectorRow struct {
	rest.Status
	connectorState
	// Kind is the title of the class, and About its description.
	Kind, About string
	// Kept means that the connector's position is kept for a week after its deletion.
	Kept bool
	// Snapshots means that it takes a snapshot of a table on request.
	Snapshots bool
}

// LastError returns why the connector has failed, or else the first error of a task, or "".
func (r *connectorRow) LastError() string {
	if r.Connector.State == rest.Failed {
		return r.Connector.Trace
	}
	for _, t := range r.Tasks {
		if t.Trace != "" {
			return t.Trace
		}
	}
	return ""
}

func connectorRows(q *request, c *connectors.Operator, of ...*connect.Connector) (rows []*connectorRow) {
	for _, status := range c.Statuses(q.Context(), of...) {
		row := &connectorRow{Status: status, connectorState: newConnectorState(status.Summary()), Kind: status.Class}
		if class := c.Class(status.Class); class != nil {
			row.Kind, row.About, row.Kept = class.Title, class.Doc, !class.Sink || class.Stores
			row.Snapshots = class.RequestSnapshot != nil
		}
		rows = append(rows, row)
	}
	return rows
}

type connectorsPage struct {
	table[*connectorRow]
	Deleted []*connectorRow
}

func connectorsView(q *request, c *connectors.Operator) (*view, error) {
	live := c.List()
	rows := connectorRows(q, c, slices.Concat(live, c.Deleted())...)
	p := &connectorsPage{Deleted: rows[len(live):]}
	rows = slices.Clip(rows[:len(live)])
	rank := func(x *connectorRow) int { return slices.Index(connectorStates, x.Summary()) }
	p.table = arrange(q, rows, columns[*connectorRow]{
		"connector": func(a, b *connectorRow) int { return compareNames(a.Name, b.Name) },
		"state":     func(a, b *connectorRow) int { return rank(a) - rank(b) },
		"lag":       func(a, b *connectorRow) int { return cmp.Compare(whole(a.Lag), whole(b.Lag)) },
		"records":   func(a, b *connectorRow) int { return cmp.Compare(a.Records, b.Records) },
		"skipped":   func(a, b *connectorRow) int { return cmp.Compare(a.Rejected, b.Rejected) },
	}, "state", func(x *connectorRow) string { return x.Name + " " + x.Kind + " " + x.Word })
	return &view{page: "connectors", Title: "Connectors", Data: p}, nil
}

type connectorPage struct {
	*connectorRow
	// Asked is the state that was asked for, or rest.Failed. It decides which actions are offered.
	Asked    string
	Figures  []labeled
	TaskRows []connectorTask
	// Topics has at most pageRows of the TopicCount topics.
	Topics     []string
	TopicCount int
	Offsets    table[labeled]
	// Unknown says why the topics or the offsets are missing.
	Unknown string
	// Settings has no secrets, also for an administrator.
	Settings rest.Config
}

// labeled is a text with its label.
type labeled struct{ Label, Text string }

type connectorTask struct {
	connectorState
	ID           int
	Node, Reason string
}

func connectorView(q *request, c *connectors.Operator) (*view, error) {
	x, err := c.Get(q.FormValue("name"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(q.Context(), ops.HealthCheckTime)
	defer cancel()
	topics, topicsErr := c.Topics(ctx, x)
	offsets, offsetsErr := c.Offsets(ctx, x)
	p := &connectorPage{
		connectorRow: connectorRows(q, c, x)[0], Asked: x.State(), Settings: c.Masked(c.Describe(x).Config),
		Topics: topics[:min(len(topics), pageRows)], TopicCount: len(topics),
	}
	if err := cmp.Or(topicsErr, offsetsErr); err != nil {
		p.Unknown = err.Error()
	}
	for _, fact := range p.Facts {
		p.Figures = append(p.Figures, figureOf(fact))
	}
	for _, t := range p.Tasks {
		p.TaskRows = append(p.TaskRows, connectorTask{newConnectorState(t.State.State), t.ID, t.WorkerID, t.Trace})
	}
	rows := make([]labeled, len(offsets))
	for i, o := range offsets {
		rows[i] = offsetRow(o)
	}
	p.Offsets = arrange(q, rows, columns[labeled]{"partition": func(a, b labeled) int { return compareNames(a.Label, b.Label) }},
		"partition", func(row labeled) string { return row.Label })
	return &view{page: "connector", Title: x.Name(), Data: p}, nil
}

func figureOf(f plugin.Fact) labeled {
	name, isSize := strings.CutSuffix(f.Name, "_bytes")
	label := capital(strings.NewReplacer("_wal", " WAL", "_", " ").Replace(name))
	if isSize {
		return labeled{label, display.Size(f.Number)}
	}
	return labeled{label, cmp.Or(f.Text, count(f.Number))}
}

// offsetRow shows a sink's offset as the other pages do, and a source's with its members' names.
func offsetRow(o plugin.Offset) labeled {
	if topic, ok := o.Partition["kafka_topic"]; ok {
		return labeled{fmt.Sprintf("%v/%v", topic, o.Partition["kafka_partition"]), countAny(o.Offset["kafka_offset"])}
	}
	describe := func(members map[string]any) string {
		var parts []string
		for _, name := range slices.Sorted(maps.Keys(members)) {
			parts = append(parts, fmt.Sprintf("%s: %v", name, members[name]))
		}
		return strings.Join(parts, ", ")
	}
	return labeled{describe(o.Partition), describe(o.Offset)}
}

// connectorAction returns the handler of an action. The outcome has a %s for the connector's name.
func connectorAction(outcome string, act func(ctx context.Context, c *connectors.Operator, name string) error) connectorHandler {
	return func(q *request, c *connectors.Operator) (*view, error) {
		name := q.FormValue("name")
		if err := act(q.Context(), c, name); err != nil {
			return nil, err
		}
		return q.done("connector", []string{"name", name}, outcome, name)
	}
}

func setConnectorState(state, outcome string) connectorHandler {
	return connectorAction(outcome, func(ctx context.Context, c *connectors.Operator, name string) error {
		return c.SetState(ctx, name, state)
	})
}

var (
	pauseConnector   = setConnectorState(rest.Paused, "The connector %s was paused.")
	stopConnector    = setConnectorState(rest.Stopped, "The connector %s was stopped.")
	restartConnector = connectorAction("The connector %s was restarted.",
		func(ctx context.Context, c *connectors.Operator, name string) error {
			return c.Restart(ctx, name, false)
		})
	resetConnector = connectorAction("The offsets of the connector %s were reset.",
		func(ctx context.Context, c *connectors.Operator, name string) error {
			return c.SetOffsets(ctx, name, nil)
		})
)

func resumeConnector(q *request, c *connectors.Operator) (*view, error) {
	const outcome = "The connector %s was resumed."
	if q.PostFormValue("accept-rollback") == "" {
		return setConnectorState(rest.Running, outcome)(q, c)
	}
	return connectorAction(outcome, func(ctx context.Context, c *connectors.Operator, name string) error {
		return c.AcceptRollback(ctx, name)
	})(q, c)
}

// RolledBack reports whether the connector has failed in a way that accepting a rollback ends.
func (p connectorPage) RolledBack() bool {
	return p.Asked == rest.Failed &&
		slices.ContainsFunc(p.Problems, func(problem string) bool { return strings.Contains(problem, plugin.AcceptCommand) })
}

func snapshotConnector(q *request, c *connectors.Operator) (*view, error) {
	name, table := q.FormValue("name"), strings.TrimSpace(q.PostFormValue("table"))
	if err := c.RequestSnapshot(q.Context(), name, table); err != nil {
		return nil, err
	}
	return q.done("connector", []string{"name", name}, "The connector %s will take a snapshot of %s.", name, table)
}

func deleteConnector(q *request, c *connectors.Operator) (*view, error) {
	name := q.FormValue("name")
	remains, err := c.Delete(q.Context(), name, q.PostFormValue("forget") != "")
	if err != nil {
		return nil, err
	}
	if remains != "" {
		remains = " " + capital(remains) + "."
	}
	return q.done("connectors", nil, "The connector %s was deleted.%s", name, remains)
}
