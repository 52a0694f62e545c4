package plan

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Catalog is what the planner may know about one tenant. Errors that it returns are passed on wrapped.
type Catalog interface {
	format.Schemas
	// Relation returns a stream or table, or nil.
	Relation(name string) *Relation
	// RelationNames lists the streams and tables, for suggestions.
	RelationNames() []string
	// Type returns the type that CREATE TYPE gave a name, or nil.
	Type(name string) *types.Type
	// Queries lists the persistent queries, whatever their state.
	Queries() []Query
	// Topic describes a topic or any other log. Only Partitions and Replicas must be set.
	Topic(name string) (_ Topic, exists bool)
	// Latest returns the latest schema of a subject, or nil if there is no such subject.
	Latest(subject string) (*schema.Compiled, error)
	// LatestID returns the id of that schema, or 0.
	LatestID(subject string) int32
	// Sample visits records of a topic, from which the columns of an undeclared topic are inferred, and reports
	// whether those were all. past says that the query reads the stored records, which is worth a larger sample.
	Sample(topic string, past bool, visit func(*record.Record)) (complete bool, _ error)
	// Reserve is called as the plan grows, with Result.Parts so far. Its error ends the planning.
	Reserve(parts int) error
}

// Query is a persistent query.
type Query struct {
	ID   string
	Plan *Plan
	// Insert is set for INSERT INTO ... SELECT. Any other query was created with its sink.
	Insert bool
	// Statement, Properties and Types are what the query was planned from: see Result.Types.
	Statement         string
	Properties, Types map[string]string
}

// Topic is a topic and the settings that SQL gives it.
type Topic struct {
	Name       string
	Partitions int
	// Replicas is 0 for the broker's default.
	Replicas int
	// Config has Kafka's topic settings, such as cleanup.policy.
	Config map[string]string
	// Beside names the topic whose partitions this one's should share shards with, or is empty.
	Beside string
	// NamedBy is the setting of WITH that chooses the name of a topic that a statement creates.
	NamedBy string
}

// Subject is a schema to register. A format.Encoder for that side of the record needs its id.
type Subject struct {
	Name   string
	Key    bool
	Schema schema.Source
}

// Result lists what the caller must do to execute a statement, in this order. If nothing but
// Warnings is set, IF EXISTS or IF NOT EXISTS has made the statement do nothing.
type Result struct {
	// Types has the definition, as SQL, of each named type that an expression uses.
	Types map[string]string
	// CreateTopics do not exist yet.
	CreateTopics []Topic
	Subjects     []Subject
	// Terminate lists the queries to terminate: the one that fills a dropped relation.
	Terminate []string
	// Relation is to be stored, in place of any with the same name.
	Relation *Relation
	// Plan is to be run. If Replaces names a query, the plan takes over its position and state.
	Plan     *Plan
	Replaces string
	// Rebuild is set if Plan computes the existing table Relation again. Supersedes then names the query that ends,
	// unless that was terminated.
	Rebuild    *Rebuild
	Supersedes string
	// Refreshed is set by REFRESH. The query of Plan has its Statement and Properties.
	Refreshed *Query
	// Dependents has the ids of the queries that the statement makes Outdated. Below has those of all queries that the
	// table's rows reach, each after its writers. Afterwards the caller refreshes, in that order, those that are Outdated.
	Dependents, Below []string
	// QueryID is the id that INSERT INTO ... WITH (QUERY_ID = ...) chose, which no query has.
	QueryID string
	// Insert is the record of INSERT INTO ... VALUES.
	Insert *Insert
	// Drop is to be removed. DeleteTopic asks to delete its topic and subjects too.
	Drop        *Relation
	DeleteTopic bool
	// CreateType is a type to store under its name, and DropType the name of one to remove.
	CreateType *types.Field
	DropType   string

	// Parts counts the nodes of the selected expressions and the parts of their types, after stars and
	// aliases are expanded. It is at most maxPlanParts.
	Parts    int
	Warnings []string
}

// NewQueryID returns the id for the result's persistent query. Unless the statement has chosen one,
// it ends with the first number, from the given one on, with which it is not taken.
func (r *Result) NewQueryID(number uint64, taken func(id string) bool) string {
	if r.QueryID != "" {
		return r.QueryID
	}
	prefix := "INSERTQUERY"
	if r.Relation != nil {
		// The id needs no quotes, whatever the relation's name.
		prefix = strings.Map(func(c rune) rune {
			if c > unicode.MaxASCII || !unicode.IsLetter(c) && !unicode.IsDigit(c) {
				return '_'
			}
			return unicode.ToUpper(c)
		}, fmt.Sprintf("C%cAS_%.200s", r.Relation.Kind()[0], r.Relation.Name))
	}
	for ; ; number++ {
		if id := fmt.Sprint(prefix, "_", number); !taken(id) {
			return id
		}
	}
}

// planner holds what is known while one statement is planned.
type planner struct {
	catalog Catalog
	props   properties
	text    string // of the statement
	result  Result
	// samples has those of undeclared topics, and assumed names the fields that assumeField has added to them.
	samples map[string]*sample
	assumed []string

	mode    Mode
	columns []column // by id
	stages  []*Stage
	joins   bool // whether the statement has a join
	// needsPast is set while planning a subquery whose past rows a join with a stream looks up.
	needsPast bool
	// needsCurrent is set while planning the table of a join with Join.Current.
	needsCurrent bool
	// randomCalls has the first input of the SELECT in which each call of RANDOM() or UUID() was planned.
	randomCalls map[*syntax.Call]*input
	// checksPadding is Plan.ChecksPadding.
	checksPadding bool
	// retracts means that a query over history groups a table's changes, as the other kinds of queries do, so
	// that it has the same empty groups. currentRowsOnly forbids that.
	retracts, currentRowsOnly bool
	// widened means that a sum has a wider type than its argument. narrowSums forbids that.
	widened, narrowSums bool
	// mixesIntegers means that a join compares an INT with a BIGINT.
	mixesIntegers bool
	// continued is the plan whose state the statement takes over, or nil.
	continued *Plan
	// rebuilds means that the statement asks for a rebuild, even if its table is new.
	rebuilds bool
	// usesLatest means that the plan has a form of formsVersion.
	usesLatest bool
	// pg is nil unless the statement has the semantics postgres, or reads only what follows a database.
	pg *expr.Postgres
	// semanticsInWith means that the statement itself, and not its session, has set props.semantics.
	semanticsInWith bool
	// nullKeys means that a key column can be NULL, because it is a group's.
	nullKeys bool
	// unsignedZeros means that a DOUBLE of -0 can have become 0, in the statement or in a table that it reads.
	unsignedZeros bool
}

// Statement plans a *syntax.Query, Create, Refresh, InsertSelect, InsertValues, Alter, Drop, CreateType or
// DropType. text is the statement as the user wrote it. Properties that the planner does not honour
// are ignored: see CheckProperty. A mistake in the statement is a *syntax.Error.
func Statement(s syntax.Statement, text string, catalog Catalog, properties map[string]string) (*Result, error) {
	if s, ok := s.(*syntax.Refresh); ok {
		return refresh(s, catalog)
	}
	props, err := parseProperties(properties)
	if err != nil {
		return nil, err
	}
	p := &planner{catalog: catalog, props: props, text: text, mode: Persistent}
	err = p.statement(s, text)
	if p.widened && (err != nil || p.mode == Persistent || p.mixesIntegers) {
		// Wide sums must neither make a statement invalid nor change its sink's schema.
		narrow := &planner{catalog: catalog, props: props, text: text, mode: Persistent, narrowSums: true}
		if narrow.statement(s, text) == nil && (err != nil || p.yieldsTo(narrow)) {
			p, err = narrow, nil
		}
	}
	if err == nil && p.result.Plan != nil {
		err = p.setSemantics()
	}
	if err == nil && p.result.Plan != nil {
		err = p.finishPostgres(s)
	}
	if err != nil {
		return nil, err
	}
	return &p.result, nil
}

func (p *planner) statement(s syntax.Statement, text string) (err error) {
	switch s := s.(type) {
	case *syntax.Query:
		err = p.selectStatement(s)
	case *syntax.Create:
		err = p.create(s, text)
	case *syntax.InsertSelect:
		err = p.insertSelect(s)
	case *syntax.InsertValues:
		err = p.insertValues(s)
	case *syntax.Alter:
		err = p.alter(s, text)
	case *syntax.Drop:
		err = p.drop(s)
	case *syntax.CreateType:
		err = p.createType(s)
	case *syntax.DropType:
		err = p.dropType(s)
	default:
		err = syntax.Errorf(s, "this statement has no plan: only SELECT, CREATE, INSERT, ALTER and DROP have one")
	}
	if err == nil && p.result.Plan != nil {
		err = p.checkSoleWriter(s)
	}
	return err
}

func (p *planner) warn(text string) {
	if !slices.Contains(p.result.Warnings, text) {
		p.result.Warnings = append(p.result.Warnings, text)
	}
}

// warnOfGrace warns that a query over history ignores a GRACE PERIOD, if one is written.
func (p *planner) warnOfGrace(written bool) {
	if written && p.mode == History {
		p.warn("A query over history drops no record as late, so GRACE PERIOD has no effect, and the result can have records that a " +
			"persistent or push query drops. To apply it, add EMIT CHANGES.")
	}
}

// relation returns a stream or table that must exist.
func (p *planner) relation(at syntax.Node, name string) (*Relation, error) {
	if r := p.catalog.Relation(name); r != nil {
		return r, nil
	}
	hint := syntax.DidYouMean(name, p.catalog.RelationNames())
	if hint == "" {
		hint = "; SHOW STREAMS and SHOW TABLES list them"
	}
	return nil, syntax.NotFoundf(at, "there is no stream or table %s%s", syntax.FormatName(name), hint)
}

// errorAt gives an error of another package a position, and keeps nil.
func errorAt(at syntax.Node, err error) error {
	if err == nil {
		return nil
	}
	return syntax.Errorf(at, "%v", err)
}
