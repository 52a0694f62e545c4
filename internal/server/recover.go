package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// Recover makes the node of a data folder, which must be stopped, the only member of
// its cluster, and returns its id. It is for a cluster that has permanently lost its
// majority. Data that only the lost nodes had is gone, and they are refused if they
// come back. The folder's storage.OffsetsFile then says where each partition continues.
// A *Refusal is returned, and nothing changed, while another node answers, or if the folder lacks a shard.
func Recover(ctx context.Context, opts Options) (record.NodeID, error) {
	osfs.RestrictNewFiles()
	s := prepare(opts)
	dir := opts.Config.Data.Dir
	if _, err := s.opts.FS.Stat(dir); err != nil {
		return 0, refuseData(dir, err)
	}
	st, err := store.Open(s.storeOptions())
	if err != nil {
		return 0, refuseData(dir, err)
	}
	meta, known := st.Meta()
	folder, err := membership.OpenFolder(membership.System(s.opts.Scheduler), s.opts.FS, dir)
	if err == nil && (!known || !folder.Member()) {
		err = &Refusal{
			Setting: "data.dir",
			Err:     fmt.Errorf("%s belongs to no member of a cluster", dir),
			Way:     "name the folder of the node that is left with --data-dir; a node on its own needs no recovery",
		}
	}
	if err == nil && folder.Gateway {
		err = &Refusal{
			Setting: "data.dir",
			Err:     fmt.Errorf("%s belongs to a gateway, which holds no messages", dir),
			Way:     "name the folder of a node with data",
		}
	}
	if err == nil {
		err = refuseRunningPeers(ctx, folder)
	}
	if err == nil {
		err = s.raiseTerms(ctx, st, folder.Node)
	}
	// The store is opened anew, because its log can be replayed only once.
	if err = errors.Join(err, st.Close()); err != nil {
		return meta.Node, err
	}
	if st, err = store.Open(s.storeOptions()); err != nil {
		return meta.Node, refuseData(dir, err)
	}
	return meta.Node, errors.Join(s.becomeSoleVoter(ctx, st, folder), st.Close())
}

// raiseTerms gives the data shards terms above those that the lost nodes have reached, as a restore does. Kafka's
// clients notice a truncation only by a higher leader epoch, and refuse a lower one.
func (s *Server) raiseTerms(ctx context.Context, st *store.Store, node record.NodeID) error {
	shards, err := s.requireAllShards(ctx, st, node)
	if err != nil {
		return err
	}
	for _, id := range shards {
		if err := (replica.Restorer{Store: st, Group: id}).Finish(st.Log(id).HardState().Term); err != nil {
			return fmt.Errorf("raising the term of shard %d: %w", id, err)
		}
	}
	return nil
}

// requireAllShards replays the committed log as an ordinary start would, and refuses a folder that is no
// whole backup. It returns the data shards.
func (s *Server) requireAllShards(ctx context.Context, st *store.Store, node record.NodeID) ([]record.ShardID, error) {
	var failed error
	host := replica.New(replica.Options{Node: node, Store: st, Clock: s.opts.Clock, Loops: 1, Fatal: func(err error) { failed = err }})
	defer host.Close()
	b, err := broker.Open(broker.Options{Node: node, Store: st, Host: host, Clock: s.opts.Clock, Background: func(f func()) { f() }})
	if err != nil {
		return nil, refuseData(s.opts.Config.Data.Dir, err)
	}
	b.Tiers.Close() // the recovery leaves object storage alone
	defer b.Drain()
	for worked := true; worked && failed == nil && ctx.Err() == nil; {
		worked = host.Step(0)
		worked = st.Flush() || worked
		worked = host.StepWork() || worked
	}
	return b.Shards(), cmp.Or(failed, ctx.Err(), s.refuseMissingShards(b, host))
}

func (s *Server) refuseMissingShards(b *broker.Broker, host *replica.Host) error {
	missing := slices.DeleteFunc(b.Shards(), func(id record.ShardID) bool {
		g := host.Group(id)
		return g != nil && g.Applied() > 0 && b.Metadata.Members().Placement(id).Keeps(b.NodeID())
	})
	if len(missing) == 0 {
		return nil
	}
	return &Refusal{
		Setting: "data.dir",
		Err: fmt.Errorf("%s is no whole backup: it lacks %d of the cluster's %d shards, such as shard %d",
			s.opts.Config.Data.Dir, len(missing), len(b.Shards()), missing[0]),
		Way: "start the nodes that are left, and run 'polylog cluster recover --shard 0' at one of them; or restore from object storage with --restore-from",
	}
}

// refuseRunningPeers refuses a recovery that would split the cluster.
func refuseRunningPeers(ctx context.Context, folder *membership.Folder) error {
	running, err := folder.RunningPeers(ctx)
	if err != nil || running == "" {
		return err
	}
	return &Refusal{
		Setting: "data.dir", Err: fmt.Errorf("other nodes of this folder's cluster still run (%s), so recovering it would split the cluster", running),
		Way: "to keep their data, let this node join them with an empty folder; to keep this folder's data, stop them first. Nothing was changed",
	}
}

// becomeSoleVoter makes the node the sole voter of all groups, in the log and in its folder.
func (s *Server) becomeSoleVoter(ctx context.Context, st *store.Store, folder *membership.Folder) error {
	node := folder.Node
	host := replica.New(replica.Options{Node: node, Store: st, Clock: s.opts.Clock, Logger: s.log, Fatal: s.fail, Alone: true})
	b, err := broker.Open(broker.Options{Node: node, Store: st, Host: host, Clock: s.opts.Clock, Logger: s.log})
	if err != nil {
		return refuseData(s.opts.Config.Data.Dir, err)
	}
	b.Tiers.Close() // the recovery leaves object storage alone
	running, halt := context.WithCancel(context.Background())
	var all sync.WaitGroup
	all.Go(func() { host.Run(running) })
	all.Go(func() {
		if err := st.Run(running); err != nil {
			s.fail(err)
		}
	})
	defer host.Close()
	defer all.Wait()
	defer halt()
	select {
	case <-b.Ready():
	case err := <-s.failure:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.refuseMissingShards(b, host); err != nil { // the entries that were not committed may have added shards
		return err
	}
	if err := s.writeOffsets(b); err != nil {
		return err
	}
	if err := broker.Await(b.Metadata.SkipProducerIDs); err != nil {
		return fmt.Errorf("skipping the producer ids that the other nodes may have assigned: %w", err)
	}
	abandon := func(done func(member.Result, error)) { b.Metadata.ChangeMembers(&member.Abandon{Keeper: node}, done) }
	if _, err := broker.AwaitValue(abandon); err != nil {
		return fmt.Errorf("giving up the other nodes: %w", err)
	}
	if err := host.Checkpoint(ctx); err != nil { // so that later starts need no Options.Alone
		return err
	}
	members, _ := b.Metadata.WatchMembers()
	return folder.Alone(members.Authority())
}
