package peer

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// BucketDelay is the time that a Bucket adds to each request.
const BucketDelay = 30 * time.Millisecond

// checksumHeader is repeated in the response to an upload, as Amazon S3 does.
const checksumHeader = "X-Amz-Checksum-Crc32c"

// Bucket is a folder behind the four S3 requests that Polylog uses. It runs in this process, listens
// on loopback, and checks neither signatures nor checksums.
type Bucket struct {
	// URL is the value for --tier-url.
	URL string
	// Uploaded and Downloaded count the bytes of objects.
	Uploaded, Downloaded atomic.Int64

	dir     string
	discard []string
	server  http.Server
	active  atomic.Int64
	// outage is nil unless the bucket is down. The channel is closed when the outage ends.
	outage atomic.Pointer[chan struct{}]
}

// StartBucket starts a bucket in a new folder below parent. An object whose key contains one of the
// strings in discard keeps only its size, which saves the disk for objects that nobody reads.
func StartBucket(parent string, discard ...string) (*Bucket, error) {
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	b := &Bucket{URL: "s3://bench?endpoint=http://" + addr, discard: discard}
	if b.dir, err = os.MkdirTemp(parent, "bucket-"); err != nil {
		return nil, fmt.Errorf("create a folder for the bucket: %w", err)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("start the bucket: %w", err)
	}
	b.server.Handler = http.HandlerFunc(b.serve)
	go func() { _ = b.server.Serve(l) }()
	return b, nil
}

// Close stops the bucket and deletes its objects.
func (b *Bucket) Close() error { return errors.Join(b.server.Close(), os.RemoveAll(b.dir)) }

// Fail starts an outage. Requests hang until the returned function ends it, and then fail.
func (b *Bucket) Fail() (end func()) {
	ended := make(chan struct{})
	b.outage.Store(&ended)
	return func() {
		b.outage.Store(nil)
		close(ended)
	}
}

// idleTime exceeds the second after which Polylog looks for new work.
const idleTime = 1200 * time.Millisecond

// AwaitIdle returns when no upload has been in progress for idleTime.
func (b *Bucket) AwaitIdle() {
	for before, since := b.Uploaded.Load(), time.Now(); time.Since(since) < idleTime; time.Sleep(50 * time.Millisecond) {
		if now := b.Uploaded.Load(); now != before || b.active.Load() > 0 {
			before, since = now, time.Now()
		}
	}
}

func (b *Bucket) serve(w http.ResponseWriter, r *http.Request) {
	if ended := b.outage.Load(); ended != nil {
		<-*ended
		refuse(w, http.StatusServiceUnavailable, "ServiceUnavailable")
		return
	}
	time.Sleep(BucketDelay)
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	path := filepath.Join(b.dir, key)
	var err error
	switch {
	case key == "":
		err = b.list(w, r.FormValue("prefix"))
	case !filepath.IsLocal(key):
		err = fs.ErrNotExist
	case r.Method == http.MethodPut:
		w.Header().Set(checksumHeader, r.Header.Get(checksumHeader))
		err = b.put(key, r.Body)
	case r.Method == http.MethodDelete:
		err = os.Remove(path)
		if err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	default:
		err = b.get(w, r, path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		refuse(w, http.StatusNotFound, "NoSuchKey")
	} else if err != nil {
		refuse(w, http.StatusInternalServerError, "InternalError")
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

func (b *Bucket) put(key string, body io.Reader) error {
	b.active.Add(1)
	defer b.active.Add(-1)
	f, err := os.CreateTemp(b.dir, ".put-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // after a failure
	var size int64
	if slices.ContainsFunc(b.discard, func(part string) bool { return strings.Contains(key, part) }) {
		size, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 1<<20))
		err = errors.Join(err, f.Truncate(size))
	} else {
		size, err = io.CopyBuffer(struct{ io.Writer }{f}, body, make([]byte, 1<<20)) // the wrapper makes it use this buffer
	}
	path := filepath.Join(b.dir, key)
	if err := errors.Join(err, f.Close(), os.MkdirAll(filepath.Dir(path), 0o755)); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	b.Uploaded.Add(size)
	return nil
}

func (b *Bucket) get(w http.ResponseWriter, r *http.Request, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Now(), f)
	var sent int64
	if _, err := fmt.Sscan(w.Header().Get("Content-Length"), &sent); err == nil {
		b.Downloaded.Add(sent)
	}
	return nil
}

// list returns all keys in one page.
func (b *Bucket) list(w io.Writer, prefix string) error {
	type object struct {
		Key  string
		Size int64
	}
	var page struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []object
	}
	_ = fs.WalkDir(os.DirFS(b.dir), filepath.Dir(prefix), func(key string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && key[0] != '.' && strings.HasPrefix(key, prefix) {
			if info, err := d.Info(); err == nil {
				page.Contents = append(page.Contents, object{key, info.Size()})
			}
		}
		return nil // a folder that does not exist has no keys
	})
	slices.SortFunc(page.Contents, func(x, y object) int { return strings.Compare(x.Key, y.Key) })
	return xml.NewEncoder(w).Encode(page)
}
