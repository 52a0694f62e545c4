package peer

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// MountDisk creates a folder, and mounts there an empty ext4 file system of the given size in bytes.
// The file system lies in a file next to the folder. Mounting needs root.
func MountDisk(dir string, size int64) (unmount func() error, err error) {
	image := dir + ".ext4"
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create a mount point: %w", err)
	}
	err = command("mkfs.ext4", "-q", "-m", "0", image, fmt.Sprint(size>>10, "k"))
	if err == nil {
		err = command("mount", "-o", "loop", image, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("a small disk needs root and mkfs.ext4: %w", err)
	}
	unmount = func() error { return command("umount", dir) }
	if err := os.Remove(image); err != nil { // the mount keeps it open; without a name it is not counted twice
		return nil, errors.Join(err, unmount())
	}
	return unmount, nil
}

func command(args ...string) error {
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}
