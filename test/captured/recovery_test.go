package captured

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

// TestRefreshAfterARecovery takes one of two shards back to the backup. The table has a partition in each, so one run loses
// records that its query has written, and the other the query's memory of them. Either way a snapshot alone finds no difference.
func TestRefreshAfterARecovery(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	for shard := 1; shard <= 2; shard++ {
		t.Run(fmt.Sprint("shard ", shard), func(t *testing.T) {
			t.Parallel()
			flags := []string{"--data-shards", "2", "--cluster-balance", "off", "--backup-interval", "1h"}
			s := newSite(newJudge(t, server, notesTable+"; INSERT INTO notes SELECT generate_series(3, 20)"), flags...)
			s.grow(3, flags...)
			s.grow(5, flags...)
			s.command(fmt.Sprintf("cluster move %d --from 1 --to 4", shard))
			s.command(fmt.Sprintf("cluster move %d --from 2 --to 5", 3-shard))
			s.request("PUT "+connectorsPath+"shop/config", s.sourceConfig(), nil)
			s.run(captureNotes + " WITH (PARTITIONS=2); FLUSH notes")
			s.command("backup now")
			s.change("UPDATE notes SET id = id + 100")
			s.run("FLUSH notes")

			s.command("cluster safe-to-stop 2")
			for _, lost := range s.servers[1:4] {
				lost.Kill()
			}
			s.change("DELETE FROM notes WHERE id > 110")
			for _, id := range []int{0, shard} {
				s.await(func() error {
					if out, errs, code := s.asked.CLI("", "cluster", "recover", "--shard", fmt.Sprint(id), "--lose-nodes", "2,3,4"); code != 0 {
						return fmt.Errorf("recovering shard %d: %s%s", id, out, errs)
					}
					return nil
				})
			}
			_, err := s.try("FLUSH notes")
			s.contains("the flush", fmt.Sprint(err), "was recovered: run REFRESH NOTES")
			s.run("REFRESH notes")
			s.resumeSource("notes")
			s.equal("the table", s.rows("SELECT * FROM notes"), s.answer(s.shop, "TABLE notes"))
		})
	}
}

// TestRestoredCopy takes only the sink's database back in time, so no later record makes the sink notice that.
func TestRestoredCopy(t *testing.T) {
	t.Parallel()
	s := newSite(newJudge(t, pgtest.Start(t, harness.Reserve(t)), "SELECT"))
	s.run("CREATE TABLE notes (id INT PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='NOTES', FORMAT='JSON', PARTITIONS=2)")
	s.request("PUT "+connectorsPath+"copier/config", s.createCopy("notes", "(id int PRIMARY KEY, n int)"), nil)
	s.run("INSERT INTO notes VALUES (1, 1); FLUSH notes")
	s.server.CopyToStandby()
	s.run("INSERT INTO notes VALUES (1, 2); FLUSH notes")
	s.server.RollBack()
	s.reconnect()
	s.run("FLUSH notes")
	s.equal("the copy", s.answer(s.copies, "TABLE notes"), []string{"1|2"})
}
