package local

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Tuning varies how a sandbox runs queries. The zero value is the plain way. No final result may
// depend on it, though the order of different keys' rows and the number of a table's changes may.
type Tuning struct {
	// BatchRows is the most rows of a batch.
	BatchRows int
	// Tasks is the number of tasks of each stage behind an exchange.
	Tasks int
	// InboxBytes is the size at which an inbox stops its sender, and a task's output ends its step.
	InboxBytes int
	// StepsPerCommit makes a task commit after a random number of steps up to this one.
	StepsPerCommit int
	// CrashOneIn makes one in that many commits a crash, just before or just after it. The task then
	// continues from its last commit. It also frees its buffers between some steps of a commit.
	CrashOneIn int
	// Shuffle makes tasks take their turns in a random order, instead of senders first.
	Shuffle bool
	// MemoryBytes is the setting sql.memory. If it is set, the state of persistent queries is evicted.
	MemoryBytes int64
	// Seed decides all that is random, RANDOM and UUID included.
	Seed uint64
}

// restores reports whether tasks need a changelog.
func (t *Tuning) restores() bool { return t.CrashOneIn > 0 || t.MemoryBytes > 0 }

// Sandbox is one tenant's SQL without a server. Persistent queries run only during Flush. It is not
// safe for concurrent use.
type Sandbox struct {
	// Now is the clock's time in ms since 1970. Only the caller changes it.
	Now int64
	// Properties are the session's, which SET changes too.
	Properties map[string]string
	// Problems is the start of the processing log. A crash repeats entries. The caller may empty it.
	Problems []exec.Problem

	tuning    Tuning
	random    *rand.Rand
	memory    *store.Memory
	variables map[string]string
	topics    memoryTopics
	schemas   map[int32]*schema.Compiled
	subjects  map[string][]int32
	relations map[string]*plan.Relation
	types     map[string]*types.Type
	queries   []*persistentQuery
	// created counts the persistent queries so far.
	created int
}

// NewSandbox returns an empty sandbox whose clock shows now, in ms since 1970.
func NewSandbox(now int64, tuning Tuning) *Sandbox {
	return &Sandbox{
		Now: now, Properties: map[string]string{}, tuning: tuning, random: rand.New(rand.NewPCG(tuning.Seed, 0)),
		memory: store.NewMemory(cmp.Or(tuning.MemoryBytes, defaultMemoryBytes)), variables: map[string]string{},
		topics: memoryTopics{}, schemas: map[int32]*schema.Compiled{}, subjects: map[string][]int32{},
		relations: map[string]*plan.Relation{}, types: map[string]*types.Type{},
	}
}

// Result is the outcome of a statement.
type Result struct {
	// QueryID names the persistent query that the statement has started.
	QueryID string
	// Columns and Rows are the answer to a SELECT. A push query ends when it has read all records.
	Columns  []types.Field
	Rows     []exec.Row
	Warnings []string
}

// Execute executes the statements of a script, up to the first that fails, and returns the results of
// those before it.
func (s *Sandbox) Execute(script string) (results []Result, err error) {
	for _, piece := range syntax.Split(script) {
		statement, err := s.Parse(piece)
		if err != nil {
			return results, err
		}
		result, err := s.ExecuteStatement(statement, piece.Text)
		if err != nil {
			return results, err
		}
		results = append(results, result)
	}
	return results, nil
}

// Parse parses one statement of a script, with the variables that DEFINE has set.
func (s *Sandbox) Parse(piece syntax.Piece) (syntax.Statement, error) {
	return piece.Parse(s.variables)
}

// ExecuteStatement executes a statement that has a plan (see plan.Statement), or SET, UNSET, DEFINE,
// UNDEFINE, TERMINATE, PAUSE, RESUME or FLUSH. text is the statement as the user wrote it.
func (s *Sandbox) ExecuteStatement(statement syntax.Statement, text string) (Result, error) {
	switch st := statement.(type) {
	case *syntax.Set:
		if st.Unset {
			delete(s.Properties, st.Name)
		} else if err := plan.CheckProperty(st.Name, st.Value); err != nil {
			return Result{}, syntax.Errorf(st, "%v", err)
		} else {
			s.Properties[st.Name] = st.Value
		}
		return Result{}, nil
	case *syntax.Define:
		s.variables[st.Name] = st.Value
		if st.Undefine {
			delete(s.variables, st.Name)
		}
		return Result{}, nil
	case *syntax.Flush:
		return Result{}, s.Flush()
	case *syntax.Control:
		return Result{}, s.control(st)
	}
	planned, err := plan.Statement(statement, text, s, s.Properties)
	if err != nil {
		return Result{}, err
	}
	if planned.Plan != nil && planned.Plan.Client != nil {
		rows, err := s.selectRows(planned.Plan)
		return Result{Columns: planned.Plan.Client.Columns, Rows: rows, Warnings: planned.Warnings}, err
	}
	id, err := s.apply(planned)
	if err == nil {
		planned.Warnings = append(planned.Warnings, s.refreshDependents(planned)...)
	}
	return Result{QueryID: id, Warnings: planned.Warnings}, err
}

func (s *Sandbox) control(c *syntax.Control) error {
	queries := slices.Clone(s.queries)
	if !c.All {
		q, err := s.query(c.ID.Text)
		if err != nil {
			return syntax.Errorf(c, "%v", err)
		}
		queries = []*persistentQuery{q}
	}
	for _, q := range queries {
		q.paused, q.failed = c.Verb == "PAUSE", false
		if c.Verb == "TERMINATE" {
			s.terminate(q.id)
		}
	}
	return nil
}

// apply does what the planner has asked for, and returns the id of the query that it has started.
func (s *Sandbox) apply(r *plan.Result) (id string, err error) {
	for _, topic := range r.CreateTopics {
		if err := s.CreateTopic(topic); err != nil {
			return "", err
		}
	}
	var to sink
	for _, subject := range r.Subjects {
		schemaID := &to.valueSchemaID
		if subject.Key {
			schemaID = &to.keySchemaID
		}
		if *schemaID, err = s.register(subject); err != nil {
			return "", err
		}
	}
	for _, id := range r.Terminate {
		s.terminate(id)
	}
	if r.Plan != nil {
		if id, err = s.start(r, &to); err != nil {
			return "", err
		}
	}
	switch {
	case r.Relation != nil:
		s.relations[r.Relation.Name] = r.Relation
	case r.Insert != nil:
		err = s.insert(r.Insert, &to)
	case r.Drop != nil:
		delete(s.relations, r.Drop.Name)
		if r.DeleteTopic {
			delete(s.topics, r.Drop.Topic)
			delete(s.subjects, r.Drop.Topic+"-key")
			delete(s.subjects, r.Drop.Topic+"-value")
		}
	case r.CreateType != nil:
		s.types[r.CreateType.Name] = r.CreateType.Type
	case r.DropType != "":
		delete(s.types, r.DropType)
	}
	return id, err
}

// start starts or replaces a persistent query.
func (s *Sandbox) start(r *plan.Result, to *sink) (id string, err error) {
	p := r.Plan
	if to.topic, err = s.topics.find(p.Sink.Topic); err != nil {
		return "", err
	}
	if name := p.Settings.DeadLetterTopic; name != "" {
		if to.deadLetters, err = s.topics.find(name); err != nil {
			return "", err
		}
	}
	if r.Replaces != "" {
		q, err := s.query(r.Replaces)
		if err != nil {
			return "", err
		}
		return q.id, cmp.Or(q.replace(p, to), s.remember(q, r))
	}
	q := &persistentQuery{flow: flow{plan: p, Options: s.options(), tuning: s.tuning, sink: to}, insert: r.Relation == nil}
	q.writers = finishedWriters{flow: &q.flow, topics: s.topics}
	q.Chain, to.topic.written = &q.writers, true
	q.id = r.NewQueryID(uint64(s.created), func(id string) bool {
		_, err := s.query(id)
		return err == nil
	})
	if err := cmp.Or(q.open(), s.remember(q, r)); err != nil {
		q.close()
		return "", err
	}
	s.supersede(q, r)
	s.queries, s.created = append(s.queries, q), s.created+1
	return q.id, nil
}

func (s *Sandbox) options() Options {
	return Options{Topics: s.topics, Schemas: s, Memory: s.memory, Random: s.random, Report: func(p exec.Problem) {
		if len(s.Problems) < keptProblems {
			s.Problems = append(s.Problems, p)
		}
	}}
}

// selectRows runs a client's query until it has nothing more to do.
func (s *Sandbox) selectRows(p *plan.Plan) (rows []exec.Row, err error) {
	options := s.options()
	options.Send = func(row exec.Row) {
		row.Values = slices.Clone(row.Values)
		for i := range row.Values {
			row.Values[i].Bytes = slices.Clone(row.Values[i].Bytes)
		}
		rows = append(rows, row)
	}
	if p.Mode == plan.Pull {
		if options.Topics, err = s.currentRows(p.Sources()[0], &options); err != nil {
			return nil, err
		}
	}
	q, err := newQuery(p, options, s.tuning)
	if err != nil {
		return nil, err
	}
	defer q.Close()
	status := Status{More: true}
	for status.More && err == nil {
		status, err = q.Step(s.Now)
	}
	if err == nil && !status.Done && q.flow.bounded() {
		err = fmt.Errorf("the query has not ended: %w", errStuck)
	}
	return rows, err
}
