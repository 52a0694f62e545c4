package captured

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

const notesColumns = "(id int PRIMARY KEY, n int, body text)"

// TestSinks gives each case a node that captures notesTable. Either a copy equals its table, or FLUSH says why not.
func TestSinks(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	const amounts = "CREATE TABLE amounts (id int PRIMARY KEY, v numeric(10, 2), r real); INSERT INTO amounts VALUES (1, 1.2, 0.1)"
	for name, test := range map[string]func(*site){
		"rounded Avro": func(s *site) { roundedValue(s, "AVRO", "amounts") },
		"rounded JSON": func(s *site) { roundedValue(s, "JSON", "computed") },
		"rollback":     acceptedRollback, "failover": copyAtAStandby, "lost offsets": lostOffsets, "key names": keyNames,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(newJudge(t, server, notesTable+";"+amounts))
			s.request("PUT "+connectorsPath+"shop/config", s.sourceConfig(), nil)
			s.run(captureNotes)
			test(s)
		})
	}
}

func (s *site) putCopier(config rest.Config) {
	s.Helper()
	s.request("PUT "+connectorsPath+"copier/config", config, nil)
}

func (s *site) flushFails(table string, parts ...string) {
	s.Helper()
	_, err := s.try("FLUSH " + table)
	s.contains("the flush", fmt.Sprint(err), parts...)
}

// repairNotes expects the reports of a stale copy, and follows their advice.
func (s *site) repairNotes(cause string) {
	s.Helper()
	s.flushFails("notes", cause, "offsets --reset")
	report, _, _ := s.asked.CLI("", "health")
	s.contains("health", report, "COPY_STALE")
	s.copyAgain("notes")
	s.run("FLUSH notes")
	s.equal("the copy", s.answer(s.copies, "TABLE notes"), s.answer(s.shop, "TABLE notes"))
}

func roundedValue(s *site, format, table string) {
	s.run("CREATE TABLE amounts FROM CONNECTOR shop TABLE 'public.amounts' WITH (VALUE_FORMAT='" + format +
		"'); CREATE TABLE computed AS SELECT * FROM amounts")
	config := s.createCopy(table, "(id int PRIMARY KEY, v numeric(10, 1), r real)")
	if format == "AVRO" {
		config["value.converter"] = "AvroConverter"
		delete(config, "value.converter.schemas.enable")
	}
	s.putCopier(config)
	s.run("FLUSH " + table)
	s.change("UPDATE amounts SET v = 1.25")
	s.flushFails(table, "would round the value")
	s.equal("the copy", s.answer(s.copies, "TABLE "+table), []string{"1|1.2|0.1"})

	config["rounding.enabled"] = "true"
	s.putCopier(config)
	s.run("FLUSH " + table)
	s.equal("the rounded copy", s.answer(s.copies, "TABLE "+table), []string{"1|1.3|0.1"})
}

func acceptedRollback(s *site) {
	config := s.createCopy("notes", notesColumns)
	s.putCopier(config)
	s.run("CREATE TABLE others AS SELECT * FROM notes; FLUSH notes")
	rollBack := s.asked.Snapshot()
	s.change("UPDATE notes SET n = 7; INSERT INTO notes VALUES (3)")
	s.run("FLUSH notes")
	s.tell("shop", "pause")
	s.change("UPDATE notes SET n = id; DELETE FROM notes WHERE id = 3")
	rollBack()
	s.resumeSource("others")
	s.flushFails("notes", "has lost", "offsets --reset")
	s.tell("copier", "resume?acceptRollback=true")
	s.flushFails("notes", "was accepted")

	s.command("connector delete copier") // which loses the partitions' states
	s.putCopier(config)
	s.repairNotes("was accepted")
}

// The standby has all records, so the sink finds no rollback.
func copyAtAStandby(s *site) {
	s.putCopier(s.createCopy("notes", notesColumns))
	s.run("FLUSH notes")
	standby := s.startStandby("notes", 1)
	s.destroy()
	s.change("DELETE FROM notes WHERE id = 2")
	standby.command("mirror failover main")
	standby.command("mirror start-jobs main")
	standby.repairNotes("was created again")
}

func lostOffsets(s *site) {
	s.putCopier(s.createCopy("notes", notesColumns))
	s.run("FLUSH notes")
	s.tell("copier", "pause")
	s.check(s.copies.Run(s.Context(), "DROP TABLE polylog_offsets; TRUNCATE notes")) // as before the sink's first start
	s.tell("copier", "resume")
	s.repairNotes("had lost the offsets")
}

// The table plain does not come from a captured one, so its values may be rounded.
func keyNames(s *site) {
	s.run("CREATE STREAM events (code INT, v DOUBLE) WITH (KAFKA_TOPIC='events', FORMAT='JSON', PARTITIONS=1);" +
		"CREATE TABLE plain AS SELECT code, SUM(v) AS v FROM events GROUP BY code; INSERT INTO events VALUES (5, 1.25)")
	config := s.createCopy("notes", notesColumns)
	s.check(s.copies.Run(s.Context(), "CREATE TABLE plain (code int PRIMARY KEY, v numeric(10, 1))"))
	config["topics"] = "NOTES,PLAIN"
	delete(config, "primary.key.fields")
	s.putCopier(config)
	s.run("FLUSH notes")
	s.change("DELETE FROM notes WHERE id = 1")
	s.run("FLUSH notes; FLUSH plain")
	s.equal("the copy of notes", s.answer(s.copies, "TABLE notes"), []string{"2|2|null"})
	s.equal("the copy of plain", s.answer(s.copies, "TABLE plain"), []string{"5|1.3"})
}
