package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// The lab is three machines connected to a router, each in its own network namespace. The test
// and its clients run in the router's namespace. No interface leads to the host's network,
// whose firewall rules and routes stay untouched.

const (
	// labVariable is the environment variable that passes the router's network namespace to the
	// test binary that runs in it.
	labVariable = "CHAOS_LAB"
	peerPort    = "25633"
	labUser     = "lab:password-of-the-lab"
)

// run runs a tool and fails the test if the tool fails.
func run(t *testing.T, tool string, args ...string) {
	t.Helper()
	if out, err := exec.Command(tool, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", tool, strings.Join(args, " "), err, out)
	}
}

func namespaceOf(router string, id uint64) string { return fmt.Sprintf("%s-%d", router, id) }

// hostOf returns the address of a machine, from the range reserved for benchmarks.
func hostOf(id uint64) string { return fmt.Sprintf("198.18.%d.2", id) }

// runInLab builds the network and runs the calling test again inside it.
func runInLab(t *testing.T) {
	t.Helper()
	for _, tool := range []string{"ip", "nft", "mkfs.ext4", "fsfreeze", "fallocate"} {
		if _, err := exec.LookPath(tool); err != nil || os.Geteuid() != 0 {
			t.Fatalf("this test needs root and %s (Debian: iproute2, nftables, e2fsprogs, util-linux)", tool)
		}
	}
	ip := func(format string, a ...any) { run(t, "ip", strings.Fields(fmt.Sprintf(format, a...))...) }
	add := func(name string) {
		ip("netns add %s", name)
		t.Cleanup(func() { ip("netns delete %s", name) })
		ip("-n %s link set lo up", name)
	}
	router := fmt.Sprintf("polylog-%d", os.Getpid())
	add(router)
	run(t, "ip", "netns", "exec", router, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
	for id := uint64(1); id <= 3; id++ {
		node := namespaceOf(router, id)
		add(node)
		ip("-n %s link add node%d up type veth peer name eth0 netns %s", router, id, node)
		ip("-n %s address add 198.18.%d.1/24 dev node%[2]d", router, id)
		ip("-n %s address add %s/24 dev eth0", node, hostOf(id))
		ip("-n %s link set eth0 up", node)
		ip("-n %s route add default via 198.18.%d.1", node, id)
	}
	cmd := exec.Command("ip", slices.Concat([]string{"netns", "exec", router}, os.Args, []string{"-test.run=^" + t.Name() + "$"})...)
	cmd.Env = append(os.Environ(), labVariable+"="+router, "POLYLOG_FIRST_USER="+labUser, "POLYLOG_BINARY="+harness.Binary(t))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

// lab is a cluster of three nodes, each with a network and a disk of its own.
type lab struct {
	t       *testing.T
	router  string
	servers map[uint64]*harness.Server
	disks   map[uint64]string // mount points
}

func startLab(t *testing.T, router string) *lab {
	t.Helper()
	l := &lab{t: t, router: router, servers: map[uint64]*harness.Server{}, disks: map[uint64]string{}}
	l.nft("add table ip lab; add chain ip lab cuts { type filter hook forward priority 0; }")
	for id := uint64(1); id <= 3; id++ {
		host := hostOf(id)
		flags := []string{
			"--insecure", "--memory-cache", "64MiB",
			"--kafka-listen", host + ":25092", "--amqp-listen", host + ":25672", "--cluster-listen", host + ":" + peerPort,
		}
		if id > 1 {
			flags = append(flags, "--cluster-join", invite(t, l.servers[1], "--listen", hostOf(1)+":"+peerPort))
		}
		l.disks[id] = mountDisk(t)
		l.servers[id] = harness.StartOn(t, harness.Machine{Namespace: namespaceOf(router, id)}, l.disks[id], flags...)
	}
	until(t, l.servers[1], "healthy", healthy)
	return l
}

// mountDisk mounts an empty ext4 file system that lies in a file.
func mountDisk(t *testing.T) string {
	t.Helper()
	image, dir := filepath.Join(t.TempDir(), "disk"), t.TempDir()
	run(t, "mkfs.ext4", "-q", "-m", "0", image, "2G")
	run(t, "mount", "-o", "loop", image, dir)
	t.Cleanup(func() { run(t, "umount", dir) })
	return dir
}

func (l *lab) nft(command string) { run(l.t, "ip", "netns", "exec", l.router, "nft", command) }

// drop silently drops the matching packets from one node to another, until l.reconnect is
// called.
func (l *lab) drop(from, to uint64, match string) {
	l.nft(fmt.Sprintf("add rule ip lab cuts ip saddr %s ip daddr %s %s drop", hostOf(from), hostOf(to), match))
}

func (l *lab) reconnect() { l.nft("flush chain ip lab cuts") }

// fillDisk takes all the room that is left on a node's disk.
func (l *lab) fillDisk(id uint64) (undo func()) {
	filler := filepath.Join(l.disks[id], "filler")
	cmd := exec.Command("fallocate", "-l", "2G", filler) // fails, but keeps the space that it allocated
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), "No space left") {
		l.t.Fatalf("the disk did not fill up: %v %s", err, out)
	}
	return func() { run(l.t, "rm", filler) }
}

// stallDisk blocks every write to a node's disk.
func (l *lab) stallDisk(id uint64) (undo func()) {
	run(l.t, "fsfreeze", "--freeze", l.disks[id])
	return func() { run(l.t, "fsfreeze", "--unfreeze", l.disks[id]) }
}
