package keylocks

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// network connects nodes 1 to 3. Messages wait until the test delivers them. It must be used in a synctest bubble.
type network struct {
	t     *testing.T
	nodes [4]*Locks

	mu       sync.Mutex
	flying   map[route][][]byte
	starts   uint64
	overlaps []string
	absences []string
	// orphans has the functions that release the locks of lost nodes, if keepsOrphans is set.
	keepsOrphans bool
	orphans      []func()
}

type route struct{ from, to record.NodeID }

type endpoint struct {
	n    *network
	node record.NodeID
}

func (e endpoint) Work(to record.NodeID, _ uint64, _ uint32, body []byte) bool {
	e.n.mu.Lock()
	defer e.n.mu.Unlock()
	r := route{e.node, to}
	e.n.flying[r] = append(e.n.flying[r], body)
	return true
}

var routes = []route{{1, 2}, {1, 3}, {2, 3}, {2, 1}, {3, 1}, {3, 2}}

func newNetwork(t *testing.T) *network {
	n := &network{t: t, flying: map[route][][]byte{}}
	for id := range record.NodeID(3) {
		n.start(id + 1)
	}
	for _, r := range routes[:3] {
		n.link(r.from, r.to, true)
	}
	return n
}

func (n *network) start(id record.NodeID) {
	others := slices.DeleteFunc([]record.NodeID{1, 2, 3}, func(other record.NodeID) bool { return other == id })
	n.nodes[id] = New(Options{
		Node: id, Clock: clock.System(), Others: func() []record.NodeID { return others },
		Overlap: func(node record.NodeID) { n.overlaps = append(n.overlaps, fmt.Sprintf("%d over %d", node, id)) },
		Orphaned: func(_ record.NodeID, release func()) {
			if n.keepsOrphans {
				n.orphans = append(n.orphans, release)
			} else {
				go release()
			}
		},
		Absent: func(node record.NodeID, a Absence, done func()) {
			defer done()
			n.mu.Lock()
			defer n.mu.Unlock()
			n.absences = append(n.absences, fmt.Sprintf("%d lacks %d: %v", id, node, a))
		},
	})
	n.starts++
	n.nodes[id].Connect(endpoint{n, id}, n.starts)
}

// link loses the messages between two nodes, and reports a new connection or none to both.
func (n *network) link(a, b record.NodeID, up bool) {
	n.lose(route{a, b}, route{b, a})
	n.nodes[a].Linked(b, up)
	n.nodes[b].Linked(a, up)
}

func (n *network) lose(lost ...route) {
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range lost {
		delete(n.flying, r)
	}
}

// deliver delivers a route's next message, and reports whether there was one.
func (n *network) deliver(r route) bool {
	synctest.Wait()
	n.mu.Lock()
	queue := n.flying[r]
	n.flying[r] = queue[min(1, len(queue)):]
	n.mu.Unlock()
	if len(queue) > 0 {
		if err := n.nodes[r.to].Received(r.from, queue[0]); err != nil || !IsPeerMessage(queue[0]) {
			n.t.Errorf("% x: %v", queue[0], err)
		}
	}
	return len(queue) > 0
}

func (n *network) settle() {
	for more := true; more; {
		more = slices.ContainsFunc(routes, n.deliver)
	}
}

// lock starts a request, whose hold is nil until it is granted.
func (n *network) lock(node record.NodeID, keys ...Key) *atomic.Pointer[Hold] {
	var h atomic.Pointer[Hold]
	go func() { h.Store(n.nodes[node].Lock(keys, nil)) }()
	return &h
}

// locked delivers all messages, and checks at which nodes a key cannot be shared.
func (n *network) locked(key Key, want ...record.NodeID) {
	n.t.Helper()
	n.settle()
	var got []record.NodeID
	for _, l := range n.nodes[1:] {
		l.mu.Lock()
		if !l.table.free([]Key{key}, false) {
			got = append(got, l.o.Node)
		}
		l.mu.Unlock()
	}
	if !slices.Equal(got, want) {
		n.t.Fatalf("key %d is locked at the nodes %v, want %v", key, got, want)
	}
}

func bubble(t *testing.T, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) { test(t, newNetwork(t)) })
}

func TestALockWaitsForEveryNode(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.nodes[3].Share(2)
		h := n.lock(2, 1, 2)
		n.locked(1, 1, 2, 3)
		if h.Load() != nil {
			t.Fatal("the lock is granted while another node shares a key")
		}
		n.nodes[3].Unshare(2)
		n.settle()
		h.Load().Keep(1)
		n.locked(1)
		n.locked(2, 1, 2, 3)
		h.Load().Close()
		n.locked(2)
	})
}

func TestALostNodeBlocksNoKey(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		first := n.lock(3, 1)
		n.settle()
		second, third := n.lock(2, 1), n.lock(3, 1, 2)
		n.settle()
		n.link(1, 3, false)
		n.link(2, 3, false)
		n.settle()
		if second.Load() == nil {
			t.Fatal("a request waits for a node that is gone")
		}
		second.Load().Close()
		n.locked(1, 3)
		first.Load().Close()
		n.settle()
		third.Load().Close()
		n.locked(2)
	})
}

func TestALostNodesKeysWaitForItsTransactions(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.keepsOrphans = true
		first := n.lock(3, 1)
		n.settle()
		second := n.lock(2, 1)
		n.settle()
		n.link(1, 3, false)
		n.link(2, 3, false)
		n.settle()
		if second.Load() != nil || n.nodes[1].TryShare(1) {
			t.Fatal("the key is free before the lost node's transaction is finished")
		}
		for _, release := range n.orphans {
			release()
		}
		n.settle()
		if second.Load() == nil {
			t.Fatal("the key stays locked")
		}
		second.Load().Close()
		first.Load().Close()
	})
}

func TestANewConnectionRestoresLocks(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.link(1, 2, false)
		h := n.lock(1, 1)
		n.locked(1, 1, 3)
		n.nodes[1].Linked(2, true) // node 2 cannot answer yet
		waiting := n.lock(1, 2)
		n.locked(1, 1, 2, 3)
		n.nodes[2].Linked(1, true)
		n.locked(2, 1, 2, 3)
		h.Load().Close()
		waiting.Load().Close()
		n.link(1, 2, true) // loses the releases
		n.locked(1)
		n.locked(2)
	})
}

func TestTheLocksOfAnEarlierIncarnationEnd(t *testing.T) {
	bubble(t, func(_ *testing.T, n *network) {
		n.lock(1, 1)
		n.settle()
		n.start(1) // so fast that the others see only a new connection
		n.link(1, 2, true)
		n.link(1, 3, true)
		n.locked(1)
	})
}

func TestAnOverlapIsReportedIfBothNodesUsedLocks(t *testing.T) {
	for _, c := range []struct {
		name                         string
		transaction, client, restart bool
		want                         []string
	}{
		{name: "both", transaction: true, client: true, want: []string{"1 over 2"}},
		{name: "only the transaction", transaction: true},
		{name: "only the client", client: true},
		{name: "a restart", transaction: true, restart: true},
	} {
		bubble(t, func(t *testing.T, n *network) {
			use := func(transaction, client bool) {
				if transaction {
					h := n.lock(1, 1)
					n.settle()
					h.Load().Close()
				}
				n.settle()
				if client && n.nodes[2].TryShare(1) {
					n.nodes[2].Unshare(1)
				}
				<-time.After(time.Second) // the bubble's clock
			}
			use(true, true)
			n.link(1, 2, false)
			if c.restart {
				n.start(2)
			}
			use(false, false)
			use(c.transaction, c.client)
			n.link(1, 2, true)
			n.settle()
			if !slices.Equal(n.overlaps, c.want) {
				t.Errorf("%s: reported %q, want %q", c.name, n.overlaps, c.want)
			}
		})
	}
}

func TestUseDuringAnAbsenceIsPublished(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.nodes[2].Share(1)
		n.nodes[2].Unshare(1)
		<-time.After(time.Second / 2) // the bubble's clock
		n.link(1, 2, false)
		<-time.After(time.Minute)
		h := n.lock(1, 1)
		n.settle()
		h.Load().Close()
		<-time.After(time.Minute)
		n.lose()
		if want := []string{"1 lacks 2: {1m1s 1s 1s}"}; !slices.Equal(n.absences, want) {
			t.Errorf("published %q, want %q", n.absences, want)
		}
	})
}

// Random requests under random delays all end, and exclude each other unless connections fail.
func TestRandomRequests(t *testing.T) {
	for seed := range uint64(200) {
		bubble(t, func(t *testing.T, n *network) {
			random, faults := rand.New(rand.NewPCG(seed, 0)), seed%2 == 1
			var users [4]atomic.Int64 // of each key; an exclusive one counts 100
			var running atomic.Int64
			finish := make(chan struct{})
			for step := 0; step < 100 || running.Load() > 0; step++ {
				r := routes[random.IntN(len(routes))]
				switch choice := random.IntN(10); {
				case step > 10_000:
					t.Fatalf("seed %d: %d requests wait forever", seed, running.Load())
				case choice < 2 && step < 100:
					running.Add(1)
					go randomRequest(rand.New(rand.NewPCG(seed, uint64(step))), n.nodes[r.from], finish, func(key Key, weight int64) {
						if sum := users[key].Add(weight); weight > 0 && sum > 100 && !faults {
							t.Errorf("seed %d: key %d is not exclusive", seed, key)
						}
					}, func() { running.Add(-1) })
				case choice == 2 && faults:
					n.link(r.from, r.to, random.IntN(3) > 0)
				case choice == 3:
					select {
					case finish <- struct{}{}:
					default:
					}
				default:
					n.deliver(r)
				}
				synctest.Wait()
			}
			for key := range Key(len(users)) {
				n.locked(key)
			}
		})
	}
}

// randomRequest locks some keys, and releases them in steps. It passes use each change of their users.
func randomRequest(random *rand.Rand, l *Locks, step <-chan struct{}, use func(key Key, weight int64), done func()) {
	defer done()
	var keys []Key
	for _, key := range random.Perm(4)[:1+random.IntN(3)] {
		keys = append(keys, Key(key))
	}
	n := random.IntN(len(keys) + 1)
	exclusive, shared := keys[:n], keys[n:]
	useAll := func(keys []Key, weight int64) {
		for _, key := range keys {
			use(key, weight)
		}
	}
	if n == 0 {
		l.Share(shared...)
		defer l.Unshare(shared...)
	} else {
		h := l.Lock(exclusive, shared)
		defer h.Close()
		useAll(exclusive, 100)
		<-step
		useAll(exclusive[:1], -100)
		h.Keep(n - 1)
		defer useAll(exclusive[1:], -100)
	}
	useAll(shared, 1)
	<-step
	useAll(shared, -1)
}

func TestSharingDoesNotAllocate(t *testing.T) {
	l := New(Options{Clock: clock.NewVirtual(time.Time{})})
	if n := testing.AllocsPerRun(100, func() {
		key := KeyOf("team", []byte("orders"))
		if l.TryShare(key) {
			l.Unshare(key)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestKeysNeverChange(t *testing.T) {
	// XXH64 of "a" and of "" are d24ec4f1a98c6e5b and ef46db3751d8e999.
	if got, want := KeyOf("", []byte("a")), Key(0xd24ec4f1a98c6e5b^0xde8db66ea3b1d333); got != want {
		t.Errorf("got %x, want %x", got, want)
	}
}

func FuzzReceived(f *testing.F) {
	for _, body := range [][]byte{lockMessage(1, []Key{1, 2, 1}), grantedMessage(1), releaseMessage(7, 1), resetMessage(1, never)} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var releases []func()
		l := New(Options{
			Clock: clock.System(), Overlap: func(record.NodeID) {},
			Orphaned: func(_ record.NodeID, release func()) { releases = append(releases, release) },
		})
		_ = l.Received(2, lockMessage(7, []Key{2, 3}))
		_ = l.Received(2, body)
		l.Linked(2, false)
		for _, release := range releases {
			release()
		}
		if keys, _ := l.Count(); keys > 0 {
			t.Errorf("%d keys stay locked", keys)
		}
	})
}
