package job

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzCommand(f *testing.F) {
	j := Job{Tenant: "t", Kind: "k", Name: "n", Spec: []byte("s"), Tasks: make([]Task, 1)}
	roundtrip.Fuzz[Command](f, DecodeCommand, Command.AppendTo, &Create{j}, &Delete{1}, &Replace{ID: 1, Spec: j.Spec}, &SetPaused{1, true},
		&SetOwner{ID: 1}, &AddTasks{1, 2, j.Tasks}, &Fail{1, 2, "why"}, &Update{ID: 1, Revision: 2}, &Supersede{1, j})
}

func FuzzTaskCommand(f *testing.F) {
	roundtrip.Fuzz[TaskCommand](f, DecodeTaskCommand, TaskCommand.AppendTo, &Claim{Revision: 1, InboxBytes: 2}, &Commit{Kept: Kept{1, 2, 3}},
		&Commit{Epoch: 1, Sequence: 2, Consumed: []Consumed{{3, 4}}, Outputs: []Output{{Direct: true}}}, &Deliver{Outbox: 1, From: 2},
		&Trim{Confirmed: []Confirmed{{Offset: 1}}}, &Flush{1, []int32{2}}, &Retire{Revision: 1})
}

func FuzzCatalogPage(f *testing.F) {
	roundtrip.FuzzPage(f, NewCatalog, pageVersion, []byte{0}, []byte{1})
}

func FuzzTaskPage(f *testing.F) {
	roundtrip.FuzzPage(f, func() *Tasks { return NewTasks(1) }, pageVersion,
		[]byte{pageShard}, []byte{pageReceipt, 1, 2}, []byte{pageTask, 1, 0})
}
