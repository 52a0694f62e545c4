package lab

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// MountDisk mounts an empty ext4 file system that lies in a file, until the test ends.
func MountDisk(t *testing.T) (dir string) {
	t.Helper()
	image := filepath.Join(t.TempDir(), "disk")
	dir = t.TempDir()
	run(t, "mkfs.ext4", "-q", "-m", "0", image, "2G")
	run(t, "mount", "-o", "loop", image, dir)
	t.Cleanup(func() { run(t, "umount", dir) })
	return dir
}

// FillDisk takes all the room that is left on a disk from MountDisk.
func FillDisk(t *testing.T, disk string) (undo func()) {
	t.Helper()
	filler := filepath.Join(disk, "filler")
	cmd := exec.Command("fallocate", "-l", "2G", filler) // fails, but keeps the space that it allocated
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), "No space left") {
		t.Fatalf("the disk did not fill up: %v %s", err, out)
	}
	return func() { run(t, "rm", filler) }
}

// StallDisk blocks every write to a disk from MountDisk. No signal ends a process that waits for a frozen file system,
// so a shell in its own process group thaws the disk when its input closes, even if the test is killed.
func StallDisk(t *testing.T, disk string) (undo func()) {
	t.Helper()
	cmd := exec.Command("sh", "-c", `trap '' PIPE; fsfreeze --freeze "$0" || exit; echo frozen; read _; fsfreeze --unfreeze "$0"`, disk)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if !bufio.NewScanner(out).Scan() {
		t.Fatalf("freezing %s: %v", disk, cmd.Wait())
	}
	return func() {
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("thawing %s: %v", disk, err)
		}
	}
}
