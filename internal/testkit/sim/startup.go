package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file starts a process in the order in which package server does.

// shardTime bounds each of a member's two waits before it serves, as in package server.
const shardTime = 20 * time.Second

// start starts a process on the node's disk. A node that has to join first opens its broker later.
func (n *node) start() error {
	p := &process{n: n, level: n.installed, logger: slog.New(slog.DiscardHandler), viewed: map[record.PartitionID]record.Offset{}}
	p.time = membership.NewClock(nodeClock{n.w.clock, n, p})
	n.process, n.down, n.paused, n.slow, n.mayFail = p, false, false, 0, false
	switch {
	case n.w.variant.cutEvery > 0 && !n.w.healed:
		n.cutAt(n.w.variant.cutEvery, opSync)
	case n.cutOpening > 0:
		n.cutAt(n.cutOpening, opWrite)
		n.cutOpening = 0
	case n.badOpening > 0:
		n.failOpening(n.badOpening)
		n.badOpening = 0
	}
	if n.w.o.Trace != nil {
		p.logger = slog.New(slog.NewTextHandler(logs{n}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	o := n.storeOptions(p.clock(), p.logger)
	var err error
	p.store, err = store.Open(o)
	if err == nil {
		if err = p.enter(&o); err != nil {
			err = errors.Join(err, p.end())
		}
	}
	if err != nil {
		n.down = true
		return fmt.Errorf("node %d does not open: %w", n.id, err)
	}
	n.touch()
	return nil
}

func (p *process) clock() *membership.Clock { return p.time }

// enter reads the node's identity, and either opens the broker or begins to join.
func (p *process) enter(o *store.Options) (err error) {
	n := p.n
	env := &membership.Environment{
		Scheduler: tasks{p}, Level: p.level, Listen: listen, Apply: p.apply,
		NewPeers: func(o transport.Options) membership.Peers { return p.newPeers(o) },
	}
	if p.folder, err = membership.OpenFolder(env, o.FS, o.Dir); err != nil {
		return err
	}
	p.members = membership.New(membership.Options{
		Folder: p.folder, Data: p.store, Clock: p.time, Addresses: n.addresses(), Info: n.info, Logger: p.logger, Calls: &membership.Calls{},
		UpgradeAfter: upgradeAfter, RepairAfter: n.w.o.RepairAfter, Manual: n.w.o.Manual, Load: n.w.o.load, Fatal: p.fail,
	})
	if _, known := p.store.Meta(); known || n.joins == nil || p.folder.Member() {
		return p.open()
	}
	p.spawn(func() {
		if err := p.join(); err != nil {
			p.fail(err)
			return
		}
		p.later(0, func() {
			if err := p.open(); err != nil {
				n.w.fail("the node at %s does not open: %v", n.address, err)
			}
		})
	})
	return nil
}

func (n *node) addresses() membership.Addresses {
	return membership.Addresses{Listen: n.address, Advertise: n.address}
}

// info describes a node, which has no listeners for clients.
func (n *node) info(string) memberstate.Info { return memberstate.Info{Rack: n.rack} }

// fail keeps the first fatal error, for node.handleFailure.
func (p *process) fail(err error) {
	if p.failed == nil {
		p.failed = err
	}
}

// join blocks until the node is admitted, or is the seed that founds the cluster.
func (p *process) join() error {
	ctx, how := context.Background(), p.n.joins
	l, err := p.folder.Listen(ctx, p.n.addresses())
	if err != nil {
		return err
	}
	j := &membership.Joining{
		Token: how.token, Seeds: how.seeds, Replaces: how.replaces, Gateway: p.n.gateway,
		Info: p.n.info, Logger: p.logger, Data: p.store, Waiting: p.members.NoteWaiting,
	}
	if how.seeds == nil {
		return p.folder.Join(ctx, j)
	}
	if err := p.members.Look(l); err != nil {
		return err
	}
	_, err = p.folder.Gather(ctx, j)
	return err
}

// open starts the layers above the store.
func (p *process) open() error {
	n, o := p.n, &p.n.w.o
	l, err := p.beginMember()
	if err != nil {
		return err
	}
	n.id = 1
	meta, restarts := p.store.Meta()
	if restarts {
		n.id = meta.Node
	}
	p.store.SetCache(o.Cache)
	p.host = replica.New(replica.Options{
		Node: n.id, Store: p.store, Transport: p.members, Clock: p.clock(), Loops: max(o.Loops, 1), Logger: p.logger,
		KeepLog: o.KeepLog, KeepLogForSlow: 4 * o.KeepLog, EntryBytes: 8 << 10, GroupBytes: o.GroupBytes, Fatal: p.members.HostFailed,
	})
	bo := broker.Options{
		Node: n.id, Store: p.store, Host: p.host, Clock: p.parkingClock(), Rand: n.w.seeded(), Logger: p.logger,
		Shards: o.Shards, Level: p.level, Joins: p.folder.Shards, Gateway: p.folder.Gateway, Sparse: p.folder.Sparse,
		Background: func(f func()) { f() }, Observer: dispatches{&n.w.queues}, Memory: n.memory,
	}
	bo.Trash.Retention = new(trashRetention)
	p.useBucket(&bo)
	if p.broker, err = broker.Open(bo); err != nil {
		return err
	}
	p.startBackup(p.clock(), p.logger)
	if o.Jobs {
		p.startJobs(p.clock(), p.logger)
	}
	if err := p.members.Attach(p.host, managedBroker{p.broker, n.w, p}, managedMetadata{p.broker.Metadata, n.w}, l); err != nil {
		return err
	}
	p.spawn(func() { p.members.Run(context.Background()) })
	p.spawn(p.serve)
	p.replaying = o.scales() && p.folder.Starts > 1
	if p.replaying {
		p.later(upTo(n.w.disks, 300*time.Millisecond), func() { p.replaying = false })
	}
	p.metadataLate = o.Loops > 1 && restarts
	if p.metadataLate {
		p.later(upTo(n.w.disks, 300*time.Millisecond), func() { p.metadataLate = false })
	}
	n.w.note("node %d starts at level %d, start %d", n.id, p.level, p.folder.Starts)
	n.w.enlist(n)
	return nil
}

// beginMember counts a member's start, and returns its listener unless the manager has one.
func (p *process) beginMember() (l net.Listener, err error) {
	f := p.folder
	if !f.Member() {
		return nil, nil
	}
	if _, known := p.store.Meta(); !known {
		if err := p.store.Bootstrap(store.Meta{Cluster: f.Cluster, Node: f.Node}, nil); err != nil {
			return nil, err
		}
	}
	if err := p.members.Begin(); err != nil || p.members.Listening() {
		return nil, err
	}
	return f.Listen(context.Background(), p.n.addresses())
}

// serve waits until the node has caught up, and then lets it lead and take clients.
func (p *process) serve() {
	s, ctx := tasks{p}, context.Background()
	limited, cancel := s.WithTimeout(ctx, shardTime)
	defer cancel()
	if applied, _, _, _ := p.store.Applied(record.MetadataShard); applied == 0 || p.members.Address() == "" {
		limited = ctx
	}
	if s.Wait(limited, p.broker.Ready()) && p.broker.Metadata.Members().Founded() {
		limited, cancel := s.WithTimeout(ctx, shardTime)
		defer cancel()
		_ = p.members.CatchUp(limited) // a node without a majority serves all the same
	}
	if how := p.n.joins; how != nil && how.seeds != nil && p.members.Address() == "" {
		if err := p.members.Found(ctx, p.n.addresses()); err != nil {
			p.fail(err)
			return
		}
	}
	p.members.Ready()
	if p.n.w.o.Multi {
		p.startRedis()
	}
	if p.n.w.o.MQTT {
		p.broker.MQTT.PublishWillsWith(p.publishWill)
	}
	p.serving, p.n.listened = true, true
}

// listener stands for a bound address. No connection goes through it.
type listener struct{ address net.Addr }

func listen(_ context.Context, _, address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	return listener{net.TCPAddrFromAddrPort(at)}, err
}

// Accept implements net.Listener.
func (listener) Accept() (net.Conn, error) { return nil, net.ErrClosed }

// Close implements net.Listener.
func (listener) Close() error { return nil }

// Addr implements net.Listener.
func (l listener) Addr() net.Addr { return l.address }

// managedBroker is the broker as the manager sees it.
type managedBroker struct {
	*broker.Broker
	w *world
	p *process
}

// DropReplica implements membership.Broker.
func (b managedBroker) DropReplica(id record.ShardID, revision uint32, done func(error)) {
	if !b.p.over() {
		b.w.roster.checkDrop(b.p.n, id)
	}
	b.Broker.DropReplica(id, revision, func(err error) {
		if err == nil && !b.p.over() {
			b.w.cover.Drops++
			delete(b.p.n.held, id)
		}
		done(err)
	})
}

// HandOver implements membership.Broker; see Options.Pinned.
func (b managedBroker) HandOver(id record.ShardID, to record.NodeID, done func(error)) {
	leaves := b.w.o.scales() && !slices.Contains(b.Metadata.Members().Placement(id).Voters, b.NodeID())
	if b.w.o.Pinned && !b.w.healed && !leaves {
		done(replica.ErrRefused)
		return
	}
	b.w.cover.Balanced++
	b.Broker.HandOver(id, to, done)
}

// Received implements membership.Broker. The manager would only log a malformed message.
func (b managedBroker) Received(from record.NodeID, body []byte) error {
	err := b.Broker.Received(from, body)
	if err != nil {
		b.w.fail("%v", err)
	}
	return err
}

// managedMetadata is the metadata as the manager sees it.
type managedMetadata struct {
	membership.Metadata
	w *world
}

// ChangeMembers implements membership.Metadata; see world.withholds.
func (m managedMetadata) ChangeMembers(cmd memberstate.Command, done func(memberstate.Result, error)) {
	if place, ok := cmd.(*memberstate.Place); ok && m.w.withholds != nil && m.w.withholds(place) {
		return
	}
	m.Metadata.ChangeMembers(cmd, done)
}
