package captured

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

var (
	firstSeed = flag.Int("seed", 1, "the first seed of TestTablesEqualPostgreSQL")
	seeds     = flag.Int("seeds", 3, "the number of its seeds")
)

const (
	rounds         = 4
	stepsInRound   = 40
	tripIDs        = 40
	riderIDs       = 8
	ridesAndRiders = `
CREATE TABLE riders (id int PRIMARY KEY, name text);
CREATE TABLE passes (zone text, rider bigint, rebate int, PRIMARY KEY (rider, zone));
CREATE TABLE trips (id int PRIMARY KEY, rider int, zone text, fare numeric(10, 2) NOT NULL, began timestamptz, note text)`
)

// costlyTable takes the fare above which it has a trip.
const costlyTable = "CREATE OR REPLACE TABLE costly AS SELECT id, note FROM trips WHERE fare > "

// comparisons has a query of each SQL table, and PostgreSQL's version of it. A group without a key has no row in ksqlDB, and
// one that is emptied stays. THRESHOLD stands for the fare of costlyTable.
var comparisons = []struct{ table, ours, theirs string }{
	{"riders", "SELECT id, name FROM riders", "SELECT id, name FROM riders"},
	{
		"trips", "SELECT id, rider, zone, fare, began, note FROM trips",
		`SELECT id, rider, zone, fare::numeric(10, 2), to_char(began, 'YYYY-MM-DD"T"HH24:MI:SS.MS'), note FROM trips`,
	},
	{
		"revenue", "SELECT zone, n, total, lowest, newest FROM revenue WHERE n > 0",
		`SELECT zone, count(*), sum(fare::numeric(10, 2)), min(fare::numeric(10, 2)), to_char(max(began), 'YYYY-MM-DD"T"HH24:MI:SS.MS')
		FROM trips WHERE zone IS NOT NULL GROUP BY zone`,
	},
	{"named", "SELECT id, name, fare FROM named", "SELECT t.id, r.name, t.fare::numeric(10, 2) FROM trips t JOIN riders r ON t.rider = r.id"},
	{"ridden", "SELECT rider, name, trip FROM ridden", "SELECT r.id AS rider, r.name, t.id FROM riders r LEFT JOIN trips t ON r.id = t.rider"},
	{
		"discounted", "SELECT id, rebate, name FROM discounted",
		"SELECT t.id, p.rebate, r.name FROM trips t JOIN passes p ON t.rider = p.rider AND t.zone = p.zone LEFT JOIN riders r ON p.rebate = r.id",
	},
	{"costly", "SELECT id, note FROM costly", "SELECT id, note FROM trips WHERE fare > THRESHOLD"},
	{
		"lengths", "SELECT letters, n FROM lengths WHERE n > 0",
		"SELECT length(note), count(*) FROM trips WHERE fare > THRESHOLD AND note IS NOT NULL GROUP BY 1",
	},
}

// TestTablesEqualPostgreSQL changes a database at random, without waiting for its tables. After each round a FLUSH must succeed,
// and captured tables, computed tables and a sink's copy must equal PostgreSQL's answers.
func TestTablesEqualPostgreSQL(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			s := &shop{newWorld(t, server, ridesAndRiders), rand.New(rand.NewPCG(uint64(seed), 0)), "50"}
			s.open()
			for range rounds {
				for range stepsInRound {
					s.step()
				}
				s.compare()
			}
		})
	}
}

// shop is the application of one seed.
type shop struct {
	*world
	*rand.Rand
	threshold string
}

func (s *shop) open() {
	for range stepsInRound {
		s.change(s.write())
	}
	s.startSource()
	s.run(`
CREATE TABLE riders FROM CONNECTOR shop TABLE 'public.riders';
CREATE TABLE trips FROM CONNECTOR shop TABLE 'public.trips';
CREATE TABLE passes FROM CONNECTOR shop TABLE 'public.passes';
CREATE TABLE revenue AS SELECT zone, COUNT(*) AS n, SUM(fare) AS total, MIN(fare) AS lowest, MAX(began) AS newest FROM trips GROUP BY zone;
CREATE TABLE named AS SELECT t.id AS id, r.name AS name, t.fare AS fare FROM trips t JOIN riders r ON t.rider = r.id;
CREATE TABLE ridden AS SELECT ROWKEY, r.id AS rider, r.name AS name, t.id AS trip FROM riders r LEFT JOIN trips t ON r.id = t.rider;
CREATE TABLE discounted AS SELECT t.id AS id, p.rebate AS rebate, r.name AS name
  FROM trips t JOIN passes p ON t.rider = p.rider AND t.zone = p.zone LEFT JOIN riders r ON p.rebate = r.id;
` + costlyTable + s.threshold + `;
CREATE TABLE lengths AS SELECT LEN(note) AS letters, COUNT(*) AS n FROM costly GROUP BY LEN(note)`)
	s.startSink("costly", "(id bigint PRIMARY KEY, note text)")
}

// compare begins with another table each time, so that each one's FLUSH has to reach the source.
func (s *shop) compare() {
	s.Helper()
	for _, i := range s.Perm(len(comparisons)) {
		c := comparisons[i]
		s.run("FLUSH " + c.table)
		want := s.answer(s.shop, strings.ReplaceAll(c.theirs, "THRESHOLD", s.threshold))
		if c.table == "costly" {
			s.equal("the copy", s.answer(s.copies, c.ours), want)
		}
		s.equal(c.table, s.rows(c.ours), want)
	}
}

func (s *shop) step() {
	log := func(what string) string {
		s.Log(what)
		return what
	}
	switch n := s.IntN(100); {
	case n < 2:
		log("restart the broker")
		s.restart()
	case n < 4:
		id := s.queryOf(s.oneOf("trips", "riders")).ID
		s.run(log("PAUSE " + id))
		s.change(log(s.write()))
		s.run(log("RESUME " + id))
	case n < 6:
		log("pause the source")
		s.setState("shop", rest.Paused)
		s.change(log(s.write()))
		s.change(log(s.migration()))
		s.change(log(s.write()))
		s.setState("shop", rest.Running)
	case n < 12:
		s.change(log(s.migration()))
	case n < 14:
		s.change(log("TRUNCATE " + s.oneOf("trips", "riders", "trips, riders") + "; " + s.write()))
	case n < 20:
		s.run(log(s.rebuild()))
	case n < 36:
		s.change(log(strings.Join([]string{s.write(), s.write(), s.write(), s.write()}, "; ")))
	default:
		s.change(log(s.write()))
	}
}

// rebuild returns a statement that computes a table again. Other types in trips rebuild the tables that read it.
func (s *shop) rebuild() string {
	switch s.IntN(3) {
	case 0:
		return "REFRESH " + comparisons[s.IntN(len(comparisons))].table
	case 1:
		s.threshold = fmt.Sprint(s.IntN(100))
		return costlyTable + s.threshold
	}
	return fmt.Sprintf("CREATE OR REPLACE TABLE trips (id INT, rider %s, zone STRING, fare DECIMAL(%d, 2), began TIMESTAMP, note STRING) "+
		"FROM CONNECTOR shop TABLE 'public.trips'", s.oneOf("INT", "BIGINT"), 10+s.IntN(3))
}

func (s *shop) oneOf(choices ...string) string { return choices[s.IntN(len(choices))] }

func (s *shop) write() string {
	trip, other, rider := s.IntN(tripIDs), s.IntN(tripIDs), s.IntN(riderIDs)
	zone, fare := s.oneOf("'north'", "'south'", "'east'", "''", "NULL"), fmt.Sprintf("%d.%02d", s.IntN(100), s.IntN(100))
	note := s.oneOf("NULL", "''", "'short'", large(s.Int()), large(s.Int()), large(s.Int()))
	switch n := s.IntN(25); {
	case n < 7:
		began := s.oneOf("NULL", fmt.Sprintf("timestamptz 'epoch' + interval '%d microseconds'", s.Int64N(2e15)-1e14))
		return fmt.Sprintf("INSERT INTO trips (id, rider, zone, fare, began, note) VALUES (%d, nullif(%d, 0), %s, %s, %s, %s) ON CONFLICT DO NOTHING",
			trip, rider, zone, fare, began, note)
	case n < 10:
		return fmt.Sprintf("UPDATE trips SET fare = %s, zone = %s WHERE id %% 7 = %d", fare, zone, trip%7)
	case n < 11:
		return fmt.Sprintf("UPDATE trips SET note = %s, rider = %d WHERE id = %d", note, rider, trip)
	case n < 15:
		return fmt.Sprintf("UPDATE trips SET id = %d WHERE id = (SELECT min(id) FROM trips WHERE id >= %d) AND NOT EXISTS (SELECT FROM trips WHERE id = %[1]d)", other, trip)
	case n < 16:
		return fmt.Sprint("DELETE FROM trips WHERE id = ", trip)
	case n < 19:
		return fmt.Sprintf("INSERT INTO riders VALUES (%d, %s) ON CONFLICT (id) DO UPDATE SET name = excluded.name", rider, s.oneOf("'ann'", "'bo'", "'é'", "NULL"))
	case n < 23:
		return fmt.Sprintf("INSERT INTO passes VALUES (coalesce(%s, 'west'), %d, %d) ON CONFLICT (rider, zone) DO UPDATE SET rebate = excluded.rebate",
			zone, rider, s.IntN(riderIDs))
	case n < 24:
		return fmt.Sprint("DELETE FROM passes WHERE rebate = ", rider)
	}
	return fmt.Sprint("DELETE FROM riders WHERE id = ", rider)
}

// migration returns a change of the schema after which the values still fit the declared columns.
func (s *shop) migration() string {
	return s.oneOf(
		"ALTER TABLE trips ADD COLUMN IF NOT EXISTS tip int DEFAULT 1",
		"ALTER TABLE trips DROP COLUMN IF EXISTS tip",
		"ALTER TABLE trips ALTER fare TYPE "+s.oneOf("float8", "numeric", "numeric(14, 4)"),
		"ALTER TABLE trips ALTER fare TYPE numeric(10, 2) USING fare::numeric(10, 2) + 1",
		"ALTER TABLE trips ALTER note TYPE text USING reverse(note)",
		"ALTER TABLE trips ALTER id TYPE "+s.oneOf("bigint", "int"),
		"ALTER TABLE trips DROP COLUMN zone, ADD COLUMN zone text DEFAULT 'west'",
		"ALTER TABLE trips RENAME zone TO swapped; ALTER TABLE trips ADD zone text DEFAULT 'south'; ALTER TABLE trips DROP swapped",
		"ALTER TABLE trips REPLICA IDENTITY "+s.oneOf("FULL", "DEFAULT"),
		"ALTER TABLE riders SET UNLOGGED; DELETE FROM riders WHERE id % 2 = 0; ALTER TABLE riders SET LOGGED",
		"CREATE TABLE fresh (LIKE riders INCLUDING ALL); INSERT INTO fresh SELECT * FROM riders WHERE id > 1; DROP TABLE riders; ALTER TABLE fresh RENAME TO riders",
		"VACUUM FULL trips",
	)
}
