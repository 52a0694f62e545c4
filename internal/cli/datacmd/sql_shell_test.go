package datacmd

import (
	"context"
	"io"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// screen collects what a shell prints.
type screen struct {
	mu      sync.Mutex
	unseen  string
	written chan struct{}
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unseen += string(p)
	select {
	case s.written <- struct{}{}:
	default:
	}
	return len(p), nil
}

// await waits for a text, and forgets everything up to its end.
func (s *screen) await(t *testing.T, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 60*command.CompletionTimeout)
	defer cancel()
	for {
		s.mu.Lock()
		before, after, found := strings.Cut(s.unseen, text)
		if found {
			s.unseen = after
		}
		s.mu.Unlock()
		if found {
			return
		}
		select {
		case <-s.written:
		case <-ctx.Done():
			t.Fatalf("the shell has not printed %q, but %q", text, before)
		}
	}
}

// serveHTTP starts a server, and returns its HTTP address.
func serveHTTP(t *testing.T) string {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Kafka.Listen, c.AMQP.Listen, c.HTTP.Listen = "data", 2, "127.0.0.1:0", "", "127.0.0.1:0"
	c.AWS.Listen, c.Redis.Listen, c.Registry.Listen, c.SQL.Listen = "", "", "", ""
	s, err := server.Start(t.Context(), server.Options{Config: c, FS: vfs.NewMem(), Embedded: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s.Address("http", false)
}

func TestSQLShell(t *testing.T) {
	const createOrders = "CREATE STREAM orders (id INT KEY, name STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=1);"
	environ := []string{command.HTTPEnv + "=" + serveHTTP(t), "HOME=" + t.TempDir()}
	keys, typing := io.Pipe()
	out := &screen{written: make(chan struct{}, 1)}
	a := &app{&command.Invocation{In: keys, Out: out, Err: out, Environ: environ, Format: command.FormatText}}
	s := &sqlSession{app: a, properties: ksqltypes.Values{}, variables: ksqltypes.Values{}}
	a.APIFlags(&cobra.Command{}, &s.client)
	ended := make(chan error, 1)
	go func() { ended <- s.converse(t.Context(), func() (int, int, error) { return 200, 50, nil }) }()
	for _, step := range [][2]string{
		{createOrders + "\r", "sql> " + createOrders[:6]},
		{"INSERT INTO ord\t(id)\r", "  -> "},
		{"VALUES (77);\r", "Done."},
		{"SET 'auto.offset.reset' = 'earliest';\r", "Done."},
		{"SELECT id + 1 FROM orders EMIT CHANGES;\r", "78"},
		{keyInterrupt, "Stopped."},
		{"DROP STREAM orders\r" + keyInterrupt, "^C"},
		{"SELECT nothing FROM orders;\r", "error: line 1, column 8"},
		{"SELECT 40 + 2 FROM orders;\r", "1 row"},
		{"\x1b[A\r", "1 row"},
		{"SELECT -- a comment\r LEN('a\rb') * 111 FROM orders;\r", "333"},
		{"\x1b[A\r", "333"},
		{"DEFINE db_password = 'hunter22';\r", "Done."},
		{"CREATE SINK CONNECTOR c\rWITH ('password' = 'hunter22');\r", "connector.class"},
		{"SELECT id FROM orders WHERE 1 / (id - 77) > 0 EMIT CHANGES;\r", "warning: an expression failed for 1 row"},
		{keyInterrupt, "Stopped."},
		{" SHOW TYPES;\r", "NAME"},
		{"exit\r", ""},
	} {
		if _, err := io.WriteString(typing, step[0]); err != nil {
			t.Fatal(err)
		}
		out.await(t, step[1])
	}
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	history := a.loadSQLHistory()
	if info, err := os.Stat(history.path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the history file: %v, %v", info, err)
	}
	if history.Len() != 8 || history.At(6) != "INSERT INTO ORDERS (id) VALUES (77);" {
		t.Errorf("the history is %q", history.entries)
	}
}

func TestSQLHistoryKeepsTheMeaning(t *testing.T) {
	entry := historyEntry([]string{"SELECT a, -- why", "  'x\t↵␛", "", " y'", "", "  FROM s;"})
	got := (&sqlHistory{recalled: true}).typed(entry)
	if want := "SELECT a, -- why\n  'x\t↵␛\n\n y' FROM s;"; got != want || strings.ContainsAny(entry, "\n\t") {
		t.Errorf("the entry %q stands for %q, want %q", entry, got, want)
	}
}

func TestSQLCompletion(t *testing.T) {
	names := &ksqltypes.Names{
		Relations: []ksqltypes.RelationNames{{Name: "ORDERS", Columns: []string{"ZIP", "zone"}}, {Name: "USERS", Columns: []string{"ZODIAC"}}},
		Topics:    []string{"orders", "page-views", "page\x1b"}, Queries: []string{"CSAS_A_1"},
	}
	for text, want := range map[string]string{
		"sel|":                             "SELECT",
		"SELECT date_t|":                   "DATE_TRUNC(",
		"SELECT zip ili|":                  "ILIKE",
		"SELECT * FROM o|":                 "ORDERS",
		"SELECT * FROM `page|":             "`page-views`",
		"SELECT * FROM orders wh|":         "WHEN WHERE",
		"SELECT z| FROM orders":            "ZIP `zone`",
		"SELECT z|":                        "ZIP ZODIAC `zone`",
		"SELECT * FROM 'o|":                "'orders'",
		"SELECT * FROM 'page-v|'":          "'page-views",
		"SELECT '`' -- it's\nFROM 'page-|": "'page-views'",
		"SELECT 'o|":                       "",
		"SELECT uca|":                      "UCASE(",
		"SHOW str|":                        "STREAM STREAMS STRING STRUCT",
		"PAUSE |":                          "CSAS_A_1",
	} {
		before, after, _ := strings.Cut(text, "|")
		if _, got := completeSQL(names, before, after); strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %s", text, got, want)
		}
	}
}
