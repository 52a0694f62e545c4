package server

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server/config"
)

func wantRefusal(t *testing.T, fs vfs.FS, c config.Config, setting string) {
	t.Helper()
	s, err := Start(t.Context(), Options{Config: c, FS: fs})
	if err == nil {
		s.Stop()
	}
	if r, ok := errors.AsType[*Refusal](err); !ok || r.Setting != setting {
		t.Fatalf("got %v, want a refusal because of %s", err, setting)
	}
}

func TestRestoreFromAFolder(t *testing.T) {
	original, restoring := settings(), settings()
	original.Tier.URL = "file://" + t.TempDir()
	restoring.Restore = config.Restore{From: original.Tier.URL, Mode: config.RestoreCopy}
	originalFS, fs := vfs.NewMem(), vfs.NewMem()
	wantRefusal(t, fs, restoring, "restore.from") // the bucket is empty

	s := start(t, originalFS, original)
	if err := s.CreateFirstUser("ann:a long password"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Backup().Now(t.Context(), false); err != nil { // tier.url is not in effect yet
		t.Fatal(err)
	}
	users := len(s.Broker().Metadata.Users())
	s.Stop()
	wantRefusal(t, originalFS, restoring, "restore.from") // the folder has other data

	s = start(t, fs, restoring)
	if got := len(s.Broker().Metadata.Users()); got != users || !s.Backup().Status().Paused {
		t.Errorf("%d of %d users, %+v", got, users, s.Backup().Status())
	}
	if err := s.Backup().Resume(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Stop()

	s = start(t, fs, restoring) // the settings may stay
	if s.Backup().Status().Paused {
		t.Error("the folder was restored again")
	}
	s.Stop()
	if err := s.markRestoring(true); err != nil {
		t.Fatal(err)
	}
	wantRefusal(t, fs, restoring, "data.dir")
}
