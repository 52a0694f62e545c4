package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestLaterRevisionEndsPromises(t *testing.T) {
	var p Promises
	p.Note(&Message{Group: 1, Raft: &raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), From: new(uint64(MemberOf(2, 5))), Term: new(uint64(3)), Index: new(uint64(9)),
	}})
	for at, want := range map[Position]bool{
		{Revision: 5, Term: 3, Index: 9}: true, {Revision: 5, Term: 3, Index: 8}: false,
		{Revision: 6}: true, {Revision: 4, Term: 7, Index: 99}: false, {}: false,
	} {
		if got := p.Kept(map[record.ShardID]Position{1: at}); got != want {
			t.Errorf("%+v keeps the promise: %v, want %v", at, got, want)
		}
	}
}
