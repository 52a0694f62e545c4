//go:build linux

package lifecycle

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/test/seaweed"
)

// mainSite names the cluster's folder in the bucket.
const mainSite = "cluster"

func (w *world) bucketFlags(site string) []string {
	// The checkpoints of a soak add 1 MiB to the cache in five minutes. It must be full after the warm-up.
	cache := "8MiB"
	if w.options.Soak > 0 {
		cache = "2MiB"
	}
	return []string{
		"--tier-url", w.bucket.tierURL(site), "--tier-access-key", seaweed.AccessKey, "--tier-secret-key-file", filepath.Join(w.dir, "s3.secret"),
		"--tier-cache-bytes", cache, "--backup-interval=10s", "--backup-retention=10m", "--backup-key-file", filepath.Join(w.dir, "backup.key"),
	}
}

// startCluster installs all nodes, the first with more flags.
func (w *world) startCluster(binary string, first ...string) {
	w.nodes[0].install(binary, append(w.bucketFlags(mainSite), first...)...)
	for _, n := range w.nodes[1:] {
		w.join(n, binary)
	}
	w.await(func() error { return w.nodes[0].healthy("cluster") })
}

func (w *world) join(n *node, binary string, flags ...string) {
	token := w.nodes[0].run("cluster invite --listen %s", w.nodes[0].peerAddress)
	n.install(binary, slices.Concat(w.bucketFlags(mainSite), flags, []string{"--cluster-join", token, "--cluster-listen", n.peerAddress})...)
}

// startStandby installs the second site.
func (w *world) startStandby(binary string) {
	var flags []string
	if w.options.Soak > 0 { // the shop keeps all its records, so only a bucket lets disk use level off
		flags = w.bucketFlags("standby-" + w.temporaryName())
	}
	w.standby.install(binary, flags...)
	w.standby.mirror(w.nodes...)
}

// mirror makes a new site a standby. It mirrors everything but the temporary objects, because a mirror asks
// for an operator when its source deletes a topic.
func (n *node) mirror(source ...*node) {
	var urls []string
	for _, s := range source {
		urls = append(urls, s.url())
	}
	n.run("permission set %s --configure .* --write .* --read .*", n.administrator)
	n.run("mirror create main --interval 1s --topics [^%s].* --from %s --from-user %s --from-ca %s --registry %s/v1/registry --registry-user %[3]s --registry-ca %[4]s",
		temporaryPrefix, strings.Join(urls, ","), operator+":"+password, n.w.authority.Path("ca"), urls[0])
}

// member is a node in the cluster's status. Keeps is the number of its replicas.
type member struct {
	ID      uint64
	Address string
	Keeps   int
}

func (n *node) members() ([]member, error) {
	var status struct{ Nodes []member }
	err := n.get("/v1/cluster", &status)
	return status.Nodes, err
}

// member describes a node of a cluster, as another node sees it.
func (w *world) member(n *node) (m member) {
	w.Helper()
	w.await(func() error {
		members, err := w.other(n).members()
		if err != nil {
			return err
		}
		for _, m = range members {
			if m.Address == n.peerAddress {
				return nil
			}
		}
		return fmt.Errorf("%s is not among %+v", n, members)
	})
	return m
}

func (w *world) finishUpgrade() {
	w.nodes[0].run("cluster finish-upgrade")
	w.standby.run("cluster finish-upgrade")
}

// stopSafely stops a node as the manual's rolling restart does.
func (w *world) stopSafely(n *node) {
	if !w.single() {
		w.other(n).run("cluster safe-to-stop %d", w.member(n).ID)
	}
	n.stop()
}
