package upgrade

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/server/config"
)

const bucketArchive = "bucket.tar.zst"

// TestBucketsOfEarlierReleases restores a node from each bucket, and compares the data that clients
// see with the release's list. Some of the records are only in tiered objects.
func TestBucketsOfEarlierReleases(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("testdata/*/" + bucketArchive)
	if err != nil || len(archives) == 0 {
		t.Fatal("there are no buckets; testdata/README.md says how to write one:", err)
	}
	for _, path := range archives {
		release := filepath.Dir(path)
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			f := unpacked(t, path, time.Second)
			n := f.client(f.start(filepath.Join(f.dir, "data"), func(c *config.Config) {
				c.Restore = config.Restore{From: "file://" + filepath.ToSlash(filepath.Join(f.dir, "bucket")), Mode: config.RestoreCopy}
				c.Backup.KeyFile = filepath.Join(f.dir, "backup.key")
			}))
			t.Cleanup(n.s.Stop)
			compare(t, filepath.Join(release, "bucket.json"), withoutTransient(n.contents()), *rewrite == filepath.Base(release))
			if n.s.Broker().Cold().Status().Loads == 0 {
				t.Error("no tiered object was read")
			}
		})
	}
}
