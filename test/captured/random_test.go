package captured

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

var (
	firstSeed = flag.Int("seed", 1, "the first seed of TestTablesEqualPostgreSQL")
	seeds     = flag.Int("seeds", 4, "the number of its seeds")
)

const (
	stepsInRound = 20
	// The seeds 2, 11, 20 and so on have three nodes, and the seeds 7, 14, 21 and so on have manyTrips.
	clusterEvery, bulkEvery = 9, 7
)

// TestTablesEqualPostgreSQL changes a database at random, and rebuilds tables and kills nodes meanwhile. The seeds take
// turns with the incidents, and some have a second one. Each FLUSH must succeed, and captured tables, computed tables and a
// sink's copy must then equal PostgreSQL's answers. A seed decides the steps, but not their timing.
func TestTablesEqualPostgreSQL(t *testing.T) {
	t.Parallel()
	const needsOwnServer = 0
	incidents := []func(*shop){needsOwnServer: (*shop).restorePostgreSQL, (*shop).restorePolylog, (*shop).compact, (*shop).failOver}
	shared := pgtest.Start(t, harness.Reserve(t))
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random, chosen, server := rand.New(rand.NewPCG(uint64(seed), 0)), []int{seed % len(incidents)}, shared
			if second := random.IntN(3 * len(incidents)); second < len(incidents) && second != chosen[0] {
				chosen = append(chosen, second)
			}
			if slices.Contains(chosen, needsOwnServer) {
				server = pgtest.Start(t, harness.Reserve(t))
			}
			s := &shop{site: newSite(newJudge(t, server, ridesAndRiders)), Rand: random, nodes: 1}
			s.open(seed)
			s.work(s.IntN(stepsInRound))
			s.kill(3)
			s.compare(&s.tables[picked])
			for _, i := range chosen {
				incidents[i](s)
				s.compareAll()
			}
			s.work(stepsInRound)
			s.compareAll()
			s.rebuildUnchanged(s.anyTable())
		})
	}
}

// shop is the application of one seed.
type shop struct {
	*site
	*rand.Rand
	nodes  int
	tables []table
}

func (s *shop) open(seed int) {
	if seed%clusterEvery == 2 {
		s.nodes = 3
	}
	s.grow(s.nodes)
	if seed%bulkEvery == 0 {
		s.change(manyTrips)
	}
	s.writeSome(2 * tripIDs)
	s.request("PUT "+connectorsPath+"shop/config", s.sourceConfig(), nil)
	s.tables = s.chooseTables()
	for _, t := range s.tables[:capturedTables] {
		s.run(s.logged(fmt.Sprintf("CREATE TABLE %s %s FROM CONNECTOR shop TABLE 'public.%[1]s'",
			t.name, s.oneOf("", "WITH (PARTITIONS=1)", "WITH (PARTITIONS=3)"))))
	}
	for _, t := range s.tables[capturedTables:] {
		s.run(s.logged(t.declaration()))
	}
	s.request("PUT "+connectorsPath+"copier/config",
		s.createCopy("picked", "(id bigint PRIMARY KEY, amount bigint, label text, note text)"), nil)
}

func (s *shop) logged(step string) string {
	s.Helper()
	s.Log(step)
	return step
}

func (s *shop) anyTable() *table { return &s.tables[s.IntN(len(s.tables))] }

// compareAll begins with another table each time, so that each one's FLUSH has to reach the source.
func (s *shop) compareAll() {
	s.Helper()
	for _, i := range s.Perm(len(s.tables)) {
		s.compare(&s.tables[i])
	}
}

func (s *shop) compare(t *table) {
	s.Helper()
	s.run(s.logged("FLUSH " + t.name))
	query := "SELECT " + t.columns + " FROM " + t.name
	if t.grouped() {
		query += " WHERE n > 0"
	}
	got := s.rows(query)
	s.equal(t.name, got, s.answer(s.shop, "WITH picked AS ("+s.tables[picked].query.theirs+") "+t.query.theirs))
	if t == &s.tables[picked] {
		s.equal("the copy", s.answer(s.copies, query), got)
	}
}

// rebuildUnchanged checks that the REFRESH of a flushed table writes only the tombstones of emptied groups.
func (s *shop) rebuildUnchanged(t *table) {
	emptied := func() int {
		if !t.grouped() {
			return 0
		}
		return len(s.rows("SELECT n FROM " + t.name + " WHERE n = 0"))
	}
	records, groups := s.written(t.name), emptied()
	s.run(s.logged("REFRESH " + t.name))
	if s.IntN(5) == 0 {
		s.kill(0)
	}
	s.compare(t)
	if n, deleted := s.written(t.name)-records, groups-emptied(); n != deleted {
		s.Fatalf("the REFRESH of the unchanged table %s has written %d records, and deleted %d emptied groups", t.name, n, deleted)
	}
}

// work takes steps, each at any node. Most do not wait for their effects.
func (s *shop) work(steps int) {
	for range steps {
		s.asked = s.servers[s.IntN(s.nodes)]
		s.step()
	}
}

func (s *shop) step() {
	switch n := s.IntN(100); {
	case n < 2:
		s.kill(3)
	case n < 4:
		id := s.run("DESCRIBE " + s.anyTable().name).SourceDescription.WriteQueries[0].ID
		s.run(s.logged("PAUSE " + id))
		s.writeSome(2)
		s.run(s.logged("RESUME " + id))
	case n < 6:
		s.tell("shop", s.logged("pause"))
		s.writeSome(1)
		s.change(s.logged(s.migration()))
		s.writeSome(1)
		s.tell("shop", s.logged("resume"))
	case n < 9:
		s.change(s.logged(s.migration()))
	case n < 11: // no later change tells the source of this migration
		s.compare(s.anyTable())
		s.change(s.logged(s.migration()))
		s.compare(&s.tables[trips])
	case n < 12:
		s.change(s.logged("TRUNCATE " + s.oneOf("trips", "riders", "trips, riders") + "; " + s.write()))
	case n < 19:
		s.run(s.logged(s.rebuild()))
	case n < 24: // before a snapshot repairs a wrong row
		s.compare(s.anyTable())
	case n < 50:
		s.change(s.logged(strings.Join([]string{s.write(), s.write(), s.write(), s.write()}, "; ")))
	default:
		s.writeSome(1)
	}
}

func (s *shop) writeSome(transactions int) {
	for range transactions {
		s.change(s.logged(s.write()))
	}
}

// rebuild returns a statement that computes a table again. Other types in trips or picked rebuild the tables that read it.
func (s *shop) rebuild() string {
	switch s.IntN(5) {
	case 0:
		s.tables[picked].query = s.pickingQuery()
		return s.tables[picked].declaration()
	case 1:
		s.tables[summed].query = s.summingQuery()
		return s.tables[summed].declaration()
	case 2:
		return fmt.Sprintf("CREATE OR REPLACE TABLE trips (id INT, rider %s, zone STRING, fare DECIMAL(%d, 2), began TIMESTAMP, note STRING) "+
			"FROM CONNECTOR shop TABLE 'public.trips'", s.oneOf("INT", "BIGINT"), 10+s.IntN(3))
	}
	return "REFRESH " + s.anyTable().name
}
