package sqlnaive_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/testkit/sqlnaive"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed")
	step      = flag.Uint64("step", 1, "the distance between seeds; the number of shapes keeps to one shape")
	seeds     = flag.Uint64("seeds", 350, "the number of random queries; with 1, the records are printed too")
)

// TestEngineMatchesInterpreter runs random queries with random batch sizes, commit points, inbox
// sizes, crashes and eviction.
func TestEngineMatchesInterpreter(t *testing.T) { runSeeds(t, sqlnaive.Generate) }

func TestRelationalFormsMatchInterpreter(t *testing.T) { runSeeds(t, sqlnaive.GenerateRelational) }

func runSeeds(t *testing.T, generate func(seed uint64) *sqlnaive.Case) {
	for i := range *seeds {
		seed := *firstSeed + *step*i
		c, random := generate(seed), rand.New(rand.NewPCG(seed, 1))
		tuning := randomTuning(random, c)
		if err := run(c, tuning, random); err != nil {
			t.Errorf("-seed %d (%s), %+v\n%s\n%v", seed, c.Shape, tuning, c.Query, err)
		}
		for _, in := range c.Inputs {
			if *seeds == 1 {
				t.Logf("%s/%d: %s | %s | %d", in.Topic, in.Partition, in.Key, in.Value, in.Timestamp)
			}
		}
	}
}

// Few of the cases above have a group in which a large, infinite or surplus value comes and goes.
func TestMoreGroups(t *testing.T) {
	for seed := uint64(1000); seed < 3500; seed++ {
		if c, random := sqlnaive.Generate(seed), rand.New(rand.NewPCG(seed, 1)); c.Shape == "group by" {
			if err := run(c, randomTuning(random, c), random); err != nil {
				t.Errorf("-seed %d: %v", seed, err)
			}
		}
	}
}

// In these cases, a stage emits rows at times that it knows only from the ends of corrections.
func TestCorrectionsDoNotStallAMerge(t *testing.T) {
	for _, seed := range []uint64{6033, 9421, 11087} {
		c, random := sqlnaive.Generate(seed), rand.New(rand.NewPCG(seed, 1))
		if err := run(c, randomTuning(random, c), random); err != nil {
			t.Errorf("-seed %d: %v", seed, err)
		}
	}
}

func randomTuning(random *rand.Rand, c *sqlnaive.Case) local.Tuning {
	oneOf := func(values ...int) int { return values[random.IntN(len(values))] }
	tuning := local.Tuning{
		BatchRows: oneOf(0, 1, 2, 7), Tasks: oneOf(1, 2, 3), InboxBytes: oneOf(0, 1, 300), StepsPerCommit: oneOf(1, 3, 20),
		CrashOneIn: oneOf(0, 3, 10), Shuffle: oneOf(0, 1) == 1, Seed: random.Uint64(),
	}
	if !c.History && !c.Push { // a client's query cannot evict
		tuning.MemoryBytes = int64(oneOf(0, 1))
	}
	return tuning
}

func run(c *sqlnaive.Case, tuning local.Tuning, random *rand.Rand) (err error) {
	s := local.NewSandbox(sqlnaive.EndTime, tuning)
	defer func() {
		if err != nil && len(s.Problems) > 0 {
			err = fmt.Errorf("%w\nthe last entry of the processing log: %s", err, s.Problems[len(s.Problems)-1].Error())
		}
	}()
	s.Properties["auto.offset.reset"] = "earliest"
	if random.IntN(2) == 0 {
		s.Properties["cache.max.bytes.buffering"] = "0"
	}
	script := strings.Join(c.Setup, "\n")
	if !c.History && !c.Push {
		script += c.Query
	}
	if _, err := s.Execute(script); err != nil {
		return err
	}
	if err := feed(s, c, random); err != nil {
		return err
	}
	if c.History || c.Push {
		return checkRows(s, c)
	}
	var records []record.Record
	for p := range c.SinkPartitions {
		more, err := s.Records(sqlnaive.Sink, p, 0)
		if err != nil {
			return err
		}
		records = append(records, more...)
	}
	return c.Check(records)
}

// feed produces the records, flushes at random points, and waits until all sources are idle.
func feed(s *local.Sandbox, c *sqlnaive.Case, random *rand.Rand) error {
	flushOneIn := 1 << random.IntN(9)
	for _, in := range c.Inputs {
		err := s.Produce(in.Topic, in.Partition, in.Record)
		if err == nil && !c.Backfill && random.IntN(flushOneIn) == 0 {
			err = s.Flush()
		}
		if err != nil {
			return err
		}
	}
	for range 20 { // after a crash, a source waits again before it is idle
		if err := s.Flush(); err != nil {
			return err
		}
		s.Now += 60_000
	}
	return nil
}

func checkRows(s *local.Sandbox, c *sqlnaive.Case) error {
	results, err := s.Execute(c.Query)
	if err != nil {
		return err
	}
	var rows [][]byte
	for _, row := range results[0].Rows {
		var cells []string
		for i, v := range row.Values {
			cells = append(cells, string(format.AppendJSON(nil, results[0].Columns[i].Type, v)))
		}
		rows = append(rows, fmt.Appendf(nil, "[%s]", strings.Join(cells, ",")))
	}
	return c.CheckRows(rows)
}
