package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// TestUpgradeMakesStoredChainsExact: until the upgrade is final, health warns of a chain of queries that the
// previous release has stored. Afterwards the chain loses no row to a pause.
func TestUpgradeMakesStoredChainsExact(t *testing.T) {
	if releasedLevel(t) < 2 {
		t.Skip("that release has no SQL")
	}
	servers := threeReleased(t)
	s := servers[1]
	execute(t, s, `CREATE STREAM orders (id INT KEY, shop INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=3, RETENTION_MS=-1);
		CREATE STREAM r WITH (RETENTION_MS=-1) AS SELECT * FROM orders PARTITION BY shop;
		CREATE TABLE counts WITH (RETENTION_MS=-1) AS
		  SELECT shop, COUNT(*) AS n FROM r WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY shop;`)
	for id := uint64(1); id <= 3; id++ {
		safe(t, servers[id%3+1], id)
		restartWith(servers[id], "")
	}
	healthSays := func(text string) {
		t.Helper()
		eventually(t, "health says "+text, func() bool {
			out, errs, _ := s.CLI("", "health")
			return strings.Contains(strings.Join(strings.Fields(out+errs), " "), text)
		})
	}
	healthSays("can drop or miss rows of R")
	finishUpgrade(t, s)
	for _, s := range servers {
		until(t, s, "upgraded", func(s *status) bool { return s.Level == newLevel })
	}

	var script strings.Builder
	for id := range 60 {
		fmt.Fprintf(&script, "INSERT INTO orders (ROWTIME, id, shop) VALUES (%d, %d, 1);", id*1000, id)
	}
	execute(t, s, "PAUSE CSAS_R_1;"+script.String())
	healthSays("the paused query CSAS_R_1")
	execute(t, s, "RESUME CSAS_R_1;")
	flushQueries(t, s)
	if rows, err := s.SQL().Rows("SELECT n FROM counts;"); err != nil || len(rows) != 60 {
		t.Errorf("the table has %d windows, want 60: %v", len(rows), err)
	}
}
