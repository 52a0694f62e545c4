package server

import (
	"bytes"
	"cmp"
	"fmt"
	"os"

	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// coldFolder holds the cache of records that were read from object storage, in the data folder.
const coldFolder = "cold"

// assumedDisk stands for the size of a disk whose size is unknown, in bytes.
const assumedDisk = 10 << 30

// tierOptions checks the settings tier.*. It does not contact the bucket, because no start waits
// for the bucket.
func tierOptions(c *config.Tier) (tiers.Options, error) {
	keys := bucket.Credentials{AccessKey: c.AccessKey, Role: c.Credentials == config.CredentialsRole}
	if c.SecretKeyFile != "" {
		secret, err := os.ReadFile(c.SecretKeyFile)
		if err != nil {
			return tiers.Options{}, &Refusal{Setting: "tier.secret-key-file", Err: err, Way: "name a file that holds the secret key"}
		}
		keys.SecretKey = string(bytes.TrimSpace(secret))
	}
	o := tiers.Options{
		URL: c.URL, UploadRate: int64(c.UploadRate),
		Open: func(url string) (bucket.Bucket, error) { return bucket.Open(url, keys) },
	}
	if c.URL == "" {
		return o, nil
	}
	_, err := o.Open(c.URL)
	if len(c.URL) > tier.MaxURLLen {
		err = fmt.Errorf("the URL is longer than %d bytes", tier.MaxURLLen)
	}
	if err != nil {
		return o, &Refusal{Setting: "tier.url", Err: err, Way: "name a bucket as s3://BUCKET/PREFIX, or a folder as file:///FOLDER"}
	}
	return o, nil
}

// coldOptions describes the cache of records that are read from object storage.
func (s *Server) coldOptions() store.ColdOptions {
	c := &s.opts.Config
	size, _ := c.Tier.CacheBytes.Of(cmp.Or(s.store.Health().Total, assumedDisk)) // the setting was checked when it was read
	return store.ColdOptions{FS: s.opts.FS, Dir: s.opts.FS.PathJoin(c.Data.Dir, coldFolder), CacheBytes: int64(size)}
}
