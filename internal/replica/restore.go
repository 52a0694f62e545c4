package replica

import (
	"fmt"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Restorer writes a group from a backup into a store on which no host runs. The store's node
// becomes the group's only member, and replays the log when a host opens the group. The caller
// imports a base, and then calls Begin, Append any number of times, and Finish. All three block on
// the disk.
type Restorer struct {
	Store *store.Store
	Group record.ShardID
}

// Begin commits the imported base, whose last entry has the given index, term and log time.
func (r Restorer) Begin(base *store.Import, i record.Index, t record.Term, at BaseTime) error {
	meta, _ := r.Store.Meta()
	conf, err := cutMeta{header: at.header, conf: &raftpb.ConfState{Voters: []uint64{uint64(MemberOf(meta.Node, 0))}}}.append(nil)
	if err != nil {
		return err
	}
	return base.Commit(store.GroupCut{Group: r.Group, Applied: i, Term: t, Conf: conf, CompactTo: i})
}

// Append continues the log. Changes of the lost cluster's members become empty entries.
func (r Restorer) Append(entries []store.Entry) error {
	next := r.Store.Log(r.Group).LastIndex() + 1
	appends := make([]store.Append, len(entries))
	for i, e := range entries {
		if want := next + record.Index(i); e.Index != want {
			return fmt.Errorf("restoring group %d: found entry %d where %d is next", r.Group, e.Index, want)
		}
		appends[i] = store.Append{Group: r.Group, Entries: []store.Entry{withoutMembers(e)}}
	}
	return r.write(appends)
}

// withoutMembers turns a change of members into an empty entry.
func withoutMembers(e store.Entry) store.Entry {
	if raftpb.EntryType(e.Kind) != raftpb.EntryNormal {
		e.Kind, e.Data = uint8(raftpb.EntryNormal), nil
	}
	return e
}

// Finish durably marks the whole log as committed, and raises the term far above the given one.
func (r Restorer) Finish(t record.Term) error {
	hard := &store.HardState{Term: t + restoredTerms, Commit: r.Store.Log(r.Group).LastIndex()}
	return r.write([]store.Append{{Group: r.Group, HardState: hard, Sync: true}})
}

// write passes the appends to the store one by one, so that they can span WAL files.
func (r Restorer) write(appends []store.Append) error {
	var answered atomic.Int64
	for i := range appends {
		r.Store.Append(appends[i:i+1], func(error) { answered.Add(1) })
	}
	for answered.Load() < int64(len(appends)) {
		r.Store.Flush()
	}
	return r.Store.Err() // a failed append ends the store
}
