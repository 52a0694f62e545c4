package failover

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/lab"
)

var (
	behindProxies = flag.Bool("proxies", false, "run the first fault without the lab")
	labFolder     = flag.String("lab", "", "run in the lab, and keep each case's logs in this folder")
	faultNames    = flag.String("fault", "", "comma-separated faults for the lab; empty: all")
	roleNames     = flag.String("sick", "", "comma-separated roles of the sick node in the lab: leader, follower, gateway; empty: all")
	clientNames   = flag.String("clients", "", "comma-separated clients; empty: all")
	javaClassPath = flag.String("java", "", "class path with Apache Kafka's jars and testdata's compiled class; empty: no Java clients")
)

const (
	// promise is the time within which every application must be served again.
	promise = 30 * time.Second
	// overtime is how long a case goes on for a client that has waited too long.
	overtime = 5 * time.Second
)

// TestFailover keeps one node sick. Every client must be served again in time while the fault is in force, no
// acknowledged message may be lost, and no healthy node may shed its clients.
func TestFailover(t *testing.T) {
	if !*behindProxies && *labFolder == "" {
		t.Skip("run by make failover and make failover-cut, because it measures time and must not share the machine with other tests")
	}
	logging.Disable() // go-redis would print each lost connection
	chosen := chooseClients(t)
	if *behindProxies {
		runCase(t, nil, faults[0], leader, chosen, t.TempDir())
		return
	}
	var results []result
	roles := choose(t, []string{leader, follower, gateway}, *roleNames, func(role string) string { return role })
	for _, f := range choose(t, faults, *faultNames, func(f fault) string { return f.name }) {
		for _, role := range roles {
			if f.roles != nil && !slices.Contains(f.roles, role) {
				continue
			}
			name := f.name + "-at-" + role
			t.Run(name, func(t *testing.T) {
				folder := filepath.Join(*labFolder, name)
				check(t, os.MkdirAll(folder, 0o755))
				if network := lab.Enter(t); network != nil {
					runCase(t, network, f, role, chosen, folder)
					return
				}
				results = append(results, loadResult(t, folder))
			})
		}
	}
	if lab.Inside() {
		return
	}
	if len(results) == 0 {
		t.Fatal("no case was measured")
	}
	t.Logf("the longest waits in seconds; the median is that of the clients that began at the sick node\n%sThe logs are in %s.",
		summary(results, chosen), *labFolder)
}

// choose returns the items that a comma-separated list names, or all if it is empty.
func choose[T any](t *testing.T, all []T, list string, nameOf func(T) string) (chosen []T) {
	if list == "" {
		return slices.Clone(all)
	}
	var names []string
	for _, item := range all {
		names = append(names, nameOf(item))
	}
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			t.Fatalf("%q is none of %s", name, strings.Join(names, ", "))
		}
		chosen = append(chosen, all[i])
	}
	return chosen
}

func chooseClients(t *testing.T) []client {
	if _, err := exec.LookPath("kcat"); err != nil {
		harness.Missing(t, "there is no kcat on PATH")
	}
	// Outside the lab the test must be short, so it leaves out the client whose long wait is excused.
	available := slices.DeleteFunc(slices.Clone(clients), func(c client) bool {
		return c.name == "java" && *javaClassPath == "" || c.excused > 0 && *behindProxies
	})
	return choose(t, available, *clientNames, func(c client) string { return c.name })
}

// runCase measures one fault at one node. Without a network, the nodes run behind proxies.
func runCase(t *testing.T, network *lab.Lab, f fault, role string, chosen []client, folder string) {
	w := startWorld(t, network, f, role, folder)
	if f.prepare != nil {
		f.prepare(w)
	}
	routes := w.startClients(chosen)

	w.balancer.release()
	w.note("test", "the fault begins")
	began := time.Now()
	injection := f.inject(w)
	undo := sync.OnceFunc(injection.undo)
	t.Cleanup(undo)
	if err := within(promise, injection.inForce); err != nil {
		t.Fatalf("the fault has not come into force: %v", err)
	}
	inForce := time.Now()
	pause(t.Context(), time.Until(began.Add(f.lasts)))
	w.awaitService(routes, began, time.Now())
	r := result{Fault: f.name, Role: role, Shed: since(began, w.sick.dropped.Load()), Waits: w.judgeWaits(routes, began)}
	r.save(t, folder)
	lasted := time.Since(began)
	w.note("test", "the measurement ends")
	if err := within(promise, injection.inForce); err != nil {
		t.Errorf("the fault was no longer in force when the clients had been served: %v", err)
	}
	for _, n := range w.nodes {
		if at := since(began, n.dropped.Load()); at != nil && (n != w.sick || f.keepsClients) {
			t.Errorf("node %d has shed its clients after %s s; the sick node is %d", n.id, at, w.sick.id)
		}
	}

	w.stopped.Store(true)
	undo()
	w.note("test", "the fault has ended")
	t.Logf("node %d, %s: seen in force after %.1f s and again after %.1f s; %d acknowledged messages checked; waits in seconds:\n%s",
		w.sick.id, f.name, inForce.Sub(began).Seconds(), lasted.Seconds(), w.judgeLosses(routes), r.details(chosen))
}

// startClients returns when messages flow on every route, and every shard has its preferred leader.
func (w *world) startClients(chosen []client) (routes []*route) {
	for _, c := range chosen {
		routes = append(routes, &route{client: c, flow: &flow{}, fromSick: true}, &route{client: c, flow: &flow{}})
	}
	var creating sync.WaitGroup
	failures := make([]error, len(routes))
	for i, r := range routes {
		creating.Go(func() { failures[i] = w.createObject(r, i) })
	}
	creating.Wait()
	check(w.t, errors.Join(failures...))
	for _, r := range routes {
		w.startRoute(r)
	}
	started := time.Now()
	for _, r := range routes {
		harness.Eventually(w.t, func() error {
			if !r.flow.servedAfter(started) {
				return fmt.Errorf("before the fault, no message flows: %s; %s", r.producer, r.consumer)
			}
			return nil
		})
	}
	w.awaitSpread()
	for _, n := range w.nodes {
		w.watchForShedding(n)
	}
	return routes
}

func (s *session) String() string {
	if s == nil {
		return "no consumer"
	}
	return fmt.Sprintf("the %s (last error: %v)", s.label, cmp.Or(s.lastProblem.Load(), any("none")))
}

// allowed returns the longest wait that a route's clients may have.
func (w *world) allowed(r *route) time.Duration {
	var excused time.Duration
	if r.fromSick && !w.fault.keepsClients {
		excused = r.client.excused
	}
	if w.fault.silent {
		excused = max(excused, silenceTimeout)
	}
	return promise + excused
}

// awaitService returns when every route has carried a message that was sent after mark, or when one has waited too long.
func (w *world) awaitService(routes []*route, began, mark time.Time) {
	for pause(w.t.Context(), 100*time.Millisecond) {
		waiting := slices.DeleteFunc(slices.Clone(routes), func(r *route) bool { return r.flow.servedAfter(mark) })
		if len(waiting) == 0 {
			return
		}
		for _, r := range waiting {
			if longer(r.flow.waits(began, time.Now())).Time > w.allowed(r)+overtime {
				return
			}
		}
	}
}

// judgeWaits returns every client's longest wait, and fails the test for those that are too long.
func (w *world) judgeWaits(routes []*route, began time.Time) (waits []clientWait) {
	judge := func(r *route, s *session, measured clientWait) {
		waits = append(waits, measured)
		if measured.Wait.Time > w.allowed(r) {
			w.t.Errorf("a wait of %s s for %s", measured.Wait, s)
		}
	}
	for _, r := range routes {
		producer, consumer := r.flow.waits(began, time.Now())
		judge(r, r.producer, clientWait{Client: r.client.name, AtSick: r.fromSick, Wait: producer})
		if r.consumer != nil {
			judge(r, r.consumer, clientWait{Client: r.client.name, Consumer: true, AtSick: !r.fromSick, Wait: consumer})
		}
	}
	return waits
}

// judgeLosses fails the test unless every acknowledged message reaches its consumer, and returns how many there are.
func (w *world) judgeLosses(routes []*route) (total int) {
	over := time.Now().Add(time.Minute)
	for _, r := range routes {
		acknowledged := 0
		err := within(time.Until(over), func() error {
			var missing []int
			missing, acknowledged = r.flow.missing()
			if missing != nil {
				return fmt.Errorf("the acknowledged messages %v have never reached %s", missing, r.consumer)
			}
			return nil
		})
		if err != nil {
			w.t.Error(err)
		}
		total += acknowledged
	}
	return total
}
