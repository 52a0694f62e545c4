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
			n := f.open("data", func(c *config.Config) {
				c.Restore = config.Restore{From: "file://" + filepath.ToSlash(filepath.Join(f.dir, "bucket")), Mode: config.RestoreCopy}
				c.Backup.KeyFile = filepath.Join(f.dir, "backup.key")
			})
			compare(t, filepath.Join(release, "bucket.json"), withoutTransient(n.contents()), *rewrite == filepath.Base(release))
			if n.s.Broker().Cold().Status().Loads == 0 {
				t.Error("no tiered object was read")
			}
			if hasLevel2(release) {
				n.do("POST /v1/backup/resume", object{}, nil)
				n.continueWork(release)
			}
			n.wantPreviousLevel()
		})
		if hasLevel2(release) {
			t.Run(filepath.Base(release)+"/node", func(t *testing.T) {
				t.Parallel()
				continueWithBucket(t, path)
			})
		}
	}
}

// continueWithBucket opens the node that has written a bucket. It must read its tiered records, and back itself up.
func continueWithBucket(t *testing.T, path string) {
	t.Helper()
	f := unpacked(t, path, time.Second)
	n := f.open("node", func(c *config.Config) {
		c.Tier.URL, c.Backup.KeyFile = "file://"+filepath.ToSlash(filepath.Join(f.dir, "bucket")), filepath.Join(f.dir, "backup.key")
	})
	n.until("POST", "/v1/backup/cuts")
	compare(t, filepath.Join(filepath.Dir(path), "bucket.json"), withoutTransient(n.contents()), false)
	n.wantPreviousLevel()
}
