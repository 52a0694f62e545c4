package captured

import "fmt"

const (
	tripIDs        = 40
	riderIDs       = 8
	ridesAndRiders = `
CREATE TABLE riders (id int PRIMARY KEY, name text);
CREATE TABLE passes (zone text, rider bigint, rebate int, PRIMARY KEY (rider, zone));
CREATE TABLE trips (id int PRIMARY KEY, rider int, zone text, fare numeric(10, 2) NOT NULL, began timestamptz, note text)`
)

// manyTrips adds enough rows that a snapshot, a sweep and a rebuild each take several steps.
const manyTrips = `INSERT INTO trips (id, rider, zone, fare, note)
SELECT n, n % 9, 'north', n % 100, repeat('x', n % 500) FROM generate_series(1000, 2500) n ON CONFLICT DO NOTHING`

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
		return fmt.Sprintf("INSERT INTO riders VALUES (%d, %s) ON CONFLICT (id) DO UPDATE SET name = excluded.name",
			rider, s.oneOf("'ann'", "'bo'", "'é'", "NULL"))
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
