package cluster

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// withAnotherSecret returns a well-formed invitation token with a secret that the cluster never
// issued.
func withAnotherSecret(t *testing.T, token string) string {
	t.Helper()
	const prefix, secretAt, checksumSize = "polylog1-", 48, 4
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(token, prefix))
	if err != nil {
		t.Fatal(err)
	}
	b = b[:len(b)-checksumSize]
	b[secretAt]++
	sum := sha256.Sum256(b)
	return prefix + base64.RawURLEncoding.EncodeToString(append(b, sum[:checksumSize]...))
}

// TestALostNodeIsReplaced: a node loses its disk, and a new node takes its place.
func TestALostNodeIsReplaced(t *testing.T) {
	t.Parallel()
	servers := three(t)
	l := produce(t, servers[1].Kafka(), servers[3].Kafka())
	l.progress(20)
	token := invite(t, servers[1])
	refused := harness.Refuses(t, "--cluster-join", token, "--cluster-listen", harness.Reserve(t), "--cluster-replace", "2")
	if !strings.Contains(refused, "node 2 still answers") {
		t.Errorf("a node that runs can be replaced: %s", refused)
	}
	refused = harness.Refuses(t, "--cluster-join", withAnotherSecret(t, token), "--cluster-listen", harness.Reserve(t))
	if !strings.Contains(refused, "invitation is unknown") {
		t.Errorf("who has no invitation is told about the nodes: %s", refused)
	}
	servers[2].Kill()
	lost := until(t, servers[1], "degraded", func(s *status) bool { return !s.Nodes[1].Alive }).Nodes[1]
	refused = harness.Refuses(t, "--cluster-join", token, "--cluster-listen", lost.Address)
	if !strings.Contains(refused, "--cluster-replace 2") {
		t.Errorf("an empty folder at the address of node 2 is not told to replace it: %s", refused)
	}
	fourth := harness.Start(t, "--cluster-join", token, "--cluster-listen", harness.Reserve(t), "--cluster-replace", "2")
	st := until(t, fourth, "healthy with another node", func(s *status) bool {
		return healthy(s) && s.Nodes[0].ID == 1 && s.Nodes[1].ID == 3 && s.Nodes[2].ID == 4
	})
	t.Logf("%+v; the longest pause was %s", st, l.progress(20))
	safe(t, fourth, 1)
	servers[1].Kill() // the majority now needs the new node
	l.progress(20)
	l.end(fourth.Kafka())

	refusedWith(t, servers[2], "retired")
}

// TestSeeds: three empty nodes with the same seed list find each other, and one of them creates
// the cluster.
func TestSeeds(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("a secret that nobody guesses\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var seeds []string // addresses of this machine that nobody else uses
	for i := range 3 {
		seeds = append(seeds, fmt.Sprintf("127.%d.%d.%d:7633", 1+os.Getpid()>>8&0x7f, os.Getpid()&0xff, i+1))
	}
	started := make(chan *harness.Server, len(seeds))
	for i, address := range seeds {
		list := strings.Join(append(append([]string{}, seeds[i:]...), seeds[:i]...), ",")
		go func() {
			started <- harness.Start(t, "--cluster-seeds", list, "--cluster-secret-file", secret, "--cluster-listen", address)
		}()
	}
	var one *harness.Server
	for range seeds {
		select {
		case one = <-started:
		case <-time.After(patience):
			t.Fatal("a node does not start")
		}
	}
	until(t, one, "healthy", healthy)
}

// TestTheMajorityIsLost: after two nodes are lost, the third is recovered as a single-node
// cluster, which then grows again.
func TestTheMajorityIsLost(t *testing.T) {
	t.Parallel()
	servers := three(t)
	l := produce(t, servers[1].Kafka(), servers[2].Kafka(), servers[3].Kafka())
	l.progress(20)
	l.end(servers[2].Kafka())
	servers[2].Stop()
	servers[2].Restart() // a node is ready only once it has all committed entries
	for id := uint64(1); id <= 3; id++ {
		servers[id].Kill()
	}
	_, errs, code := servers[2].CLI("", "cluster", "recover", "--data-dir", servers[2].Data())
	if code == 0 || !strings.Contains(errs, "--lose-the-others") {
		t.Errorf("nodes are given up without a question: %s", errs)
	}
	if out, errs, code := servers[2].CLI("", "cluster", "recover", "--data-dir", servers[2].Data(), "--lose-the-others"); code != 0 {
		t.Fatalf("recover: %s%s", out, errs)
	}
	servers[2].Restart()
	if st := statusOf(t, servers[2]); len(st.Nodes) != 1 || st.Leader != 2 {
		t.Errorf("the cluster is %+v", st)
	}
	l.check(servers[2].Kafka())
	join(t, invite(t, servers[2]))
	until(t, servers[2], "a node with a copy", func(s *status) bool {
		return s.Health == "copying" && len(s.Nodes) == 2 && s.Nodes[1].Keeps > 1
	})
}

// TestFirstInvitation: the invitation takes its address from the server's settings. If they do
// not suffice, the error says what is missing.
func TestFirstInvitation(t *testing.T) {
	t.Parallel()
	address := harness.Reserve(t)
	first := harness.Start(t, "--cluster-listen", address)
	invite(t, first)
	if out, _, _ := first.CLI("", "cluster", "status"); !strings.Contains(out, address) {
		t.Errorf("the node does not listen on %s:\n%s", address, out)
	}
	plain := harness.Start(t)
	for flag, hint := range map[string]string{"--listen=": "--listen", "--listen=:0": "--advertise"} {
		if _, errs, code := plain.CLI("", "cluster", "invite", flag); code == 0 || !strings.Contains(errs, hint) {
			t.Errorf("invite %s ends with %d and does not name %s: %s", flag, code, hint, errs)
		}
	}
}
