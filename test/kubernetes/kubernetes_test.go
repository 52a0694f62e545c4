package kubernetes

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// The longest waits of a client: in a planned operation, and when a pod fails.
const (
	plannedWait = 10 * time.Second
	faultWait   = deadAddressWait + plannedWait
)

// deadAddressWait is how long franz-go can keep dialling a failed pod's address, at which nothing answers. It dials
// twice for the produce request and twice for the metadata, for 10 s each, and no server hears from it meanwhile.
const deadAddressWait = 4 * 10 * time.Second

// step is an operation, after which the clients are judged.
type step struct {
	name string
	run  func(cluster)
	// longestWait is 0 if the step stops the cluster.
	longestWait time.Duration
	// mayRefuse is set if new connections may fail.
	mayRefuse bool
}

var steps = []step{
	// The previous release's pods do not linger, so to a client each stop is a failure.
	{"upgrade from the previous release", upgradeFromPrevious, faultWait, true},
	{"refused upgrades", refuseUpgrades, plannedWait, false},
	{"production values", serveOnlyTLS, plannedWait, false},
	{"deleted pod", deletePod, plannedWait, false},
	{"larger volumes", enlargeVolumes, plannedWait, false},
	{"five pods and three", scaleUpAndDown, plannedWait, true}, // a retired pod exits while it is in the Service
	{"rolling restart", restartAll, plannedWait, false},
	{"lost volume", loseVolume, faultWait, true},
	{"load balancers", addLoadBalancers, plannedWait, false}, // late, because they hide the DNS cache from Kafka's clients
	{"wrong image in all pods", repairWrongImage, 0, true},
}

// TestKubernetes takes one release through all steps. Each needs those before it.
func TestKubernetes(t *testing.T) {
	c := startCluster(t)
	// With all these listeners, a node has as many addresses as the previous release can store.
	c.run("helm", "install", "polylog", filepath.Join(*work, "previous-chart"), "--set",
		"image.tag=previous,replicas=3,antiAffinity=preferred,strictValues=true,insecure=false,firstUser.existingSecret=admin,"+
			"tls.existingSecret=certificate,mqtt.enabled=true,mqtt.websocket=true,stomp.enabled=true,stomp.websocket=true,"+
			`settings.kafka\.default-partitions=16`)
	c.awaitSettled(3)
	c.startClient()
	for _, s := range steps {
		finished := false
		t.Run(s.name, func(t *testing.T) {
			c := cluster{t}
			s.run(c)
			finished = true
			longest, refused := c.judgeClients()
			if s.longestWait > 0 && longest > s.longestWait || refused > 0 && !s.mayRefuse {
				t.Errorf("a client has waited for %s, and %d new connections have failed", longest, refused)
				c.describe() // later steps replace the pods and their logs
			}
		})
		if !finished {
			return
		}
	}
	t.Run("uninstall", func(t *testing.T) { uninstallAfterATimeout(cluster{t}) })
}

func upgradeFromPrevious(c cluster) {
	c.upgrade("image.tag=,kafkaInternal=true")
	c.wantPauseBetweenPods("15")
	c.awaitSettled(3)
	c.wantBrokers("9094", podNames)
	_, err := c.polylog("cluster finish-upgrade")
	c.check(err)
	c.run("helm", "test", "polylog")
}

// wantPauseBetweenPods takes the seconds for which a rollout waits after each pod, or "" for none.
func (c cluster) wantPauseBetweenPods(seconds string) {
	c.Helper()
	if got := c.kubectl("get statefulset polylog -o jsonpath={.spec.minReadySeconds}"); got != seconds {
		c.Errorf("minReadySeconds is %q, not %q", got, seconds)
	}
}

// wantBrokers checks that a port sends Kafka's clients to the three pods' names in a domain.
func (c cluster) wantBrokers(port, domain string) {
	c.Helper()
	var want []string
	for i := range 3 {
		want = append(want, fmt.Sprintf("polylog-%d.%s:%s", i, domain, port))
	}
	c.eventually(func() error {
		var got []string
		if err := c.askClient("brokers/"+port, &got); err != nil || slices.Equal(got, want) {
			return err
		}
		return fmt.Errorf("the brokers are %v, not %v", got, want)
	})
}

func refuseUpgrades(c cluster) {
	c.wantText(c.refusedUpgrade(`settings.kafka\.default-partition=3`), "there is no setting kafka.default-partition")
	c.wantText(c.refusedUpgrade("insecure=true,service.type=LoadBalancer"), "asks for no login")
	c.wantText(c.refusedUpgrade("storage.size=1Gi"), "cannot shrink")
	c.refusedUpgrade("image.tag=missing", "--timeout=15s")
	c.upgrade("storage.size=20480Mi") // the same size
	c.upgrade("storage.size=20Gi")
}

func serveOnlyTLS(c cluster) {
	c.upgrade("tls.only=true,zones.enabled=true,serviceAccount.create=true")
	c.wantPauseBetweenPods("")
	for _, n := range c.awaitSettled(3).Nodes {
		if n.Rack != "a" {
			c.Errorf("node %d is in the rack %q, and not in its zone", n.ID, n.Rack)
		}
	}
	c.run("helm", "test", "polylog")
	review, _ := c.polylog("check production") // other findings fail it
	c.wantText(strings.Join(strings.Fields(review), " "), "tls passed")
	if banner := c.kubectl("logs polylog-0"); strings.Contains(banner, "guest:guest") {
		c.Errorf("the banner offers guest:\n%s", banner)
	}
}

func addLoadBalancers(c cluster) {
	c.upgrade("external.enabled=true,external.domain=outside.test")
	c.awaitSettled(3)
	c.wantBrokers("9093", "outside.test")
	c.wantBrokers("9094", podNames)
}

func deletePod(c cluster) {
	c.kubectl("delete pod polylog-1")
	c.awaitSettled(3)
}

// enlargeVolumes follows the steps that the chart prints. This node cannot expand volumes, so it leaves them as they are.
func enlargeVolumes(c cluster) {
	const (
		orphan = "delete statefulset polylog --cascade=orphan"
		pods   = "get pods -l app.kubernetes.io/instance=polylog,!job-name -o jsonpath={.items[*].metadata.uid}"
	)
	message := c.refusedUpgrade("storage.size=30Gi")
	c.wantText(message, `patch pvc data-polylog-2 -p '{"spec":{"resources":{"requests":{"storage":"30Gi"}}}}'`)
	c.wantText(message, orphan)
	before := c.kubectl(pods)
	c.kubectl(orphan)
	c.upgrade("storage.size=30Gi")
	c.awaitSettled(3)
	if c.kubectl(pods) != before {
		c.Error("pods were restarted")
	}
}

func scaleUpAndDown(c cluster) {
	c.upgrade("replicas=5")
	c.awaitSettled(5)
	c.wantText(c.upgrade("replicas=3"), "delete pvc data-polylog-3 data-polylog-4")
	c.awaitSettled(3)
	c.kubectl("delete pvc data-polylog-3 data-polylog-4")
}

func restartAll(c cluster) {
	c.kubectl("rollout restart statefulset polylog")
	c.awaitSettled(3)
}

// loseVolume gives a pod a new volume, without a word to the cluster.
func loseVolume(c cluster) {
	const newID = 6 // five nodes have joined before
	c.kubectl("delete pvc data-polylog-1 --wait=false")
	c.kubectl("delete pod polylog-1 --grace-period=1")
	c.eventually(func() error {
		if nodes := c.awaitSettled(3).Nodes; nodes[2].ID != newID {
			return fmt.Errorf("the nodes are %+v", nodes)
		}
		return nil
	})
	if restarts := c.kubectl("get pod polylog-1 -o jsonpath={.status.containerStatuses[0].restartCount}"); restarts != "0" {
		c.Errorf("the pod has restarted %s times", restarts)
	}
}

const deleteAllPods = "delete pod -l app.kubernetes.io/name=polylog,app.kubernetes.io/instance=polylog"

// repairWrongImage follows the manual.
func repairWrongImage(c cluster) {
	c.upgrade("image.tag=missing,upgradeCheck=false")
	c.kubectl(deleteAllPods)
	c.awaitReadyPods("")
	c.wantText(c.upgrade("image.tag=,upgradeCheck=true,upgradeWait=never"), deleteAllPods)
	c.kubectl(deleteAllPods)
	c.awaitSettled(3)
	c.upgrade("upgradeWait=auto")
}

// awaitReadyPods takes "" for none.
func (c cluster) awaitReadyPods(count string) {
	c.eventually(func() error {
		if got := c.kubectl("get statefulset polylog -o jsonpath={.status.readyReplicas}"); got != count {
			return fmt.Errorf("%s pods are ready", got)
		}
		return nil
	})
}

// uninstallAfterATimeout lets an upgrade wait in vain for a pod that cannot be scheduled.
func uninstallAfterATimeout(c cluster) {
	c.kubectl("taint node node maintenance=true:NoSchedule")
	c.kubectl("delete pod polylog-0")
	c.awaitReadyPods("2")
	c.refusedUpgrade("tolerations[0].operator=Exists", "--timeout=20s")
	c.wantText(c.kubectl("logs job/polylog-upgrade-wait"), "polylog-0.")
	c.run("helm", "uninstall", "polylog")
	c.eventually(func() error {
		if left := c.kubectl("get jobs,pods -o name"); left != "pod/client\n" {
			return errors.New("these objects are left:\n" + left)
		}
		return nil
	})
	c.wantText(c.kubectl("get pvc -o name"), "data-polylog-2")
}
