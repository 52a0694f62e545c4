//go:build linux

package lifecycle

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// The users, who all have the same password. It is also the secret of the teams' access keys.
const (
	operator        = "operator"
	standbyOperator = "standby-operator"
	shopTeam        = "shop"
	dispatchTeam    = "dispatch"
	password        = "a-password-for-the-shop"
)

const (
	// memoryLimit is in bytes. A node gets the settings that it would derive from a container's limit,
	// and checkPeakMemory stands in for the kernel.
	memoryLimit = 1_000_000_000
	diskSize    = "250m"
)

// node is a machine with its disk, clock and addresses, which outlive the server on it.
type node struct {
	*harness.Server
	w               *world
	administrator   string
	disk, clockFile string
	peerAddress     string
	mqttAddress     string
	// tls has the address of each protocol's TLS listener.
	tls map[string]string
}

func (w *world) newNode(administrator string) *node {
	n := &node{
		w: w, administrator: administrator, clockFile: filepath.Join(w.TempDir(), "shift"),
		peerAddress: harness.Reserve(w), mqttAddress: harness.Reserve(w), tls: map[string]string{},
	}
	n.disk, w.noSmallDisks = harness.TrySmallDisk(w, diskSize)
	if w.noSmallDisks != nil {
		n.disk = w.TempDir()
	}
	for _, protocol := range []string{"kafka", "amqp", "aws", "redis", "http"} {
		n.tls[protocol] = harness.Reserve(w)
	}
	n.setClockError(0)
	return n
}

// install starts a server on an empty data folder. An empty binary means the one under test.
func (n *node) install(binary string, more ...string) {
	n.w.Helper()
	n.w.check(os.RemoveAll(filepath.Join(n.disk, "data")))
	// The WAL files in the cache are not rewritten, so disk use grows until the cache is full. In a
	// soak that must happen during the warm-up.
	cache := "64MiB"
	if n.w.options.Soak > 0 {
		cache = "8MiB"
	}
	flags := []string{
		"--data-shards=3", fmt.Sprintf("--memory-refuse-above=%dB", memoryLimit*6/10), "--memory-cache", cache, "--trash-retention=5m",
	}
	for protocol, address := range n.tls {
		flags = append(flags, n.w.authority.Flags(protocol, false)...)
		flags = append(flags, "--"+protocol+"-tls-listen="+address)
	}
	n.Server = harness.StartOn(n.w, harness.Machine{Binary: binary, Env: append(
		n.mqttEnvironment(),
		fmt.Sprint("GOMEMLIMIT=", memoryLimit*9/10), "CLOCK_SHIFT_FILE="+n.clockFile, "POLYLOG_FIRST_USER="+n.administrator+":"+password,
	)}, n.disk, slices.Concat(flags, more)...)
}

// setClockError sets how far the machine's clock is ahead of the correct time.
func (n *node) setClockError(ahead time.Duration) {
	n.w.check(os.WriteFile(n.clockFile, []byte((time.Duration(n.w.skipped.Load()) + ahead).String()), 0o600))
}

func (n *node) stop() {
	n.w.Helper()
	n.checkPeakMemory()
	n.Stop()
}

func (n *node) kill() {
	n.w.Helper()
	n.checkPeakMemory()
	n.Kill()
}

// checkPeakMemory fails if the process has ever exceeded the memory limit.
func (n *node) checkPeakMemory() {
	n.w.Helper()
	if n.Exited() {
		n.w.Fatalf("%s has exited", n)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	n.w.check(err)
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	_, err = fmt.Sscan(peak, &kib)
	n.w.check(err)
	if kib<<10 > memoryLimit {
		n.w.Fatalf("%s has used %d MiB of memory, which is over its limit", n, kib>>10)
	}
}

func (n *node) String() string {
	if n == n.w.standby {
		return "the standby"
	}
	if i := slices.Index(n.w.nodes, n); i >= 0 {
		return fmt.Sprint("node ", i+1)
	}
	return "the added node"
}

func (n *node) url() string { return "https://" + n.tls["http"] }

// try runs a command as the administrator, and returns its output. A command that reads a secret
// gets the password.
func (n *node) try(command string) (string, error) {
	out, errs, code := n.CLIWith([]string{
		"POLYLOG_BROKERS=" + n.tls["kafka"], "POLYLOG_HTTP=" + n.url(), "POLYLOG_TLS_CA=" + n.w.authority.Path("ca"),
	}, password+"\n", append(strings.Fields(command), "--user", n.administrator+":"+password)...)
	if code != 0 {
		return "", fmt.Errorf("polylog %s at %s: exit code %d: %s%s", command, n, code, out, errs)
	}
	return strings.TrimSpace(out), nil
}

// run repeats a command until it succeeds, since any request can fail while a leader changes.
func (n *node) run(format string, args ...any) (out string) {
	n.w.Helper()
	n.w.change(func() (err error) {
		out, err = n.try(fmt.Sprintf(format, args...))
		return err
	})
	return out
}

// request sends JSON as the administrator. The answer may be nil, or a *[]byte for the body as it is.
func (n *node) request(method, path string, body, answer any) (err error) {
	var text []byte
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(n.w.Context(), method, n.url()+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	request.SetBasicAuth(n.administrator, password)
	response, err := n.w.https.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if text, err = io.ReadAll(response.Body); err != nil {
		return err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s at %s: %s: %s", method, path, n, response.Status, text)
	}
	switch answer := answer.(type) {
	case nil:
	case *[]byte:
		*answer = text
	default:
		err = json.Unmarshal(text, answer)
	}
	return err
}

func (n *node) get(path string, answer any) error {
	return n.request(http.MethodGet, path, nil, answer)
}

// sql returns the shop team's client of the SQL API.
func (n *node) sql() harness.SQL {
	return harness.SQL{URL: n.url() + "/v1/sql", User: shopTeam, Password: password, Client: n.w.https}
}
