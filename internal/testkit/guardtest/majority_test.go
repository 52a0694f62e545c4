package guardtest

import (
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// outage is how long the majority stays away. A false confirmation needs no waiting, and a slow machine
// can only make the test miss one.
const outage = 2 * time.Second

// gate holds back its users while it is locked.
type gate struct{ sync.RWMutex }

func (g *gate) pass() {
	g.RLock()
	defer g.RUnlock()
}

// Write lets a gate precede a connection in an io.MultiWriter.
func (g *gate) Write(b []byte) (int, error) {
	g.pass()
	return len(b), nil
}

// disk returns an empty file system whose syncs pass the gate.
func (g *gate) disk() vfs.FS {
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
			g.pass()
		}
		return nil
	}))
}

// relay forwards a listener's connections to an address, through the gate.
func (g *gate) relay(l net.Listener, to string) {
	forward := func(from, to net.Conn) {
		io.Copy(io.MultiWriter(g, to), from)
		to.Close()
	}
	for {
		in, err := l.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", to)
		if err != nil {
			in.Close()
			continue
		}
		go forward(in, out)
		go forward(out, in)
	}
}

// trio is a cluster of three nodes, of which the embedded one leads every group.
type trio struct {
	*node
	// network carries all traffic between the nodes, disks the followers' syncs, and leaderDisk the leader's.
	network, disks, leaderDisk gate
	followers                  []*server.Server
	names                      int
}

func startTrio(t *testing.T) *trio {
	c := new(trio)
	first, at := c.startMember(t, c.leaderDisk.disk(), "")
	c.node = &node{Server: first, t: t}
	all := []*server.Server{first}
	for range 2 {
		token, err := first.Members().Invite(t.Context(), at)
		if err != nil {
			t.Fatal(err)
		}
		s, _ := c.startMember(t, c.disks.disk(), token.String())
		all = append(all, s)
	}
	t.Cleanup(func() { // together, or the last two would wait for the majority to return
		var stopped sync.WaitGroup
		for _, s := range all {
			stopped.Go(s.Stop)
		}
		stopped.Wait()
	})
	c.until("the cluster is healthy", func() bool {
		status := first.Members().Status()
		health, _ := status.Health()
		return health == "ok" && len(status.Nodes) == 3
	})
	// A transfer to a preferred leader that began just before its drain would still take place.
	c.until("the preferred leaders have taken over", func() bool {
		return !slices.ContainsFunc(first.Members().Status().Shards, func(s membership.ShardStatus) bool {
			return s.Preferred != 0 && s.Leader != s.Preferred
		})
	})
	c.followers = all[1:]
	for _, s := range c.followers {
		c.until("a follower is drained", func() bool { return s.Members().DrainNode(t.Context(), s.Broker().NodeID()) == nil })
	}
	c.until("the first node leads every shard", c.leadsAll)
	return c
}

// leadsAll reports whether the embedded node has taken over every shard. A drain ends earlier, when
// the drained node has stopped leading.
func (c *trio) leadsAll() bool {
	b := c.Broker()
	for _, id := range b.Shards() {
		err := broker.Await(func(done func(error)) { b.ReadBarrier(id, done) })
		if leader, _ := b.Progress(id); err != nil || leader != b.NodeID() {
			return false
		}
	}
	return true
}

func (c *trio) startMember(t *testing.T, fs vfs.FS, invitation string) (*server.Server, membership.Addresses) {
	const free = "127.0.0.1:0"
	listen := func() net.Listener {
		l, err := net.Listen("tcp", free)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	front, back := listen(), listen()
	at := membership.Addresses{Listen: back.Addr().String(), Advertise: front.Addr().String()}
	go c.network.relay(front, at.Listen)
	o := config.Default()
	o.ListenOn(free)
	o.Data.Dir, o.Data.Shards, o.Cluster.Listen, o.Cluster.Advertise, o.Cluster.Join = "data", 2, at.Listen, at.Advertise, invitation
	reserve(t, back)
	s, err := server.Start(t.Context(), serverOptions(t, o, fs))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s, at
}

// reserve closes a listener, but keeps a connection on its port. The port can then be listened on
// again, while the system gives it to nobody who asks for a free one.
func reserve(t *testing.T, l net.Listener) {
	defer l.Close()
	out, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { out.Close() })
	in, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close() })
}

// pending is a request that is ready to be sent.
type pending struct {
	what    string
	conn    net.Conn
	request []byte
	// confirmed reads the answer, and reports whether it says that the request has succeeded.
	confirmed func(net.Conn) (answer string, ok bool)
}

func (p pending) send() (answer string, ok bool) {
	p.conn.SetDeadline(time.Now().Add(patience))
	p.conn.Write(p.request)
	return p.confirmed(p.conn)
}

// dialogue is one run of a row of confirmations, with objects of its own.
type dialogue struct {
	*trio
	name string
	// last is the step under test.
	last string
	// answers holds the answers so far, the newest first.
	answers string
	conns   map[*protocol]net.Conn
}

// prepare runs all steps of a row but the last.
func (c *trio) prepare(row string) *dialogue {
	c.names++
	d := &dialogue{trio: c, name: fmt.Sprint("name", c.names), conns: map[*protocol]net.Conn{}}
	steps := strings.Split(row, "; ")
	for _, step := range steps[:len(steps)-1] {
		d.succeed(step)
	}
	d.last = steps[len(steps)-1]
	return d
}

func (d *dialogue) succeed(step string) {
	answer, ok := d.step(step).send()
	if !ok { // on a busy machine, an election can take a shard from the node for a moment
		d.until("the first node leads every shard again", d.leadsAll)
		answer, ok = d.step(step).send()
	}
	answer = strings.ReplaceAll(answer, "ProducerID:-1", "") // a field that the version lacks
	d.answers = answer + d.answers
	if !ok {
		d.t.Errorf("with a majority, %s: %.400q", step, answer)
	}
}

func (d *dialogue) request() pending { return d.step(d.last) }

// again returns the request on a new connection, as a client would repeat it.
func (d *dialogue) again() pending {
	clear(d.conns)
	p := d.request()
	p.what += ", repeated"
	return p
}

// field returns the newest value of a field in the answers, which are JSON, XML or Go values.
func (d *dialogue) field(name string) string {
	found := regexp.MustCompile(`\b` + name + `(?:":"|>|:)([^"< ]+)`).FindStringSubmatch(d.answers)
	if found == nil {
		d.t.Fatalf("no %s in %q", name, d.answers)
	}
	return found[1]
}

// wantUnconfirmed closes a gate and sends all requests at once, while the leader still believes that it
// leads. Later it would refuse them before their handlers run.
func (c *trio) wantUnconfirmed(g *gate, builders []func() pending) {
	var requests []pending
	for _, build := range builders { // only now, because the server closes new connections that stay silent
		requests = append(requests, build())
	}
	g.Lock()
	defer g.Unlock()
	ctx, cancel := context.WithTimeout(c.t.Context(), outage)
	defer cancel()
	var answered sync.WaitGroup
	for _, p := range requests {
		context.AfterFunc(ctx, func() { p.conn.Close() })
		answered.Go(func() {
			if answer, ok := p.send(); ok {
				c.t.Errorf("without a majority, %s: %.300q", p.what, answer)
			}
		})
	}
	answered.Wait()
}

// A leader that is cut off may have a successor, so it must not even confirm a request that seems to
// change nothing.
func TestNoConfirmationWhenCutOff(t *testing.T) {
	t.Parallel()
	c := startTrio(t)
	var requests []func() pending
	for _, row := range slices.Concat(confirmations, noOps) {
		d := c.prepare(row)
		d.succeed(d.last)
		if row != registerSchema {
			requests = append(requests, d.again)
		}
		d = c.prepare(row)
		requests = append(requests, d.request)
	}
	c.wantUnconfirmed(&c.network, requests)
}

// Followers that answer but cannot sync let a request pass the read barriers, so only its commit can hold
// back the reply. The repeat finds the first attempt in the leader's memory.
func TestNoConfirmationWithoutTheFollowersDisks(t *testing.T) {
	t.Parallel()
	c := startTrio(t)
	var requests []func() pending
	for _, row := range confirmations {
		d := c.prepare(row)
		requests = append(requests, d.request, d.again)
	}
	c.wantUnconfirmed(&c.disks, requests)
}

// A pending write can hold back a reply by chance, so these rows also run on a quiet cluster.
func TestNoConfirmationOfNoOps(t *testing.T) {
	t.Parallel()
	c := startTrio(t)
	var requests []func() pending
	for _, row := range noOps {
		d := c.prepare(row)
		requests = append(requests, d.request)
	}
	c.wantUnconfirmed(&c.network, requests)
}
