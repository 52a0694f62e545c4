package harness

import (
	"fmt"
	"os/exec"
	"testing"
)

// SmallDisk mounts a tmpfs of the given size, such as "500m", or skips the test.
func SmallDisk(t testing.TB, size string) string {
	t.Helper()
	dir, err := TrySmallDisk(t, size)
	if err != nil {
		t.Skip(err)
	}
	return dir
}

// TrySmallDisk is like SmallDisk, but returns an error if the test may not mount a file system.
func TrySmallDisk(t testing.TB, size string) (string, error) {
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size="+size, "tmpfs", dir).CombinedOutput(); err != nil {
		return "", fmt.Errorf("mounting a small disk, which needs root: %w: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("unmounting: %v %s", err, out)
		}
	})
	return dir, nil
}
