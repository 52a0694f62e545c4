package kafka

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// logFile returns the WAL file that holds some bytes, and where.
func logFile(t *testing.T, s *harness.Server, needle string) (path string, at int) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(s.Data(), "wal", "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if at := bytes.Index(b, []byte(needle)); at >= 0 {
			return path, at
		}
	}
	t.Fatalf("%q is in no WAL file", needle)
	return "", 0
}

func flip(t *testing.T, path string, at int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	b[at] ^= 0x20
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestDamage corrupts one byte of an acknowledged record. The server must refuse to start, with
// an error that gives the location and a remedy, and must start again once the byte is
// restored.
func TestDamage(t *testing.T) {
	s := harness.StartIn(t, t.TempDir())
	c := newClient(t, s, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, prefix := range []string{"early", "middle", "late"} {
		produce(t, c, "t", prefix, 3)
	}
	s.Stop()
	path, at := logFile(t, s, "middle-1")
	flip(t, path, at)
	err := s.TryRestart()
	if err == nil {
		t.Fatal("it starts")
	}
	for _, want := range []string{path, "offset", "restore", "data.dir"} {
		if said := strings.ReplaceAll(err.Error(), `\`, "/"); !strings.Contains(said, want) { // the server may be one for Windows
			t.Errorf("no mention of %q in: %v", want, err)
		}
	}
	if !regexp.MustCompile(`offset \d+`).MatchString(err.Error()) {
		t.Errorf("no offset in: %v", err)
	}
	flip(t, path, at)
	s.Restart()
	r := newClient(t, s, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	seen := consume(t, r, 9)
	expectOnce(t, seen, "middle", 3)
}

// TestTornTail writes garbage after the WAL's last frame, as a crash during a write may do. The
// server must repair the WAL and lose no acknowledged record.
func TestTornTail(t *testing.T) {
	s := harness.StartIn(t, t.TempDir())
	produce(t, newClient(t, s, kgo.ProducerBatchCompression(kgo.NoCompression())), "t", "kept", 5)
	s.Kill()
	path, at := logFile(t, s, "kept-4")
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	// The last record's frame, and the marker that an idle WAL writes after it, end within a
	// few hundred bytes. The rest of the file is not written yet.
	copy(b[at+4096:], bytes.Repeat([]byte("torn"), 100))
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	s.Restart()
	r := newClient(t, s, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	expectOnce(t, consume(t, r, 5), "kept", 5)
}
