package server

import (
	"bytes"
	"cmp"
	"fmt"
	"runtime"

	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// coldFolder holds the cache of records that were read from object storage, in the data folder.
const coldFolder = "cold"

// assumedDisk stands for the size of a disk whose size is unknown, in bytes.
const assumedDisk = 10 << 30

// prepareBucket checks the settings for object storage, and reads the files that they name. It
// does not contact the bucket, because no start waits for the bucket.
func (s *Server) prepareBucket() (o tiers.Options, err error) {
	if s.backupKey, err = s.readBackupKey(); err != nil {
		return o, err
	}
	return tierOptions(&s.opts.Config.Tier)
}

func tierOptions(c *config.Tier) (tiers.Options, error) {
	keys := bucket.Credentials{AccessKey: c.AccessKey, Role: c.Credentials == config.CredentialsRole}
	if c.SecretKeyFile != "" {
		secret, err := textfile.ReadFile(c.SecretKeyFile)
		keys.SecretKey = string(bytes.TrimSpace(secret))
		if err == nil && keys.SecretKey == "" {
			err = fmt.Errorf("%s is empty", c.SecretKeyFile)
		}
		if err != nil {
			return tiers.Options{}, &Refusal{Setting: "tier.secret-key-file", Err: err, Way: "name a file that holds the secret key"}
		}
	}
	o := tiers.Options{
		URL: c.URL, UploadRate: int64(c.UploadRate),
		Open: func(url string) (bucket.Bucket, error) {
			return bucket.Open(url, bucket.Access{Credentials: keys, NoDualStack: !c.DualStack})
		},
	}
	if c.URL == "" {
		return o, nil
	}
	_, err := o.Open(c.URL)
	if len(c.URL) > tier.MaxURLLen {
		err = fmt.Errorf("the URL is longer than %d bytes", tier.MaxURLLen)
	}
	if err != nil {
		return o, &Refusal{Setting: "tier.url", Err: err, Way: "name a bucket as s3://BUCKET/PREFIX, or a folder as file:///FOLDER; a prefix may have ASCII letters, digits, '-', '_', '.' and '/'"}
	}
	return o, nil
}

// coldOptions describes the cache of records that are read from object storage.
func (s *Server) coldOptions() store.ColdOptions {
	c := &s.opts.Config
	size, _ := c.Tier.CacheBytes.Of(cmp.Or(s.store.Health().Total, assumedDisk)) // the setting was checked when it was read
	return store.ColdOptions{
		FS:         s.opts.FS,
		Dir:        s.opts.FS.PathJoin(c.Data.Dir, coldFolder),
		CacheBytes: int64(size),
		Cores:      runtime.GOMAXPROCS(0),
	}
}
