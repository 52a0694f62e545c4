package kubernetes

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/kubernetes/report"
	"github.com/polylog-mq/polylog/test/pki"
)

var (
	work  = flag.String("folder", "", "the node's folder, in which `make kubernetes` has put the images and the previous release's chart")
	chart = flag.String("chart", "", "the chart to test")
)

const (
	service  = "polylog.default.svc"
	podNames = "polylog-nodes.default.svc"
	password = "pass:word"
	// patience bounds every wait of the test.
	patience = 6 * time.Minute
)

// cluster is the node with one release.
type cluster struct{ *testing.T }

// startCluster starts the node with the images and the Secrets.
func startCluster(t *testing.T) cluster {
	if *work == "" {
		t.Skip("run by make kubernetes")
	}
	c := cluster{t}
	c.script("down", *work) // after an interrupted run
	t.Cleanup(func() {
		if t.Failed() {
			c.describe()
		}
		c.script("down", *work)
	})
	c.script("up", *work, filepath.Join(*work, "images", "pause.tar"))
	images, err := filepath.Glob(filepath.Join(*work, "images", "*.tar"))
	c.check(err)
	for _, image := range images {
		c.run("ctr", "-n", "k8s.io", "images", "import", image)
	}
	ca, err := pki.New(filepath.Join(*work, "state"))
	c.check(err)
	_, err = ca.IssueFor("pods", service, "*."+podNames, "*.outside.test")
	c.check(err)
	c.run("kubectl", "create", "secret", "tls", "certificate", "--cert", ca.Path("pods"), "--key", ca.Path("pods-key"))
	c.run("kubectl", "create", "secret", "generic", "admin", "--from-literal=username=ann", "--from-literal=password="+password)
	return c
}

func (c cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c cluster) script(name string, args ...string) {
	c.Helper()
	if out, err := exec.Command("node/"+name, args...).CombinedOutput(); err != nil {
		c.Fatalf("%s: %v: %s", name, err, out)
	}
}

// try runs a command on the node, and returns its output. An error contains all that it has printed.
func (cluster) try(args ...string) (string, error) {
	var errs strings.Builder
	cmd := exec.Command("node/run", append([]string{*work}, args...)...)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s%s", strings.Join(args, " "), err, out, errs.String())
	}
	return string(out), err
}

func (c cluster) run(args ...string) string {
	c.Helper()
	out, err := c.try(args...)
	c.check(err)
	return out
}

// kubectl takes arguments without spaces.
func (c cluster) kubectl(args string) string {
	c.Helper()
	return c.run(strings.Fields("kubectl " + args)...)
}

// describe logs what explains a failure.
func (c cluster) describe() {
	pods, _ := c.try("kubectl", "get", "pods", "-o", "wide")
	c.Log(pods)
	names, _ := c.try("kubectl", "get", "pods", "-o", "name")
	for pod := range strings.FieldsSeq(names) {
		log, err := c.try("kubectl", "logs", "--tail=100", pod)
		c.Logf("%s: %v\n%s", pod, err, log)
	}
}

// eventually repeats a check until it passes.
func (c cluster) eventually(check func() error) {
	c.Helper()
	ticker, limit := time.NewTicker(2*time.Second), time.After(patience)
	defer ticker.Stop()
	for err := check(); err != nil; err = check() {
		select {
		case <-ticker.C:
		case <-limit:
			c.Fatal(err)
		}
	}
}

func (c cluster) wantText(got, want string) {
	c.Helper()
	if !strings.Contains(got, want) {
		c.Errorf("%q is missing in:\n%s", want, got)
	}
}

// tryUpgrade changes some values of the release, and does not wait for the pods.
func (c cluster) tryUpgrade(values string, flags ...string) (string, error) {
	return c.try(append([]string{"helm", "upgrade", "polylog", *chart, "--reuse-values", "--set", values}, flags...)...)
}

func (c cluster) upgrade(values string) (notes string) {
	c.Helper()
	notes, err := c.tryUpgrade(values)
	c.check(err)
	return notes
}

// refusedUpgrade returns the message of an upgrade that must fail, and must leave the pods alone.
func (c cluster) refusedUpgrade(values string, flags ...string) string {
	c.Helper()
	const generation = "get statefulset polylog -o jsonpath={.metadata.generation}"
	before := c.kubectl(generation)
	_, err := c.tryUpgrade(values, flags...)
	if err == nil || c.kubectl(generation) != before {
		c.Fatalf("an upgrade with %s has changed the StatefulSet: %v", values, err)
	}
	return err.Error()
}

// polylog runs a command in the first pod, as the administrator.
func (c cluster) polylog(args string) (string, error) {
	return c.try(append(strings.Fields("kubectl exec polylog-0 -- polylog "+args), "--user", "ann:"+password)...)
}

type clusterStatus struct {
	Health string
	Level  int
	Nodes  []struct {
		ID           int
		Rack         string
		Leads, Keeps int
	}
}

// awaitSettled waits until all pods are new and ready, and lead their shares of the shards.
func (c cluster) awaitSettled(pods int) (status clusterStatus) {
	c.Helper()
	c.eventually(func() error {
		const counts = "jsonpath={.status.observedGeneration} {.status.replicas} {.status.updatedReplicas} {.status.readyReplicas}"
		got := c.run("kubectl", "get", "statefulset", "polylog", "-o", counts)
		generation := c.kubectl("get statefulset polylog -o jsonpath={.metadata.generation}")
		if want := fmt.Sprint(generation, " ", pods, pods, pods); got != want {
			return fmt.Errorf("the generation, and the numbers of all, new and ready pods are %s, not %s", got, want)
		}
		out, err := c.polylog("cluster status --format json")
		if err != nil {
			return err
		}
		status = clusterStatus{}
		c.check(json.Unmarshal([]byte(out), &status))
		settled := status.Health == "ok" && len(status.Nodes) == pods
		for _, n := range status.Nodes {
			settled = settled && n.Leads > 0
		}
		if !settled {
			return fmt.Errorf("the cluster's status is %s", out)
		}
		return nil
	})
	return status
}

func (c cluster) startClient() {
	authority, err := os.ReadFile(filepath.Join(*work, "state", "ca"))
	c.check(err)
	c.run("kubectl", "run", "client", "--image=pause:test", "--restart=Never", "--env=SERVICE="+service, "--env=USERNAME=ann",
		"--env=PASSWORD="+password, "--env=AUTHORITY="+string(authority), "--", "load")
	c.eventually(func() error { return c.askClient("report", new(report.Report)) })
}

func (c cluster) askClient(path string, answer any) error {
	out, err := c.try("kubectl", "get", "--raw", "/api/v1/namespaces/default/pods/client:"+report.Port+"/proxy/"+path)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), answer)
}

// judgeClients checks that nothing acknowledged is missing, and returns the longest wait and the number of failed
// connections since the previous call.
func (c cluster) judgeClients() (longest time.Duration, refused int64) {
	c.Helper()
	var r report.Report
	c.check(c.askClient("report", &r))
	for _, protocol := range slices.Sorted(maps.Keys(r.Flows)) {
		f := r.Flows[protocol]
		c.Logf("%s: %d acknowledged, longest wait %.1f s", protocol, f.Acknowledged, f.LongestWait.Seconds())
		if f.Problem != "" {
			c.Errorf("%s: %s", protocol, f.Problem)
		}
		longest = max(longest, f.LongestWait)
	}
	c.Logf("%d new connections have failed", r.Refused)
	return longest, r.Refused
}
