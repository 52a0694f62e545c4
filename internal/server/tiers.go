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

// bucketCredentials reads the files with the keys.
func bucketCredentials(c *config.Tier) (bucket.Credentials, error) {
	keys := bucket.Credentials{AccessKey: c.AccessKey, Role: c.Credentials == config.CredentialsRole}
	for _, file := range []struct {
		setting, path string
		key           *string
	}{
		{"tier.secret-key-file", c.SecretKeyFile, &keys.SecretKey},
		{"tier.azure-key-file", c.AzureKeyFile, &keys.AzureKey},
		{"tier.google-key-file", c.GoogleKeyFile, &keys.GoogleKey},
	} {
		if file.path == "" {
			continue
		}
		secret, err := textfile.ReadFile(file.path)
		*file.key = string(bytes.TrimSpace(secret))
		if err == nil && *file.key == "" {
			err = fmt.Errorf("%s is empty", file.path)
		}
		if err != nil {
			return keys, &Refusal{Setting: file.setting, Err: err, Way: "name a file that holds the secret key"}
		}
	}
	return keys, nil
}

func tierOptions(c *config.Tier) (tiers.Options, error) {
	keys, err := bucketCredentials(c)
	if err != nil {
		return tiers.Options{}, err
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
	_, err = o.Open(c.URL)
	if len(c.URL) > tier.MaxURLLen {
		err = fmt.Errorf("the URL is longer than %d bytes", tier.MaxURLLen)
	}
	if err != nil {
		return o, &Refusal{Setting: "tier.url", Err: err, Way: "check the URL and the credentials against 'polylog manual operate/object-storage'; a prefix may have ASCII letters, digits, '-', '_', '.' and '/'"}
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
