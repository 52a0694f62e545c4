package captured

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// lostSteps is the number of steps that a restore undoes, on one side.
const lostSteps = 8

// kill sends a node SIGKILL, and starts it again after some transactions. A cluster may have to flush without it.
func (s *shop) kill(transactions int) {
	i := s.IntN(s.nodes)
	s.Log("kill node", i+1)
	s.servers[i].Kill()
	s.asked = s.servers[(i+1)%s.nodes]
	s.writeSome(transactions)
	if s.nodes > 1 && s.IntN(2) == 0 {
		s.compare(s.anyTable())
	}
	s.servers[i].Restart()
}

// compact lets all tables' topics be compacted until trips has lost a certain record, and then rebuilds a table. By default
// that would take a week.
func (s *shop) compact() {
	const lag = "max.compaction.lag.ms"
	configure := func(change apitypes.ConfigChange) {
		for _, t := range s.tables {
			s.request("PATCH /v1/topics/"+strings.ToUpper(t.name), change, nil)
		}
	}
	s.Log("compact")
	configure(apitypes.ConfigChange{Set: map[string]string{lag: "1"}})
	s.change("INSERT INTO trips (id, fare, note) VALUES (-1, 0, 'obsolete')")
	s.run("CREATE STREAM history (note STRING) WITH (KAFKA_TOPIC='TRIPS', VALUE_FORMAT='JSON'); FLUSH trips")
	const obsolete = "SELECT note FROM history WHERE note = 'obsolete'"
	s.equal("the record to compact", s.rows(obsolete), []string{"obsolete"})
	s.writeSome(stepsInRound)
	s.await(func() error {
		s.change("UPDATE trips SET note = random() WHERE id = -1") // only an append closes a segment
		if left := s.rows(obsolete); left != nil {
			return fmt.Errorf("trips still has the record %s", left)
		}
		return nil
	})
	s.run(s.logged("DROP STREAM history; REFRESH " + s.anyTable().name))
	configure(apitypes.ConfigChange{Reset: []string{lag}})
}

// restorePolylog loses all nodes, and goes back to a backup that was taken amid changes.
func (s *shop) restorePolylog() {
	s.run(s.logged(s.rebuild()))
	s.writeSome(3)
	var cut struct{ Timeline, Time string }
	s.check(json.Unmarshal([]byte(s.command(s.logged("backup now --format json"))), &cut))
	backedUp := slices.Clone(s.tables)
	s.work(lostSteps)

	s.Log("restore Polylog")
	s.destroy()
	s.writeSome(3)
	s.tables = backedUp
	s.asked = s.startServer("--restore-from", s.bucket, "--restore-mode", "take-over",
		"--restore-timeline", cut.Timeline, "--restore-at", cut.Time)
	s.grow(s.nodes)
	s.request("POST /v1/backup/resume", nil, nil)
	s.resumeSource("trips")
	if s.reportsRollback("copier", "picked") {
		s.copyAgain("picked")
	}
}

// copyAgain empties the sink's table, and lets the sink start over.
func (s *site) copyAgain(table string) {
	s.tell("copier", "stop")
	s.request("DELETE "+connectorsPath+"copier/offsets", nil, nil)
	s.check(s.copies.Run(s.Context(), "TRUNCATE "+table))
	s.tell("copier", "resume")
}

// restorePostgreSQL takes both databases back in time, on a new timeline or on the same.
func (s *shop) restorePostgreSQL() {
	s.writeSome(3)
	s.Log("copy PostgreSQL")
	s.server.CopyToStandby()
	s.reconnect()
	s.work(lostSteps)
	if s.IntN(4) > 0 {
		s.compare(&s.tables[picked])
	}
	if s.IntN(2) == 0 {
		s.Log("promote PostgreSQL's copy")
		s.server.FailOver()
	} else {
		s.Log("roll PostgreSQL back")
		s.server.RollBack()
	}
	s.reconnect()
	s.writeSome(s.IntN(stepsInRound))
	s.resumeSource("trips")
}

// startStandby returns a standby that has the records of one table, and the jobs of the given number of tables.
func (s *site) startStandby(table string, tables int) *site {
	standby := newSite(s.judge)
	standby.command("mirror create main --from " + s.asked.HTTP())
	s.await(func() error {
		var status struct{ Jobs []apitypes.MirrorJob }
		standby.request("GET /v1/mirrors/main", nil, &status)
		if connectors := 2; len(status.Jobs) < tables+connectors {
			return fmt.Errorf("the standby has only the jobs %+v", status.Jobs)
		}
		if err := standby.tryRequest("GET /v1/topics/"+strings.ToUpper(table), nil, nil); err != nil {
			return err
		}
		if got, want := standby.written(table), s.written(table); got != want {
			return fmt.Errorf("the standby has %d of the %d records of %s", got, want, table)
		}
		return nil
	})
	return standby
}

// failOver loses all nodes, and continues at a standby that lacks the last changes.
func (s *shop) failOver() {
	s.Log("fail over to a standby")
	standby := s.startStandby("trips", len(s.tables))
	s.writeSome(lostSteps)
	s.destroy()
	s.writeSome(lostSteps)
	s.site = standby
	s.command("mirror failover main")
	s.command("mirror start-jobs main")
	s.grow(s.nodes)
	s.copyAgain("picked") // start-jobs clears a table's topic without tombstones
}
