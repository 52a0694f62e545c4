package bucket

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/osfs"
)

// folder is a bucket in a file system. An object is a file, and its key is its path.
type folder struct {
	fs   vfs.FS
	root string
	// calls holds a token for each call that is inside the file system.
	calls chan struct{}
}

var errFolderURL = fmt.Errorf(
	"%w: a folder's URL is file:// followed by an absolute path, such as file:///mnt/polylog, or file:///C:/polylog on Windows", ErrInvalid)

func openFolder(u *url.URL) (Bucket, error) {
	if u.Host != "" || u.RawQuery != "" || u.Fragment != "" || !path.IsAbs(u.Path) {
		return nil, errFolderURL
	}
	root := filepath.FromSlash(u.Path)
	if filepath.VolumeName(root[1:]) != "" { // file:///C:/polylog
		root = root[1:]
	}
	return newFolder(osfs.Shared(), filepath.Clean(root)), nil
}

func newFolder(files vfs.FS, root string) *folder {
	return &folder{fs: files, root: root, calls: make(chan struct{}, maxFolderCalls)}
}

// path returns the name of a key's file. PathJoin turns the key's slashes into the system's separators.
func (f *folder) path(key string) string { return f.fs.PathJoin(f.root, key) }

// call runs fn on its own goroutine, and stops waiting for it when ctx ends: a network file
// system can hang in a way that nothing interrupts. fn must own the memory that it uses.
func (f *folder) call(ctx context.Context, verb, key string, fn func() error) error {
	err := ctx.Err()
	if err == nil {
		done := make(chan error, 1)
		select {
		case f.calls <- struct{}{}:
			go func() {
				defer func() { <-f.calls }()
				done <- f.explain(fn())
			}()
		case <-ctx.Done():
		}
		select {
		case err = <-done:
			if err != nil {
				return fmt.Errorf("%s %s: %w", verb, f.path(key), err)
			}
			return nil
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return fmt.Errorf("%s %s: %w: %w", verb, f.path(key), ErrUnavailable, err)
}

// explain translates an error of the file system.
func (f *folder) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w", ErrDenied, err)
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	root, rootErr := f.fs.Stat(f.root)
	switch {
	case rootErr == nil && !root.IsDir(): // Windows reports a path through a file as missing
		return fmt.Errorf("%w: %s is not a folder", ErrUnavailable, f.root)
	case rootErr != nil:
		return fmt.Errorf("%w: create or mount the folder %s", ErrNoBucket, f.root)
	}
	return ErrNotFound
}

// Put writes a temporary file, syncs it, renames it and syncs the folders above it.
func (f *folder) Put(ctx context.Context, key string, data []byte) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	copied := ctx.Done() != nil // the write may outlive this call
	if copied {
		data = append(Buffer(len(data)), data...)
	}
	return f.call(ctx, "writing", key, func() error {
		if copied {
			defer Recycle(data)
		}
		if _, err := f.fs.Stat(f.root); err != nil {
			return err
		}
		dir := f.path(path.Dir(key))
		if err := f.fs.MkdirAll(dir, 0o750); err != nil {
			return err
		}
		temporary := f.fs.PathJoin(dir, ".put-"+rand.Text())
		err := f.write(temporary, data)
		if err == nil {
			err = f.fs.Rename(temporary, f.path(key))
		}
		if err != nil {
			_ = f.fs.Remove(temporary) // List ignores the file if it stays
			return err
		}
		// Another call may have created a folder and not yet synced its parent, so sync all.
		for at := key; at != "." && err == nil; {
			at = path.Dir(at)
			err = f.syncDir(f.path(at))
		}
		return err
	})
}

func (f *folder) write(name string, data []byte) error {
	file, err := f.fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

func (f *folder) syncDir(name string) error {
	dir, err := f.fs.OpenDir(name)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func (f *folder) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := CheckRange(key, offset); err != nil {
		return nil, err
	}
	var data []byte
	if err := f.call(ctx, "reading", key, func() (err error) {
		data, err = f.read(f.path(key), offset, length)
		return err
	}); err != nil {
		return nil, err
	}
	return data, nil
}

func (f *folder) read(name string, offset, length int64) ([]byte, error) {
	file, err := f.fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return nil, fs.ErrNotExist
	}
	if rest := max(info.Size()-offset, 0); length < 0 || length > rest {
		length = rest
	}
	data := Buffer(int(length))[:length]
	_, err = io.ReadFull(io.NewSectionReader(file, offset, length), data)
	return data, err
}

// Delete leaves empty folders in place, because a concurrent Put may be about to use one.
func (f *folder) Delete(ctx context.Context, key string) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	err := f.call(ctx, "deleting", key, func() error {
		if err := f.fs.Remove(f.path(key)); err != nil {
			return err
		}
		return f.syncDir(f.path(path.Dir(key)))
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

func (f *folder) List(ctx context.Context, prefix string, each func(Info) error) error {
	if err := CheckPrefix(prefix); err != nil {
		return err
	}
	dir, _ := path.Split(prefix)
	return f.walk(ctx, dir, prefix, each)
}

// walk lists the objects below dir, which is empty or ends with "/".
func (f *folder) walk(ctx context.Context, dir, prefix string, each func(Info) error) error {
	var entries []Info
	err := f.call(ctx, "listing", dir, func() (err error) {
		entries, err = f.entries(dir, prefix)
		return err
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	for i := 0; err == nil && i < len(entries); i++ {
		if e := entries[i]; strings.HasSuffix(e.Key, "/") {
			err = f.walk(ctx, e.Key, prefix, each)
		} else {
			err = each(e)
		}
	}
	return err
}

// entries returns the files and folders in dir that match the prefix, sorted by key. A folder's
// key ends with "/", which sorts the folder where the keys of its objects belong.
func (f *folder) entries(dir, prefix string) ([]Info, error) {
	names, err := f.fs.List(f.path(dir))
	if err != nil {
		return nil, err
	}
	var entries []Info
	for _, name := range names {
		key := dir + name
		if !strings.HasPrefix(key, prefix) || CheckKey(key) != nil {
			continue
		}
		switch info, err := f.fs.Stat(f.path(key)); {
		case errors.Is(err, fs.ErrNotExist): // deleted meanwhile
		case err != nil:
			return nil, err
		case info.IsDir():
			entries = append(entries, Info{Key: key + "/"})
		default:
			entries = append(entries, Info{Key: key, Size: info.Size(), Modified: info.ModTime()})
		}
	}
	slices.SortFunc(entries, func(a, b Info) int { return strings.Compare(a.Key, b.Key) })
	return entries, nil
}
