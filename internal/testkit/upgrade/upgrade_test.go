// Package upgrade tests that data stored by a release opens intact in every later version.
// testdata holds data folders written by releases, with lists of their expected contents; its
// README says how they are created.
package upgrade

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

var rewrite = flag.String("rewrite", "", "release whose lists of contents are written anew")

// The constant latest is the longest simulated downtime before a folder is opened. It is under
// an hour, because after a longer downtime a server postpones expiry at first.
const latest = 55 * time.Minute

// TestStoredByEarlierReleases opens each folder and compares the data that clients see with the
// release's lists: immediately, and again after scheduled deliveries and expiries are due.
func TestStoredByEarlierReleases(t *testing.T) {
	t.Parallel()
	folders, err := filepath.Glob("testdata/*/*.tar.zst")
	if err != nil || len(folders) == 0 {
		t.Fatal("there are no folders:", err)
	}
	for _, path := range folders {
		if name := filepath.Base(path); name != "stopped.tar.zst" && name != "killed.tar.zst" {
			continue
		}
		release := filepath.Dir(path)
		write := *rewrite == filepath.Base(release) && filepath.Base(path) == "stopped.tar.zst"
		t.Run(filepath.Base(release)+"/"+strings.TrimSuffix(filepath.Base(path), ".tar.zst"), func(t *testing.T) {
			t.Parallel()
			n := open(t, path, time.Second)
			compare(t, filepath.Join(release, "contents.json"), n.contents(), write)
			if hasLevel3(release) {
				n.repeatClaimed("old")
				n.repeatClaimed("new")
			}
			n.continueWork(release)
			n.wantPreviousLevel()
		})
		t.Run(filepath.Base(release)+"/"+strings.TrimSuffix(filepath.Base(path), ".tar.zst")+"/later", func(t *testing.T) {
			t.Parallel()
			n := open(t, path, latest)
			compare(t, filepath.Join(release, "later.json"), n.afterwards(), write)
			if hasLevel4(release) {
				n.awaitWills()
			}
		})
	}
}

// folder is an unpacked archive.
type folder struct {
	t     *testing.T
	dir   string
	ended time.Time // time of the folder's last write
	// folder.clock starts at a given time after folder.ended, so that nothing depends on
	// today's date.
	clock clock.Clock
}

func unpacked(t *testing.T, path string, after time.Duration) *folder {
	t.Helper()
	dir := t.TempDir()
	ended, err := unpack(path, dir)
	if err != nil {
		t.Fatal(err)
	}
	return &folder{t, dir, ended, shifted{clock.System(), time.Until(ended) + after}}
}

// start starts a server on a data folder. On an error it fails the test and returns nil.
func (f *folder) start(dir string, adjust ...func(*config.Config)) *server.Server {
	c := config.Default()
	c.Data.Dir, c.AMQP.Listen = dir, ""
	for _, listen := range []*string{&c.Kafka.Listen, &c.AWS.Listen, &c.Redis.Listen, &c.Registry.Listen, &c.SQL.Listen, &c.HTTP.Listen} {
		*listen = "127.0.0.1:0"
	}
	for _, change := range adjust {
		change(&c)
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), 2*time.Minute)
	defer cancel()
	s, err := server.Start(ctx, server.Options{Config: c, Logger: testlog.New(f.t), Clock: f.clock, FS: roomyDisk{osfs.New()}})
	if err != nil {
		f.t.Error(err)
	}
	return s
}

// roomyDisk hides how full the machine's disk is. A node that is short of space erases its trash.
type roomyDisk struct{ vfs.FS }

func (roomyDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 100 << 30, UsedBytes: 10 << 30, AvailBytes: 90 << 30}, nil
}

// node is a server of this version running on an earlier release's folder.
type node struct {
	*folder
	s     *server.Server
	http  string // the address of the HTTP port
	kafka *kafka
}

// client connects to a server. It ends the test if any server has failed to start.
func (f *folder) client(s *server.Server) *node {
	f.t.Helper()
	if f.t.Failed() {
		f.t.FailNow()
	}
	return &node{f, s, s.Address("http", false), dial(f.t, s.Address("kafka", false))}
}

// open starts a single node on an archive, the given time after it was written.
func open(t *testing.T, path string, after time.Duration) *node {
	t.Helper()
	return unpacked(t, path, after).open(".")
}

// open starts a single node on a folder of the archive.
func (f *folder) open(name string, adjust ...func(*config.Config)) *node {
	f.t.Helper()
	n := f.client(f.start(filepath.Join(f.dir, name), adjust...))
	f.t.Cleanup(n.s.Stop)
	return n
}

// previousLevel is the feature level and data format of the previous release.
const previousLevel = 4

// wantPreviousLevel checks that the node serves at the previous release's level, so that this
// release can open the folder, however old the folder was.
func (n *node) wantPreviousLevel() {
	n.t.Helper()
	wantLevel(n.t, n.s, previousLevel)
}

func wantLevel(t *testing.T, s *server.Server, want uint32) {
	t.Helper()
	if level, format := s.Broker().FeatureLevel(), s.Store().Format(); level != want || format != want {
		t.Errorf("the feature level is %d and the data format %d, want %d", level, format, want)
	}
}

// shifted is a clock that is ahead of another.
type shifted struct {
	clock.Clock
	by time.Duration
}

func (s shifted) Now() time.Time { return s.Clock.Now().Add(s.by) }

// unpack unpacks an archive into a folder, leaving holes where a file has zeros, and
// returns when the newest file was written.
func unpack(path, dir string) (newest time.Time, err error) {
	f, err := os.Open(path)
	if err != nil {
		return newest, err
	}
	defer f.Close()
	z, err := zstd.NewReader(f)
	if err != nil {
		return newest, err
	}
	defer z.Close()
	for files := tar.NewReader(z); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return newest, nil
		}
		if err != nil {
			return newest, err
		}
		to := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			err = os.MkdirAll(to, 0o755)
		} else {
			err = unpackFile(files, to, h.Size)
		}
		if err != nil {
			return newest, fmt.Errorf("unpacking %s: %w", h.Name, err)
		}
		if h.ModTime.After(newest) {
			newest = h.ModTime
		}
	}
}

func unpackFile(r io.Reader, to string, size int64) error {
	f, err := os.Create(to)
	if err != nil {
		return err
	}
	piece, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); at < size && err == nil; {
		var n int
		n, err = io.ReadFull(r, piece[:min(size-at, int64(len(piece)))])
		if err == nil && !bytes.Equal(piece[:n], zeros[:n]) {
			_, err = f.WriteAt(piece[:n], at)
		}
		at += int64(n)
	}
	return errors.Join(err, f.Truncate(size), f.Close())
}

// compare checks the found contents against the expected list at path. A later release may
// report extra fields, but the listed fields must match, and no item may be missing or added.
// If the parameter write is set, compare writes the list instead.
func compare(t *testing.T, path string, found any, write bool) {
	t.Helper()
	text, err := json.MarshalIndent(found, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	if write {
		writeList(t, path, text)
		return
	}
	list, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	// Earlier releases claimed an encryption that nobody had asked for, and that did not exist.
	list = bytes.ReplaceAll(list, []byte(`"SqsManagedSseEnabled": "true"`), []byte(`"SqsManagedSseEnabled": "false"`))
	var want, got any
	if err := errors.Join(json.Unmarshal(list, &want), json.Unmarshal(text, &got)); err != nil {
		t.Fatal(err)
	}
	for _, d := range differences("", want, got) {
		t.Error(d)
	}
}

// writeList writes the found contents as a list, without the fields that differ between a
// release's folders.
func writeList(t *testing.T, path string, found []byte) {
	t.Helper()
	var list any
	if err := json.Unmarshal(found, &list); err != nil {
		t.Fatal(err)
	}
	dropVarying(list)
	text, err := json.MarshalIndent(list, "", " ")
	if err == nil {
		err = os.WriteFile(path, append(text, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// dropVarying removes the fields that vary between runs: salted password hashes, which
// node.logins tests instead, and the coordinator's epoch in transaction markers.
func dropVarying(v any) {
	switch v := v.(type) {
	case object:
		if v["polylog_scram"] != nil {
			without(v, "polylog_scram", "password_hash")
		}
		if v["marker"] == true {
			delete(v, "value")
		}
		for _, child := range v {
			dropVarying(child)
		}
	case []any:
		for _, child := range v {
			dropVarying(child)
		}
	}
}

func differences(path string, want, got any) (all []string) {
	switch w := want.(type) {
	case map[string]any:
		g, ok := got.(map[string]any)
		if !ok {
			break
		}
		for name, value := range w {
			if found, ok := g[name]; ok {
				all = append(all, differences(path+"/"+name, value, found)...)
			} else {
				all = append(all, fmt.Sprintf("%s/%s is missing", path, name))
			}
		}
		return all
	case []any:
		g, ok := got.([]any)
		if !ok || len(g) != len(w) {
			break
		}
		for i := range w {
			all = append(all, differences(fmt.Sprintf("%s/%d", path, i), w[i], g[i])...)
		}
		return all
	default:
		if want == got {
			return nil
		}
	}
	w, _ := json.Marshal(want)
	g, _ := json.Marshal(got)
	return []string{fmt.Sprintf("%s is\n%s, want\n%s", path, g, w)}
}
