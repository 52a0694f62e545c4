package bucket_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

func openFolder(t *testing.T, dir string) bucket.Bucket {
	t.Helper()
	b, err := bucket.Open("file:///"+strings.TrimPrefix(filepath.ToSlash(dir), "/"), bucket.Access{})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestFolder(t *testing.T) {
	buckettest.Conformance(t, func(t *testing.T) bucket.Bucket { return openFolder(t, t.TempDir()) })
}

func TestMemory(t *testing.T) {
	buckettest.Conformance(t, func(*testing.T) bucket.Bucket { return buckettest.NewMemory(nil) })
}

// A missing folder may be a volume that is not mounted. It must neither be created nor look empty.
func TestMissingFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "unmounted")
	buckettest.AllFail(t.Context(), t, openFolder(t, dir), "a/b", bucket.ErrNoBucket)
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the folder was created: %v", err)
	}
}

func TestFolderSurvivesCrash(t *testing.T) {
	fs := vfs.NewCrashableMem()
	b := bucket.NewFolder(fs, "/")
	for _, key := range []string{"a/b/kept", "a/b/deleted"} {
		if err := b.Put(t.Context(), key, []byte("value")); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Delete(t.Context(), "a/b/deleted"); err != nil {
		t.Fatal(err)
	}
	b = bucket.NewFolder(fs.CrashClone(vfs.CrashCloneCfg{}), "/")
	if got, err := b.Get(t.Context(), "a/b/kept", 0, -1); err != nil || string(got) != "value" {
		t.Errorf("the object after a crash: %q, %v", got, err)
	}
	if _, err := b.Get(t.Context(), "a/b/deleted", 0, -1); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("the deleted object after a crash: %v", err)
	}
}

// hangingFS calls hang before each Open.
type hangingFS struct {
	vfs.FS
	hang func()
}

func (h hangingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	h.hang()
	return h.FS.Open(name, opts...)
}

func TestHangingFolder(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	b := bucket.NewFolder(hangingFS{vfs.NewMem(), func() {
		cancel()
		<-t.Context().Done()
	}}, "/")
	if _, err := b.Get(ctx, "a", 0, -1); !errors.Is(err, context.Canceled) || !errors.Is(err, bucket.ErrUnavailable) {
		t.Errorf("a read that hangs: %v", err)
	}
}

func TestOpenRefuses(t *testing.T) {
	for url, c := range map[string]bucket.Credentials{
		"":                    {},
		"/mnt/polylog":        {},
		"ftp://name":          {},
		"gs://Name":           {},
		"gs://name?region=eu": {},
		"gs://name?endpoint=http://host?key=hunter2": {},
		"gs://name/key":                          {GoogleKey: `{"type":"hunter2"}`},
		"azblob://logs":                          {Role: true},
		"azblob://logs?account=a.example/":       {Role: true},
		"azblob://logs?account=acme&sig=hunter2": {Role: true},
		"azblob://logs/none?account=acme":        {},
		"azblob://logs/key?account=acme":         {AzureKey: "AccountName=acme;AccountKey=hunter2"},
		"file://relative/path":                   {},
		"file:relative":                          {},
		"s3://":                                  {},
		"s3://127.0.0.1:9000/name":               {},
		"s3://key:hunter2@name":                  {},
		"s3://key:hunter2@name/%zz":              {},
		"s3://name/a/../b":                       {},
		"s3://name?secret=hunter2":               {},
		"s3://name?endpoint=127.0.0.1:9000":      {},
		"s3://name?endpoint=http://a:hunter2@":   {},
		"s3://name/half":                         {AccessKey: "key"},
		"s3://name/both":                         {AccessKey: "key", SecretKey: "hunter2", Role: true},
	} {
		_, err := bucket.Open(url, bucket.Access{Credentials: c})
		if !errors.Is(err, bucket.ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", url, err)
		}
	}
}

func TestMemoryFaults(t *testing.T) {
	m := buckettest.NewMemory(nil)
	m.SetFaults(func(c buckettest.Call) buckettest.Fault {
		return buckettest.Fault{Err: bucket.ErrUnavailable, Applied: c.Key == "applied", Late: c.Key == "late"}
	})
	for _, key := range []string{"applied", "late", "lost"} {
		if err := m.Put(t.Context(), key, []byte{1}); !errors.Is(err, bucket.ErrUnavailable) {
			t.Errorf("%s: %v", key, err)
		}
	}
	before := m.Clone()
	if n := m.Land(); n != 1 || !slices.Equal(before.Keys(), []string{"applied"}) || !slices.Equal(m.Keys(), []string{"applied", "late"}) {
		t.Errorf("%d calls landed; before %q, after %q", n, before.Keys(), m.Keys())
	}
}
