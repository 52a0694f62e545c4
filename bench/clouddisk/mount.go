package clouddisk

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// dirVariable passes the mount point to the model's process.
const dirVariable = "BENCH_CLOUD_DISK"

// Mount mounts an empty disk at dir, which it creates if necessary. The disk lasts until unmount is
// called or this process ends. Its bytes lie in an unnamed file on the file system of dir. Mount
// needs root, and a program that calls ServeIfChild.
func Mount(dir string) (unmount func() error, err error) {
	self, errSelf := os.Executable()
	cmd := exec.Command(self)
	cmd.Env, cmd.Stderr = append(os.Environ(), dirVariable+"="+dir), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not reach it before the servers have stopped
	lifeline, errIn := cmd.StdinPipe()
	ready, errOut := cmd.StdoutPipe()
	err = errors.Join(errSelf, errIn, errOut, os.MkdirAll(dir, 0o755))
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the modelled disk: %w", err)
	}
	unmount = func() error {
		if err := errors.Join(lifeline.Close(), cmd.Wait()); err != nil {
			return fmt.Errorf("the modelled disk at %s: %w", dir, err)
		}
		return nil
	}
	if _, err := bufio.NewReader(ready).ReadString('\n'); err != nil {
		return nil, errors.Join(errors.New("a modelled disk needs root, FUSE, a loop device and mkfs.ext4"), unmount())
	}
	return unmount, nil
}

// ServeIfChild runs the model and exits, if Mount has started this process. Call it first in main.
func ServeIfChild() {
	dir := os.Getenv(dirVariable)
	if dir == "" {
		return
	}
	if err := serve(dir); err != nil {
		fmt.Fprintln(os.Stderr, "modelled disk:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// depth is the number of requests that can be in flight, as in the queue of a loop device.
const depth = 128

// serve keeps a disk mounted until the standard input ends or a signal arrives.
func serve(dir string) error {
	runtime.GOMAXPROCS(16) // a sleeping request keeps its processor, and must not delay the next request
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	ctx, orphaned := context.WithCancel(ctx)
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // any error also means that the parent is gone
		orphaned()
	}()
	device, server, err := attach(dir)
	if err != nil {
		return err
	}
	// Lazy initialization would write in the background, during the measurements.
	_, err = run("mkfs.ext4", "-q", "-m", "0", "-J", "size=128", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", device)
	if err == nil {
		_, err = run("mount", "-o", "noinit_itable", device, dir)
	}
	_, errDetach := run("losetup", "--detach", device) // a mounted device is detached when it is unmounted
	if err := errors.Join(err, errDetach); err != nil {
		return err
	}
	fmt.Println("mounted") //nolint:forbidigo // the parent process waits for this line
	<-ctx.Done()
	// A server that is still ending keeps a lazily unmounted disk, so serve it until the kernel lets go.
	if _, err := run("umount", "--lazy", dir); err != nil {
		return err
	}
	server.Wait()
	return nil
}

// attach returns a loop device whose requests the model serves. The FUSE server ends when the device
// is detached. It uses dir as a temporary mount point.
func attach(dir string) (device string, server *fuse.Server, err error) {
	image, err := os.CreateTemp(dir, "image-")
	if err != nil {
		return "", nil, err
	}
	if err := errors.Join(os.Remove(image.Name()), image.Truncate(size)); err != nil {
		return "", nil, err
	}
	const name = "volume"
	root, forever := new(fs.Inode), 24*time.Hour
	server, err = fs.Mount(dir, root, &fs.Options{
		AttrTimeout: &forever,
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true, DisableXAttrs: true, DisableSplice: true, MaxWrite: 1 << 20, MaxBackground: depth,
			ExtraCapabilities: fuse.CAP_ASYNC_DIO, // without it, the kernel sends one request at a time
		},
		OnAdd: func(ctx context.Context) {
			root.AddChild(name, root.NewPersistentInode(ctx, &volume{image: image}, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return "", nil, fmt.Errorf("mount FUSE at %s: %w", dir, err)
	}
	device, err = run("losetup", "--find", "--show", "--direct-io=on", filepath.Join(dir, name))
	return device, server, errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH)) // the device keeps the file open
}

// run returns the output of a command.
func run(args ...string) (string, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}
