package access

import (
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// The data folder holds messages and password hashes, which other users must not read.
func TestDataFilesArePrivate(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	if out, errs, code := s.CLI("hello\n", "produce", "greetings"); code != 0 {
		t.Fatal(out, errs)
	}
	s.Stop()
	files := 0
	err := filepath.Walk(s.Data(), func(path string, info fs.FileInfo, err error) error {
		files++
		if err == nil && info.Mode().Perm()&0o027 != 0 {
			t.Errorf("%s has mode %s", path, info.Mode())
		}
		return err
	})
	if err != nil || files < 8 {
		t.Errorf("%d files: %v", files, err)
	}
}
