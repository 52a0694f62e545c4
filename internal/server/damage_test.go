package server

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record"
)

// overwrite replaces a text in a stopped server's data files with another of the same length.
func overwrite(t *testing.T, fs vfs.FS, old, with string) {
	t.Helper()
	for _, dir := range []string{"data/wal", "data/segment"} {
		names, err := fs.List(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			f, err := fs.OpenReadWrite(fs.PathJoin(dir, name), vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatal(err)
			}
			content, err := io.ReadAll(f)
			if at := bytes.Index(content, []byte(old)); at >= 0 {
				_, err = f.WriteAt([]byte(with), int64(at))
			}
			if err = errors.Join(err, f.Close()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestRestartRemembersDamage(t *testing.T) {
	const intact, damaged = "the first record", "the f1rst record"
	fs := vfs.NewMem()
	restart := func() *Server {
		t.Helper()
		s, err := Start(t.Context(), Options{Config: settings(), FS: fs, Embedded: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Stop)
		return s
	}
	s := restart()
	if err := s.ImportDefinitions(strings.NewReader(`{"queues":[{"name":"q","vhost":"/","durable":true}]}`)); err != nil {
		t.Fatal(err)
	}
	// The later records fill the WAL file, so that a start does not read the first one.
	value := []byte(intact)
	for range 9 {
		if _, err := ops.SendRecord(t.Context(), s.Broker(), s.Broker().Queue("/", "q"), &record.Record{Value: value}); err != nil {
			t.Fatal(err)
		}
		value = make([]byte, embeddedFile/4)
	}
	if err := s.host.Checkpoint(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Stop()
	overwrite(t, fs, intact, damaged)

	s = restart()
	for passed := false; !passed; {
		_, passed = s.Store().Scrub()
	}
	s.Stop()
	for range 2 {
		s = restart()
		if found := s.Store().Damage(); len(found) != 1 {
			t.Fatalf("after a restart the damage is %+v", found)
		}
		s.Stop()
	}

	overwrite(t, fs, damaged, intact)
	found := restart().Store().Damage()
	if _, err := fs.Stat("data/" + damageFile); len(found) > 0 || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("an intact folder has the damage %+v, and its list the error %v", found, err)
	}
}
