package intent

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"testing"
)

var first, second = ID{Sender{1, 7}, 1}, ID{Sender{1, 7}, 2}

// shard applies commands in their logged form, and restores its state from a checkpoint after each.
type shard struct {
	t     *testing.T
	state *State
	disk  map[string][]byte
}

func newShard(t *testing.T) *shard { return &shard{t, New(), map[string][]byte{}} }

// expect applies a command. want is an error, or the epoch, steps and intent of the result.
func (s *shard) expect(c Command, want any) {
	s.t.Helper()
	c, err := Decode(Encode(c))
	if step, ok := c.(*Step); ok {
		err = s.state.Admit(step)
	}
	got := ""
	if err == nil {
		var r *Record
		r, err = s.state.Apply(1000, c)
		if r != nil {
			got = fmt.Sprintf("%d %v %s", r.Epoch, r.Progress, r.Intent)
		}
	}
	if refusal, ok := want.(error); ok && !errors.Is(err, refusal) || !ok && (err != nil || got != want) {
		s.t.Errorf("%T gives %q, %v; want %v", c, got, err, want)
	}
	s.restore()
}

func (s *shard) restore() {
	s.state.Freeze()
	s.state.EncodePages(func(key, value []byte) {
		s.disk[string(key)] = value
		if value == nil {
			delete(s.disk, string(key))
		}
	}, func() bool { return true })
	was := s.state
	s.state = New()
	for key, value := range s.disk {
		if err := s.state.RestorePage([]byte(key), value); err != nil {
			s.t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(s.state.List(), was.List()) || s.state.bytes != was.bytes {
		s.t.Errorf("a checkpoint restores %v, want %v", s.state.List(), was.List())
	}
}

func step(id ID, epoch, below uint32, intent string, steps ...uint32) *Step {
	return &Step{id, Record{Home: 3, Epoch: epoch, Progress: Progress{below, steps}, Intent: []byte(intent)}}
}

func TestTheHomeShardServesOnlyTheLatestFinisher(t *testing.T) {
	s := newShard(t)
	s.expect(step(first, 0, 1, "rest", 3), "")
	s.expect(&Take{first}, "1 {1 [3]} ")
	s.expect(step(first, 0, 2, ""), ErrFenced)
	s.expect(&Take{first}, "2 {1 [3]} ")
	s.expect(&Confirm{first, 1}, ErrFenced)
	s.expect(step(first, 1, 2, ""), ErrFenced)
	s.expect(step(first, 2, 4, "", 6), "")
	s.expect(&Confirm{first, 2}, "2 {4 [6]} rest")
	s.expect(&Clear{[]ID{first}}, "")
	s.expect(&Confirm{first, 2}, ErrFinished)
	s.expect(&Take{first}, ErrFinished)
}

func TestASenderStaysFencedAfterItsRecordIsCleared(t *testing.T) {
	s := newShard(t)
	s.expect(&Fence{first, 3, 2}, "2 {0 []} ")
	s.expect(&Fence{first, 3, 1}, ErrFenced)
	s.expect(&Clear{[]ID{first}}, "")
	s.expect(step(first, 0, 2, ""), ErrFenced)
	s.expect(step(first, 2, 2, ""), ErrFenced)
	s.expect(step(second, 0, 2, ""), "")
	s.expect(step(ID{Sender{1, 8}, 1}, 0, 2, ""), "")
}

func TestAFirstCommitThatWasGivenUpIsRefused(t *testing.T) {
	s := newShard(t)
	s.expect(&Take{first}, ErrFinished)
	s.expect(step(first, 0, 1, "rest"), ErrFenced)
}

func TestAnUninterruptedTransactionLeavesNothing(t *testing.T) {
	s := newShard(t)
	s.expect(step(second, 0, 1, "rest"), "")
	s.expect(&Clear{[]ID{second}}, "")
	if len(s.disk) > 0 {
		t.Errorf("the checkpoint has %d pages", len(s.disk))
	}
	s.expect(step(first, 0, 1, "an older one that still runs"), "")
}

func TestAFullShardRefusesOnlyNewIntents(t *testing.T) {
	s := New()
	if _, err := s.Apply(1, step(first, 0, 1, "rest")); err != nil {
		t.Fatal(err)
	}
	s.bytes = maxBytes
	if err := s.Admit(step(second, 0, 1, "rest")); !errors.Is(err, ErrFull) {
		t.Errorf("a new intent: %v", err)
	}
	if err := errors.Join(s.Admit(step(first, 0, 2, "")), s.Admit(step(second, 0, 2, ""))); err != nil {
		t.Errorf("later steps: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range []Command{
		step(first, 1, 2, "rest", 4), &Take{first}, &Fence{first, 3, 2}, &Confirm{first, 2}, &Clear{[]ID{first, second}},
	} {
		f.Add(Encode(c))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Decode(b)
		if err != nil {
			return
		}
		direct, err := DecodeStep(b)
		if _, isStep := c.(*Step); isStep != (err == nil) || isStep && !bytes.Equal(direct.AppendTo(nil), Encode(c)) {
			t.Errorf("%x is the step %v, %v", b, direct, err)
		}
		if again, err := Decode(Encode(c)); err != nil || !bytes.Equal(Encode(again), Encode(c)) {
			t.Errorf("%x changes when it is decoded again: %v", b, err)
		}
	})
}
