package captured

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

// TestCures provokes warnings and errors about capture, and does what they say.
func TestCures(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	for name, test := range map[string]func(*site){
		"children": inheritanceChildren, "generated": generatedColumns, "large row": largeRow, "sink": sinkFormats, "row filter": rowFilter,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newSite(newJudge(t, server, notesTable)))
		})
	}
}

func (s *site) serverVersionFrom(version int) bool {
	return s.answer(s.shop, fmt.Sprint("SELECT current_setting('server_version_num')::int >= ", version))[0] == "true"
}

// create creates or replaces a connector on the command line, and returns the output with its warnings.
func (s *site) create(name string, config rest.Config, settings ...string) string {
	s.Helper()
	config = maps.Clone(config)
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		config[name] = value
	}
	args := []string{"connector", "create", name}
	for name, value := range config {
		args = append(args, name+"="+value)
	}
	_ = s.tryRequest("DELETE "+connectorsPath+name, nil, nil) // it may not exist
	out, errs, _ := s.asked.CLI("", args...)                  // a sink may fail at once
	return out + errs
}

func (s *site) createSource(settings ...string) string {
	s.Helper()
	return s.create("shop", s.sourceConfig(), append(settings, "publication.autocreate.mode=filtered")...)
}

// sourceWarns flushes notes, and waits until the source's problems have the given text. Without one, it must have no problem.
func (s *site) sourceWarns(text string) {
	s.Helper()
	s.run("FLUSH notes")
	s.await(func() error {
		var status struct{ Problems []string }
		s.request("GET "+connectorsPath+"shop/status", nil, &status)
		if all := strings.Join(status.Problems, "\n"); !strings.Contains(all, text) || text == "" && all != "" {
			return fmt.Errorf("the problems are %q, not %q", all, text)
		}
		return nil
	})
}

func (s *site) lacks(what, text, part string) {
	s.Helper()
	if strings.Contains(text, part) {
		s.Errorf("%s: got %q, which has %q", what, text, part)
	}
}

// mirrors is world.mirrors for a site.
func (s *site) mirrors(query, table string) {
	s.Helper()
	s.run("FLUSH " + table)
	s.equal(query, s.rows(query), s.answer(s.shop, query))
}

func (s *site) warningsOf(statement string) string {
	s.Helper()
	return fmt.Sprint(s.run(statement).Warnings)
}

func inheritanceChildren(s *site) {
	s.change(`CREATE TABLE old () INHERITS (notes); INSERT INTO old VALUES (3, 3); CREATE TEMPORARY TABLE private () INHERITS (notes);
		CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY HASH (id); CREATE TABLE part PARTITION OF parted FOR VALUES WITH (MODULUS 1, REMAINDER 0)`)
	const viaRoot, children = "publish.via.partition.root=true", `inheritance children ("public.old")`
	s.contains("the creation", s.createSource(viaRoot, "table.include.list=public.notes"), children, "primary key", "include list")
	s.contains("the statement", s.warningsOf(captureNotes), children, "a captured SQL table of its own")
	s.contains("a query", s.warningsOf("CREATE TABLE counted AS SELECT n, COUNT(*) AS c FROM notes GROUP BY n"), "without the rows")
	s.sourceWarns(children)
	report, _, _ := s.asked.CLI("", "health")
	s.contains("health", report, "inheritance children")

	s.change("ALTER TABLE old ADD PRIMARY KEY (id)")
	s.lacks("a child with a topic", s.createSource(viaRoot), "inheritance")
	s.sourceWarns(children)
	s.run("CREATE TABLE old FROM CONNECTOR shop TABLE 'public.old'")
	s.mirrors("SELECT * FROM old", "old")
	s.sourceWarns("")

	s.change("CREATE TABLE older (PRIMARY KEY (id)) INHERITS (old)")
	s.sourceWarns(`"public.notes" is captured without the rows of its inheritance children ("public.older")`)
	s.sourceWarns("add them to table.exclude.list")
	s.createSource(viaRoot, "table.exclude.list=public.older")
	s.sourceWarns("")
}

func generatedColumns(s *site) {
	if s.serverVersionFrom(180000) {
		s.change("CREATE PUBLICATION dbz_publication") // without generated columns, as in older versions
	}
	const twice = `the generated column "twice" of "public.notes" is not captured`
	s.createSource()
	s.lacks("without the column", s.warningsOf(captureNotes), "generated")
	s.sourceWarns("")
	s.change("ALTER TABLE notes ADD twice int GENERATED ALWAYS AS (2 * n) STORED")
	s.sourceWarns(twice)
	s.contains("the creation", s.createSource(), twice, "add it to column.exclude.list")
	s.contains("the statement", s.warningsOf(replaceNotes), twice)
	s.contains("a query of all columns", s.warningsOf("CREATE TABLE every AS SELECT * FROM notes"), "without a generated column")
	s.lacks("a query of some", s.warningsOf("CREATE TABLE few AS SELECT id, n FROM notes"), "generated")
	s.run("DROP TABLE every DELETE TOPIC; DROP TABLE few DELETE TOPIC")
	const listed = "CREATE TABLE listed (id INT, %s INT) FROM CONNECTOR shop TABLE 'public.notes'"
	_, err := s.try(fmt.Sprintf(listed, "twice"))
	s.contains("a list with the column", fmt.Sprint(err), "generated column", "remove it from the statement")
	s.lacks("a list without it", s.warningsOf(fmt.Sprintf(listed, "n")), "generated")

	s.contains("an include list", s.createSource("column.include.list=public.notes.(id|n|body|twice)"), "remove it from column.include.list")
	for _, cure := range []string{"column.include.list=public.notes.(id|n|body)", "column.exclude.list=public.notes.twice"} {
		s.lacks(cure, s.createSource(cure), "column")
		s.sourceWarns("")
	}
	s.equal("the computed column", s.rows("SELECT id, 2 * n FROM notes"), s.answer(s.shop, "SELECT id, twice FROM notes"))
}

func TestGeneratedColumnsOn18(t *testing.T) {
	t.Parallel()
	s := newSite(newJudge(t, pgtest.StartNewest(t, harness.Reserve(t)), `
		CREATE TABLE notes (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED); INSERT INTO notes VALUES (1, 1);
		CREATE TABLE chosen (LIKE notes INCLUDING ALL); CREATE PUBLICATION own FOR TABLE notes, chosen (id, n)`))
	s.lacks("a new publication", s.createSource(), "generated column")
	warnings := s.createSource("publication.name=own")
	s.lacks("a column list", warnings, "chosen")
	s.change(s.find(warnings, `run (ALTER PUBLICATION .*?\))`)[0])
	s.lacks("the statement", s.warningsOf(captureNotes), "generated")
	s.mirrors("SELECT * FROM notes", "notes")
	s.change("ALTER TABLE notes ADD thrice int GENERATED ALWAYS AS (3 * n) VIRTUAL")
	s.sourceWarns(`"thrice" of "public.notes" is not captured, because PostgreSQL sends only stored ones`)
}

// find returns the first group of each match of a regular expression, of which there must be one.
func (s *site) find(text, expression string) (found []string) {
	s.Helper()
	for _, match := range regexp.MustCompile(expression).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	if found == nil {
		s.Fatalf("%q does not match %s", text, expression)
	}
	return found
}

// failure returns the message with which the flush of a table fails.
func (s *site) failure(table string) string {
	s.Helper()
	_, err := s.try("FLUSH " + table)
	var answer struct{ Message string }
	s.check(json.Unmarshal([]byte(s.find(fmt.Sprint(err), `(\{.*\})`)[0]), &answer))
	return answer.Message
}

func largeRow(s *site) {
	s.createSource()
	s.run(captureNotes + "; FLUSH notes")
	s.change("INSERT INTO notes VALUES (3, 3, repeat('x', 1600000))")
	for _, command := range s.find(s.failure("notes"), `'polylog (.*?)'`) {
		s.command(command)
	}
	s.tell("shop", "resume")
	s.mirrors("SELECT * FROM notes", "notes")

	s.run("DROP TABLE notes DELETE TOPIC; CREATE TABLE notes (id INT, n INT) FROM CONNECTOR shop TABLE 'public.notes'; FLUSH notes")
	s.change("INSERT INTO notes VALUES (4, 4, repeat('x', 33 << 20))")
	s.contains("a row above every limit", s.failure("notes"), "No topic can take it", "column.exclude.list")
	s.createSource("column.exclude.list=public.notes.body")
	s.mirrors("SELECT id, n FROM notes", "notes")
}

// sinkFormats gives the guide's sink the topics of tables in several formats.
func sinkFormats(s *site) {
	s.change(`CREATE TABLE typed (id int PRIMARY KEY, at timestamp, day date, raw bytea);
		INSERT INTO typed VALUES (1, '2020-01-02 03:04:05', '2020-01-02', 'abc')`)
	s.createSource()
	s.copies = s.createDatabase(s.name + "_copies")
	const settings, notes = `(\S+\.converter\S*=\w+)`, "FROM CONNECTOR shop TABLE 'public.notes'"
	firstError := func(table string, settings ...string) string {
		s.create("copier", s.guideSink(table), settings...)
		return s.failure(table)
	}
	copies := func(table, source string, settings []string) {
		s.create("copier", s.guideSink(table), settings...)
		s.run("FLUSH " + table)
		s.equal("the copy of "+table, s.answer(s.copies, "TABLE "+table), s.answer(s.shop, source))
	}

	s.run("CREATE TABLE typed FROM CONNECTOR shop TABLE 'public.typed'")
	s.contains("the creation", s.create("copier", s.guideSink("TYPED")), "plain JSON", "AvroConverter")
	cure, _, _ := strings.Cut(s.failure("typed"), "If the sink's table exists")
	s.lacks("the error", s.failure("typed"), "errors.tolerance")
	plain := []string{"key.converter.schemas.enable=false", "value.converter.schemas.enable=false"}
	s.contains("a sink for plain JSON", firstError("TYPED", plain...), "does not exist", "TYPED_AVRO")
	s.run(s.find(cure, `Run the statement (.*?);`)[0])
	copies(s.find(cure, `read (\S+) instead`)[0], "TABLE typed", append(plain, s.find(cure, settings)...))

	s.run(captureNotes)
	s.check(s.copies.Run(s.Context(), "CREATE TABLE notes "+notesColumns))
	_, cure, _ = strings.Cut(firstError("NOTES"), "If the sink's table exists")
	copies("NOTES", "TABLE notes", s.find(cure, settings))

	s.change("UPDATE notes SET body = ''") // Protobuf has no NULL
	for table, declaration := range map[string]string{
		"AVRO_ROWS":   "WITH (FORMAT='AVRO') " + notes,
		"INT_KEYS":    "WITH (KEY_FORMAT='KAFKA', VALUE_FORMAT='JSON_SR') " + notes,
		"BIGINT_KEYS": "(id BIGINT, n INT, body STRING) WITH (KEY_FORMAT='KAFKA', VALUE_FORMAT='AVRO') " + notes,
		"STRING_KEYS": "(id STRING, n INT, body STRING) WITH (KEY_FORMAT='KAFKA', VALUE_FORMAT='AVRO') " + notes,
		"PROTO_ROWS":  "WITH (KEY_FORMAT='AVRO', VALUE_FORMAT='PROTOBUF') AS SELECT * FROM notes",
	} {
		s.run("FLUSH notes; CREATE TABLE " + table + " " + declaration)
		copies(table, "TABLE notes", s.find(firstError(table), settings))
	}
}

// rowFilter lets rows with large values enter a publication's row filter. Only a snapshot would show the renamed label.
func rowFilter(s *site) {
	if !s.serverVersionFrom(150000) {
		s.Skip("row filters need PostgreSQL 15")
	}
	s.change(`CREATE TYPE mood AS ENUM ('calm'); ALTER TABLE notes ADD mood mood;
		INSERT INTO notes VALUES (3, 3, ` + large(3) + `), (4, 4, ` + large(4) + `), (10, 10, NULL); UPDATE notes SET mood = 'calm' WHERE id = 10;
		CREATE PUBLICATION dbz_publication FOR TABLE notes WHERE (id >= 10)`)
	s.createSource()
	s.run(captureNotes + "; FLUSH notes")
	s.change("ALTER TYPE mood RENAME VALUE 'calm' TO 'quiet'")
	const published = "SELECT id, n, body FROM notes WHERE id >= 10"
	s.change("UPDATE notes SET id = 11 WHERE id = 1")
	s.mirrors(published, "notes")
	s.equal("the label without a snapshot", s.rows("SELECT mood FROM notes WHERE id = 10"), []string{"calm"})
	s.contains("the event", s.command("consume shop.public.notes --num 2"), s.answer(s.shop, "SELECT body FROM notes WHERE id = 11")[0])

	for _, change := range []string{
		// The lookup finds another row under the key.
		"UPDATE notes SET id = 13 WHERE id = 3; UPDATE notes SET id = 23 WHERE id = 13; INSERT INTO notes VALUES (13, 0, " + large(13) + ")",
		// It finds none.
		"UPDATE notes SET id = 14 WHERE id = 4; UPDATE notes SET id = 24 WHERE id = 14",
	} {
		s.change(change)
		s.mirrors(published, "notes")
	}
}
