package lab

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

const (
	// User is the nodes' administrator. The user guest cannot log in from another machine.
	User = "lab"
	// Password is that user's password.
	Password = "password-of-the-lab"
	// FirstUser is the environment variable that creates that administrator.
	FirstUser = "POLYLOG_FIRST_USER=" + User + ":" + Password

	// Dialled is an nftables match for the connections that the sending node has opened. A node
	// sends only over connections that it opened, so dropping those cuts one direction and leaves
	// the other working.
	Dialled = "tcp dport " + peerPort

	// routerVariable is the environment variable that passes the router's network namespace to the
	// test binary that runs in it.
	routerVariable = "LAB_ROUTER"
	peerPort       = "25633"
	machines       = 4
)

var ports = map[string]string{
	"cluster": peerPort, "kafka": "25092", "amqp": "25672", "mqtt": "25883", "stomp": "25613",
	"aws": "25566", "redis": "25379", "sql": "25088", "http": "25080",
}

// networks counts the networks that this process has built, so that each has its own name.
var networks atomic.Int64

// Lab is a network of machines with the ids 1 to 4.
type Lab struct {
	t      *testing.T
	router string
}

// run runs a tool and returns its output. It fails the test if the tool fails.
func run(t *testing.T, tool string, args ...string) string {
	t.Helper()
	out, err := exec.Command(tool, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", tool, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func namespaceOf(router string, id uint64) string { return fmt.Sprintf("%s-%d", router, id) }

// hostOf returns the address of a machine, from the range reserved for benchmarks.
func hostOf(id uint64) string { return fmt.Sprintf("198.18.%d.2", id) }

// PeerAddress returns the address at which the other nodes reach the node of a machine.
func PeerAddress(id uint64) string { return hostOf(id) + ":" + peerPort }

// Inside reports whether this process runs in a lab.
func Inside() bool { return os.Getenv(routerVariable) != "" }

// Enter builds a network, and runs the calling test again in a process inside it. In that process, Enter returns
// the lab. In the first process, it returns nil when the other has ended.
func Enter(t *testing.T) *Lab {
	t.Helper()
	if Inside() {
		l := &Lab{t: t, router: os.Getenv(routerVariable)}
		l.nft("add table ip lab; add counter ip lab dropped; add chain ip lab cuts { type filter hook forward priority 0; }")
		return l
	}
	// Ctrl-C ends the other process. This one stays to delete the network.
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	t.Cleanup(func() {
		signal.Stop(interrupts)
		if len(interrupts) > 0 {
			os.Exit(1)
		}
	})
	router := buildNetwork(t)
	only := "-test.run=^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"
	cmd := exec.Command("ip", slices.Concat([]string{"netns", "exec", router}, os.Args, []string{only})...)
	cmd.Env = append(os.Environ(), routerVariable+"="+router, FirstUser, "POLYLOG_BINARY="+harness.Binary(t))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		t.Error(err)
	}
	return nil
}

func buildNetwork(t *testing.T) (router string) {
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
	router = fmt.Sprintf("polylog-%d-lab%d", os.Getpid(), networks.Add(1))
	add(router)
	run(t, "ip", "netns", "exec", router, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
	for id := uint64(1); id <= machines; id++ {
		node := namespaceOf(router, id)
		add(node)
		ip("-n %s link add node%d up type veth peer name eth0 netns %s", router, id, node)
		ip("-n %s address add 198.18.%d.1/24 dev node%[2]d", router, id)
		ip("-n %s address add %s/24 dev eth0", node, hostOf(id))
		ip("-n %s link set eth0 up", node)
		ip("-n %s route add default via 198.18.%d.1", node, id)
	}
	return router
}

// Start starts a server on a machine, with its data on the given disk, and with a listener for each protocol that the
// test can reach. The log goes to logFile, unless that is empty.
func (l *Lab) Start(id uint64, disk, logFile string, flags ...string) *harness.Server {
	l.t.Helper()
	all := []string{"--insecure", "--memory-cache", "64MiB"}
	for listener, port := range ports {
		all = append(all, "--"+listener+"-listen", hostOf(id)+":"+port)
	}
	machine := harness.Machine{Namespace: namespaceOf(l.router, id), LogFile: logFile}
	return harness.StartOn(l.t, machine, disk, append(all, flags...)...)
}

func (l *Lab) nft(command string) string {
	return run(l.t, "ip", "netns", "exec", l.router, "nft", command)
}

// Drop silently drops the packets from one machine to another that fit an nftables match, until Reconnect is called.
func (l *Lab) Drop(from, to uint64, match string) {
	l.nft(fmt.Sprintf("add rule ip lab cuts ip saddr %s ip daddr %s %s counter name dropped drop", hostOf(from), hostOf(to), match))
}

// Reconnect undoes every Drop.
func (l *Lab) Reconnect() { l.nft("flush chain ip lab cuts") }

var packetCount = regexp.MustCompile(`packets (\d+)`)

// Dropped returns how many packets the router has dropped so far.
func (l *Lab) Dropped() int64 {
	return l.number(packetCount.FindStringSubmatch(l.nft("list counter ip lab dropped"))[1])
}

// Received returns how many bytes the router has passed to a machine so far.
func (l *Lab) Received(id uint64) int64 {
	return l.number(run(l.t, "cat", fmt.Sprintf("/sys/class/net/node%d/statistics/tx_bytes", id)))
}

func (l *Lab) number(text string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		l.t.Fatal(err)
	}
	return n
}
