package membership

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file rebuilds a member whose data is unusable (ADR 39). The member cannot tell what it has
// voted for or acknowledged, so it never returns under its id. It replaces itself with a new node:
//
//  1. MarkDamaged notes the damage in the folder, and the process starts again.
//  2. The node asks a member whether the cluster can do without its data.
//  3. It stores a successor's key. From here on there is no way back, also after a crash.
//  4. It asks again, and the member admits the successor as its replacement.
//  5. It moves the data aside, and stores the successor's identity in place of its own.

const cannotRebuild = "this damaged node cannot be rebuilt yet: keep the data of all nodes, start those that are down, and see 'polylog manual operate/damage'"

// CheckedStore is the store of a running node. *store.Store implements it.
type CheckedStore interface {
	// CheckpointDamage returns damage that cannot be repaired in place, or nil.
	CheckpointDamage() error
	// CanSetAside is the same as DamagedData.CanSetAside.
	CanSetAside() error
}

// Rebuildable reports whether the node is a member that has other nodes to get its data from.
func (f *Folder) Rebuildable() bool {
	return f.Member() && f.Founding == nil && !f.Outdated && len(f.Nodes) > 0
}

// MarkDamaged durably records that the next start must call Rebuild.
func (f *Folder) MarkDamaged(damage error) error {
	f.Damage = damage.Error()
	return f.save()
}

// DamagedData is a node's data while it is locked and not open. *store.Locked implements it.
type DamagedData interface {
	// CanSetAside returns nil if the data can be moved, and there is room for a new copy.
	CanSetAside() error
	// SetAside durably moves the data into a subfolder, and leaves an empty data folder of the
	// given format. A repeated call completes an interrupted one.
	SetAside(name string, format uint32) error
}

// Rebuild replaces a node that is marked as damaged with a new, empty one. If the cluster does
// not agree within rebuildTime, Rebuild only removes the mark. In both cases the data can be
// opened after Rebuild has returned nil. While it runs, Rebuild calls waiting() on the caller's
// goroutine with the reason why the node is waiting.
func (f *Folder) Rebuild(
	ctx context.Context,
	data DamagedData,
	info func(peers string) member.Info,
	waiting func(reason string),
	log *slog.Logger,
) error {
	x := &rebuild{f: f, info: f.info(info), waiting: waiting, log: log}
	waiting("this node's data is damaged, and it asks the other nodes to rebuild it")
	if f.Successor == nil {
		limited, cancel := f.env.WithTimeout(ctx, rebuildTime)
		defer cancel()
		if x.ask(limited, nil, data.CanSetAside) == nil {
			f.Damage = ""
			return errors.Join(ctx.Err(), f.save())
		}
		key, err := transport.NewKey(rand.Reader)
		if err != nil {
			return err
		}
		f.Successor = key
		if err := f.save(); err != nil {
			return err
		}
	}
	public, err := transport.PublicKey(f.Successor)
	if err != nil {
		return err
	}
	a := x.ask(ctx, public, func() error { return nil })
	if a == nil {
		return ctx.Err()
	}
	name := fmt.Sprintf("damaged-node-%d", f.Node)
	if err := data.SetAside(name, a.Level); err != nil {
		return err
	}
	// Save the old identity with the moved data, so that 'cluster recover' can still use that
	// data.
	old := Folder{f.env, f.fs, f.fs.PathJoin(f.dir, name), f.identity}
	old.Damage, old.Successor, old.Outdated = "", nil, true
	if err := old.save(); err != nil {
		return err
	}
	f.identity = identity{Key: f.Successor, Bound: f.Bound, Advertise: f.Advertise}
	if err := f.admitted(a); err != nil {
		return err
	}
	log.Warn("this node is rebuilt from the other nodes under a new id: check its disk, and delete the damaged data once the cluster's status is ok",
		"was", uint64(old.Node), "node", uint64(f.Node), "damaged-data", old.dir)
	return nil
}

// rebuild holds the damaged node's state while it asks to be replaced.
type rebuild struct {
	f       *Folder
	info    member.Info
	waiting func(reason string)
	log     *slog.Logger
	logged  time.Time
}

// ask repeats a rebuild request until a member agrees, and skips each attempt for which ready()
// returns an error. It returns nil once ctx is done.
func (x *rebuild) ask(ctx context.Context, successor []byte, ready func() error) *transport.Admission {
	applicant := transport.Applicant{
		Key: x.f.Key, Token: &transport.Token{Authority: sha256.Sum256(x.f.Authority)},
		Request: transport.Request{Info: x.info, Replaces: x.f.Node, Rebuild: true, Successor: successor},
	}
	for ; ctx.Err() == nil; x.f.env.sleep(ctx, reportEvery) {
		reason := ready()
		if reason == nil {
			for _, id := range slices.Sorted(maps.Keys(x.f.Nodes)) {
				a, err := x.f.env.Apply(ctx, &applicant, x.f.Nodes[id])
				if err == nil {
					return a
				}
				reason = errors.Join(reason, fmt.Errorf("node %d: %w", id, err))
			}
		}
		if ctx.Err() != nil {
			break
		}
		x.waiting(fmt.Sprintf("%s (%s)", cannotRebuild, strings.ReplaceAll(reason.Error(), "\n", "; ")))
		if x.f.env.since(x.logged) >= remindEvery {
			x.logged = x.f.env.Now()
			x.log.Warn(cannotRebuild, "reason", reason)
		}
	}
	return nil
}

// admitSuccessor answers a member that asks to be rebuilt.
func (m *Manager) admitSuccessor(ctx context.Context, s *member.Snapshot, r *transport.Request) (*transport.Admission, error) {
	old := s.Node(r.Replaces)
	if old == nil || !bytes.Equal(old.Key, r.Key) {
		return nil, &transport.Refusal{Reason: "it is not the member that it claims to be"}
	}
	cmd := &member.Join{Vouched: true, Key: r.Successor, Replaces: old.ID, Gateway: old.Gateway, Info: r.Info}
	if n := s.ByKey(r.Successor); n != nil && n.Replaces == old.ID { // already admitted, but the reply was lost
		return m.admit(ctx, s, cmd)
	}
	switch {
	case old.Retired:
		return nil, &transport.Refusal{Reason: member.ErrRetired.Error()}
	case slices.ContainsFunc(s.Nodes(), func(n *member.Node) bool { return n.Replaces == old.ID }):
		return nil, &transport.Refusal{Reason: fmt.Sprintf("another node is replacing node %d", old.ID)}
	}
	refusal := m.refusePlace(s, &transport.Request{Key: r.Successor, Replaces: old.ID, Gateway: old.Gateway, Info: r.Info})
	if refusal != nil {
		return nil, refusal
	}
	if refusal := m.confirmDispensable(ctx, old.ID); refusal != nil {
		return nil, refusal
	}
	if r.Successor == nil {
		return &transport.Admission{}, nil
	}
	return m.admit(ctx, s, cmd)
}

// confirmDispensable returns nil if the cluster can do without a node's data. Every replacement that no operator
// has asked for must pass it, because the replaced folder can never rejoin.
func (m *Manager) confirmDispensable(ctx context.Context, id record.NodeID) *transport.Refusal {
	// Status reports can be seconds old. A successful ReadIndex proves that each shard has a
	// majority right now, and that its leader has every committed entry.
	confirm, cancel := m.env.WithTimeout(ctx, answerTime)
	defer cancel()
	err := m.catchUp(confirm, m.groupsOf(id))
	status := m.status(m.members())
	if why := status.needsDataOf(id); why != "" {
		return dataMayBeNeeded(id, why)
	}
	if err != nil {
		return dataMayBeNeeded(id, err.Error())
	}
	return nil
}

func dataMayBeNeeded(id record.NodeID, why string) *transport.Refusal {
	return &transport.Refusal{Reason: fmt.Sprintf("the cluster may need the data of node %d: %s", id, why), Later: true}
}

// needsDataOf returns why the cluster cannot do without a node's data. It returns "" if, in
// each of its shards, the other voters that are in sync and undamaged form a majority.
func (s *Status) needsDataOf(id record.NodeID) string {
	shards := slices.DeleteFunc(slices.Clone(s.Shards), func(shard ShardStatus) bool { return s.spread && !slices.Contains(shard.Voters, id) })
	for i := range s.Nodes {
		n := &s.Nodes[i]
		shares := !s.spread || slices.ContainsFunc(shards, func(shard ShardStatus) bool { return slices.Contains(shard.Voters, n.ID) })
		if n.ID != id && n.State == Damaged && !n.Gateway && shares {
			return fmt.Sprintf("node %d is damaged too", n.ID)
		}
	}
	for i := range shards {
		if shard := &shards[i]; s.leftWithout(shard, id) <= len(shard.Voters)/2 {
			return fmt.Sprintf("shard %d has no healthy majority without it%s", shard.ID, s.causes())
		}
	}
	return s.SafeToStop(id)
}

// stopIfUnusable ends the process of a node that needs a rebuild, once it has handed over its shards
// and the cluster can do without it. Until then the node keeps voting.
func (m *Manager) stopIfUnusable() {
	if m.o.Store == nil || m.env.since(m.triedRebuild) < remindEvery {
		return
	}
	damage := m.o.Store.CheckpointDamage()
	if damage == nil {
		return
	}
	s, id := m.status(m.members()), m.broker.NodeID()
	if n := s.node(id); n == nil || n.Leads > 0 || s.needsDataOf(id) != "" {
		return
	}
	m.triedRebuild = m.env.Now()
	if err := m.o.Store.CanSetAside(); err != nil {
		m.o.Logger.Warn(cannotRebuild, "reason", err)
		return
	}
	m.o.Fatal(damage)
}
