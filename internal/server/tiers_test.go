package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server/config"
)

// TestBadBucketSettings: Check and Start name the setting, and leave the data folder alone.
func TestBadBucketSettings(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for setting, set := range map[string]func(*config.Config){
		"tier.url":             func(c *config.Config) { c.Tier.URL = "a/folder" },
		"tier.secret-key-file": func(c *config.Config) { c.Tier.AccessKey, c.Tier.SecretKeyFile = "key", empty },
		"backup.key-file":      func(c *config.Config) { c.Backup.KeyFile = "missing" },
	} {
		c, fs := settings(), vfs.NewMem()
		set(&c)
		err := errors.Join(Check(t.Context(), Options{Config: c, FS: fs})...)
		if r, ok := errors.AsType[*Refusal](err); !ok || r.Setting != setting {
			t.Errorf("Check found %v, want a refusal because of %s", err, setting)
		}
		wantRefusal(t, fs, c, setting)
		if files, _ := fs.List(c.Data.Dir); len(files) > 0 {
			t.Errorf("with a bad %s, the start has written %v", setting, files)
		}
	}
}

func TestRefusedRestoreKeepsTheDefaultPorts(t *testing.T) {
	c, fs := settings(), vfs.NewMem()
	c.Restore = config.Restore{From: "file://" + t.TempDir(), Mode: config.RestoreCopy}
	allowed := func() int { return len(prepare(Options{Config: c, FS: fs}).chooseDefaultPorts()) }
	want := allowed()
	wantRefusal(t, fs, c, "restore.from")
	if got := allowed(); got != want {
		t.Errorf("the next start would open %d of %d optional ports", got, want)
	}
}
