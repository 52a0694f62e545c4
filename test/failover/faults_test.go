package failover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/lab"
)

const (
	// A steady fault lasts for at least steadyTime, which is longer than a node needs to shed its clients.
	// Under an intermittent one, clients may be served for a while and wait later.
	steadyTime       = 10 * time.Second
	intermittentTime = 50 * time.Second
)

// fault is something that happens to the sick node.
type fault struct {
	name string
	// lasts is the minimum duration. The fault goes on until the clients have been served after that time.
	lasts time.Duration
	// prepare runs before the clients start, unless it is nil.
	prepare func(*world)
	inject  func(*world) injected
	// roles limits the roles of the sick node, unless it is nil.
	roles []string
	// keepsClients is set if the sick node must not shed its clients either.
	keepsClients bool
	// silent is set if the node answers nothing and closes nothing.
	silent bool
	// separateLog gives each node a second disk for its log.
	separateLog bool
}

// injected is a fault that has begun.
type injected struct {
	// inForce returns nil if it finds evidence of the fault. It is repeated for some time until it does.
	inForce func() error
	undo    func()
}

var faults = []fault{
	{name: "cut", lasts: steadyTime, inject: cutOff},
	{name: "memory", lasts: steadyTime, inject: raiseMemoryAlarm, keepsClients: true},
	{name: "loss", lasts: intermittentTime, inject: dropBothWays("numgen random mod 100 < 30")},
	{name: "flap", lasts: intermittentTime, inject: flap},
	{name: "hung-disk", lasts: steadyTime, inject: hangLogDisk},
	{name: "hung-log", lasts: steadyTime, inject: hangLogDisk, keepsClients: true, separateLog: true},
	{name: "replacement", lasts: steadyTime, prepare: storeBallast, inject: replace, roles: []string{leader, follower}},
	{name: "cut-outbound", lasts: steadyTime, inject: cutOutbound},
	{name: "cut-inbound", lasts: steadyTime, inject: cutInbound},
	{name: "cut-one-peer", lasts: 2 * steadyTime, inject: cutFromOnePeer},
	{name: "narrow", lasts: intermittentTime, inject: narrow},
	{name: "freeze", lasts: steadyTime, inject: freeze, silent: true},
	{name: "full-disk", lasts: steadyTime, inject: fillDisk, keepsClients: true},
	{name: "crash-loop", lasts: intermittentTime, inject: crashLoop},
	// The controls are everyday events, after which no running node may shed its clients.
	{name: "pause", lasts: 2 * steadyTime, inject: pauseBriefly, keepsClients: true},
	{name: "kill", lasts: 2 * steadyTime, inject: kill, roles: []string{leader}},
}

// growing returns evidence that consists in a counter's growth since the evidence was asked for.
func growing(what string, count func() int64) func() error {
	from := int64(-1)
	return func() error {
		now := count()
		if from < 0 {
			from = now
		}
		if now == from {
			return fmt.Errorf("the number of %s stays at %d", what, now)
		}
		from = -1
		return nil
	}
}

// dropping describes a fault that consists of the router's current rules.
func (w *world) dropping() injected {
	return injected{growing("dropped packets", w.lab.Dropped), w.lab.Reconnect}
}

func (w *world) dropBetween(peers []*node, match string) {
	for _, peer := range peers {
		w.lab.Drop(w.sick.id, peer.id, match)
		w.lab.Drop(peer.id, w.sick.id, match)
	}
}

func dropBothWays(match string) func(*world) injected {
	return func(w *world) injected {
		w.dropBetween(w.peers, match)
		return w.dropping()
	}
}

// cutOff cuts the sick node from its peers. Clients still reach it.
func cutOff(w *world) injected {
	if w.lab != nil {
		w.dropBetween(w.peers, "")
		return injected{w.sickIsUnreachable, w.lab.Reconnect}
	}
	servers := map[uint64]*harness.Server{}
	for id, n := range w.nodes {
		servers[id] = n.Server
	}
	return injected{w.sickIsUnreachable, w.proxies.Sever(servers, func(from, to uint64) bool { return from == w.sick.id || to == w.sick.id })}
}

// sickIsUnreachable returns nil if no peer hears from the sick node.
func (w *world) sickIsUnreachable() error {
	for _, peer := range w.peers {
		var status apitypes.Cluster
		if err := peer.getJSON("/v1/cluster", &status); err != nil {
			return err
		}
		for _, n := range status.Nodes {
			if n.ID == w.sick.id && n.Alive {
				return fmt.Errorf("node %d hears from the sick node", peer.id)
			}
		}
	}
	return nil
}

func cutOutbound(w *world) injected {
	for _, peer := range w.peers {
		w.lab.Drop(w.sick.id, peer.id, lab.Dialled)
	}
	return w.dropping()
}

func cutInbound(w *world) injected {
	for _, peer := range w.peers {
		w.lab.Drop(peer.id, w.sick.id, lab.Dialled)
	}
	return w.dropping()
}

func cutFromOnePeer(w *world) injected {
	w.dropBetween(w.peers[:1], "")
	return w.dropping()
}

// narrow limits each link of the sick node to less than the clients' messages need.
func narrow(w *world) injected {
	return dropBothWays("limit rate over 4 kbytes/second burst 4 kbytes")(w)
}

// repeat runs a step again and again in the background. The returned function ends the step's context, and waits for it.
func (w *world) repeat(step func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			step(ctx)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// flap restores the link for long enough that the nodes make contact, but hardly for long enough to serve a request.
func flap(w *world) injected {
	const down, up = 5 * time.Second, 700 * time.Millisecond
	stop := w.repeat(func(ctx context.Context) {
		w.dropBetween(w.peers, "")
		w.note("test", "the link is down")
		pause(ctx, down)
		w.lab.Reconnect()
		w.note("test", "the link is up")
		pause(ctx, up)
	})
	return injected{w.dropping().inForce, stop}
}

// hasMetric returns evidence that consists in a line of the sick node's metrics.
func (w *world) hasMetric(line string) func() error {
	return func() error {
		metrics, err := w.sick.get("/metrics", 10*time.Second)
		if err == nil && !strings.Contains(metrics, "\n"+line+"\n") {
			return fmt.Errorf("the metrics lack %q", line)
		}
		return err
	}
}

// raiseMemoryAlarm sets a limit below what any node uses. A limit of 0 would be a deliberate block.
func raiseMemoryAlarm(w *world) injected {
	limit := func(size string) { w.command(w.sick, "config", "set", "memory.refuse-above", size) }
	limit("8MiB")
	return injected{w.hasMetric("polylog_memory_low 1"), func() { limit("60%") }}
}

func fillDisk(w *world) injected {
	return injected{w.hasMetric("polylog_disk_state 2"), lab.FillDisk(w.t, w.sick.disk)}
}

// hangLogDisk stalls the disk with the sick node's log. The evidence is a write that has not returned.
func hangLogDisk(w *world) injected {
	thaw := lab.StallDisk(w.t, w.sick.logDisk)
	written := make(chan struct{})
	go func() {
		defer close(written)
		if err := exec.Command("touch", filepath.Join(w.sick.logDisk, "written")).Run(); err != nil {
			w.t.Errorf("writing to the hung disk: %v", err)
		}
	}()
	inForce := func() error {
		select {
		case <-written:
			return errors.New("a write to the disk has returned")
		case <-time.After(time.Second):
			return nil
		}
	}
	return injected{inForce, func() {
		thaw()
		<-written
	}}
}

// sickIsSilent returns nil if the sick node leaves a request unanswered for the given time.
func (w *world) sickIsSilent(d time.Duration) error {
	_, err := w.sick.get("/livez", d)
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return nil
	}
	return errors.Join(errors.New("the node is not silent"), err)
}

func freeze(w *world) injected {
	w.sick.Freeze()
	return injected{func() error { return w.sickIsSilent(time.Second) }, w.sick.Thaw}
}

func pauseBriefly(w *world) injected {
	w.sick.Freeze()
	evidence := w.sickIsSilent(3 * time.Second)
	w.sick.Thaw()
	return injected{func() error { return evidence }, func() {}}
}

func kill(w *world) injected {
	w.sick.Kill()
	return injected{w.sickIsUnreachable, func() {}}
}

// crashLoop kills the sick node whenever it has been up for a while. Every second time, it has had time to lead again.
func crashLoop(w *world) injected {
	lives := []time.Duration{3 * time.Second, 13 * time.Second}
	var kills atomic.Int64
	stop := w.repeat(func(ctx context.Context) {
		w.sick.Kill()
		w.note("test", "the node was killed")
		life := lives[kills.Add(1)%2]
		if err := w.sick.TryRestart(); err != nil {
			w.t.Errorf("restarting the sick node: %v", err)
		}
		pause(ctx, life)
	})
	return injected{growing("kills", kills.Load), stop}
}
