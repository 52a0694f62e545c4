package server

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// waysToUpgrade returns the advice for membership.ErrOlderNode, given the folder's data format.
func waysToUpgrade(format uint32) string {
	const ways = "upgrade node by node to 1.1.0, run 'polylog cluster finish-upgrade', and continue with this version; " +
		"or stop all nodes, and start all of them with this version"
	if format >= member.OldestLevel { // an earlier attempt was interrupted
		return "this folder needs 1.1.0 or later already. Either " + ways
	}
	return "start this node with its former version again. Then either " + ways
}

// awaitLevel waits until the feature level allows clients. An old cluster reaches it only with all its nodes,
// so there is no timeout.
func (s *Server) awaitLevel(ctx context.Context) error {
	ticker := time.NewTicker(progressEvery)
	defer ticker.Stop()
	w := startWait{log: s.log, ticks: ticker.C, failure: s.failure, fetched: s.host.Fetched}
	for {
		members, changed := s.Broker().Metadata.WatchMembers()
		if !members.BelowOldestLevel() {
			return nil
		}
		if err := w.until(ctx, changed, false); err != nil {
			return err
		}
	}
}

// awaitShards waits until the node can serve: every shard has a leader, and the node
// has applied all earlier commits. If the cluster has lost its majority, the wait times
// out: the node serves the requests it can and returns errors for the rest.
func (s *Server) awaitShards(ctx context.Context) error {
	ticker := time.NewTicker(progressEvery)
	defer ticker.Stop()
	w := startWait{log: s.log, ticks: ticker.C, failure: s.failure, fetched: s.host.Fetched}
	// No timeout applies to a single node, or to a node that has just joined and so has nothing
	// to serve yet.
	applied, _, _, _ := s.store.Applied(record.MetadataShard)
	err := w.until(ctx, s.Broker().Ready(), applied > 0 && s.members.Address() != "")
	if errors.Is(err, errNoProgress) {
		s.log.Warn("the node serves, though not every shard has a leader: is a majority of the nodes up?")
		return nil
	}
	if err != nil || !s.Broker().Metadata.Members().Founded() {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	caughtUp := make(chan struct{})
	go func() {
		if s.members.CatchUp(ctx) == nil { // it fails only when ctx ends
			close(caughtUp)
		}
	}()
	err = w.until(ctx, caughtUp, true)
	if errors.Is(err, errNoProgress) {
		s.log.Warn("the node serves before it has caught up")
		return nil
	}
	return err
}

var errNoProgress = errors.New("no data arrives from other nodes")

// startWait is a starting node's wait for its shards, which may have to be copied from other
// nodes first.
type startWait struct {
	log     *slog.Logger
	ticks   <-chan time.Time // every progressEvery
	failure <-chan error
	// fetched returns the bytes that have arrived so far for catching up.
	fetched func() uint64
}

// until waits for the channel done to close, and logs the progress of copying, in MiB. After
// shardTime without progress it returns errNoProgress if the argument limited is true;
// otherwise it logs that it is still waiting.
func (w *startWait) until(ctx context.Context, done <-chan struct{}, limited bool) error {
	copied, idle := w.fetched()>>20, time.Duration(0)
	for {
		select {
		case <-done:
			return ctx.Err() // select may have chosen done although ctx was cancelled
		case err := <-w.failure:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-w.ticks:
		}
		idle += progressEvery
		switch now := w.fetched() >> 20; {
		case now > copied:
			w.log.Info("copying data from the other nodes", "MiB", now)
			copied, idle = now, 0
		case idle >= shardTime && limited:
			return errNoProgress
		case idle >= shardTime:
			w.log.Warn("the node is not ready yet; in a cluster, see that the other nodes are up and can reach it")
			idle = 0
		}
	}
}
