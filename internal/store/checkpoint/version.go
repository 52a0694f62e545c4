package checkpoint

import (
	"fmt"
	"strconv"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// writtenFormat is Pebble's file format version. Opening a database upgrades it
// irreversibly, so it is pinned here instead of following pebble.FormatNewest. Raise it
// only in a release whose notes say that downgrading is impossible.
const writtenFormat = pebble.FormatValueSeparation

// Format returns the format version of Pebble's files in a directory (0 if there is no
// database), and the highest version that this program can open. It changes nothing. Damaged or
// missing files are left for Open to detect.
func Format(fs vfs.FS, dir string) (found, known int, err error) {
	text, err := atomicfs.ReadMarker(fs, dir, "format-version")
	if err != nil && !oserror.IsNotExist(err) {
		return 0, 0, fmt.Errorf("reading the format of the checkpoint database: %w", err)
	}
	found, _ = strconv.Atoi(text) // 0 if the marker is missing or invalid
	return found, int(pebble.FormatNewest), nil
}
