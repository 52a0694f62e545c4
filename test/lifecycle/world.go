//go:build linux

package lifecycle

import (
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/lifecycle/judge"
	"github.com/polylog-mq/polylog/test/pki"
	"github.com/polylog-mq/polylog/test/seaweed"
)

// world is one shop with its servers and clients. Its methods end the test if they fail, so the
// clients' goroutines use only those that return an error or cannot fail.
type world struct {
	*recorder
	options Options
	// random makes the choices of the current event.
	random *rand.Rand
	// dir holds certificates and keys.
	dir       string
	authority *pki.Authority
	https     *http.Client
	database  *pgtest.Server
	bucket    *bucket
	// nodes are the machines of the site that runs the shop. The list changes only while no client runs.
	nodes   []*node
	standby *node
	// formerSite has the machines of the first site from a failover to the failback. The first of them is the standby.
	formerSite []*node
	// noSmallDisks says why the nodes have no disks of their own, or is nil.
	noSmallDisks error

	ledger             judge.Ledger
	accounts           judge.Accounts
	judgeDir           string
	producers, workers group
	courier            courier
	// amqp10Deliveries counts what secondPacker has handled.
	amqp10Deliveries atomic.Int64
	// paymentSchema is the version in which payments are written.
	paymentSchema atomic.Pointer[paymentSchema]
	// skipped is the time.Duration by which all correct clocks are ahead of the real one.
	skipped atomic.Int64
	// holdEnds is the real time until which health may warn of a long stop.
	holdEnds time.Time
	// names counts the temporary objects.
	names int
}

func newWorld(t *recorder, o Options, s3 string, nodes int) *world {
	w := &world{recorder: t, options: o, dir: t.TempDir(), judgeDir: t.ArtifactDir()}
	var err error
	w.authority, err = pki.New(w.dir)
	w.check(err)
	w.https = &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{TLSClientConfig: w.authority.Client()}}
	w.check(os.WriteFile(filepath.Join(w.dir, "s3.secret"), []byte(seaweed.SecretKey), 0o600))
	w.check(os.WriteFile(filepath.Join(w.dir, "backup.key"), []byte(strings.Repeat("5a", 32)), 0o600))
	w.database = pgtest.Start(t, harness.Reserve(t))
	w.bucket = newBucket(t.T, s3, nodes, o.Seed)
	for range nodes {
		w.nodes = append(w.nodes, w.newNode(operator))
	}
	w.standby = w.newNode(standbyOperator)
	t.Cleanup(w.stopClients)
	return w
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// await repeats an attempt until it returns nil.
func (w *world) await(attempt func() error) {
	w.Helper()
	harness.EventuallyEvery(w, 200*time.Millisecond, attempt)
}

// now returns the time that a correct clock shows.
func (w *world) now() time.Time { return time.Now().Round(0).Add(time.Duration(w.skipped.Load())) }

// victim chooses a node for the current event.
func (w *world) victim() *node { return w.nodes[w.random.IntN(len(w.nodes))] }

// anyNode chooses a node for a client, as a load balancer without health checks would.
func (w *world) anyNode() *node { return w.nodes[rand.IntN(len(w.nodes))] }

// other returns a node of a cluster that is not n, or the single node.
func (w *world) other(n *node) *node {
	if n != w.nodes[0] {
		return w.nodes[0]
	}
	return w.nodes[len(w.nodes)-1]
}

// bothSites returns the standby and the cluster's nodes.
func (w *world) bothSites() []*node { return append([]*node{w.standby}, w.nodes...) }

func (w *world) single() bool { return len(w.nodes) == 1 }

// seeded returns a random source that depends on nothing but the arguments.
func seeded(seed uint64, name string, number int64) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(name)))<<32+uint64(number)))
}

// alreadyDone matches the refusal of a change that has been made before.
var alreadyDone = regexp.MustCompile(`(?i)already|does not exist|there is no|not.found`)

// change is await for an attempt that is not idempotent: after a failure with an unknown outcome, it
// accepts the answer that the change has been made.
func (w *world) change(attempt func() error) {
	w.Helper()
	unknown := false
	w.await(func() error {
		err := attempt()
		if err == nil {
			return nil
		}
		if done := alreadyDone.MatchString(err.Error()); !done {
			unknown = true
		} else if unknown {
			err = nil
		}
		return err
	})
}
