package rpc

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
)

// scripted returns fixed replies, and keeps the handler that was registered last.
type scripted struct {
	Alone
	replies []Reply
	handler func([]byte) []byte
}

func (s *scripted) Handle(_ string, handler func([]byte) []byte)   { s.handler = handler }
func (s *scripted) AskAll(context.Context, string, []byte) []Reply { return s.replies }

func TestAskAllNamesEachMissingNode(t *testing.T) {
	c := &scripted{replies: []Reply{
		{Node: 2, Body: []byte("7")},
		{Node: 3, Err: ErrTimeout},
		{Node: 4},
		{Node: 5, Body: []byte("{")},
		{Node: 6, Body: []byte("0")},
	}}
	answers, missing := JSONService[int, int]("count").AskAll(t.Context(), c, 1)
	if !slices.Equal(answers, []int{7, 0}) || !slices.Equal(missing.Nodes(), []uint64{3, 4, 5}) || missing.Has(2) || !missing.Has(4) {
		t.Errorf("answers %v, and none from %s", answers, missing)
	}
	const want = "node 3 (timed out), node 4 (not ready for the request), node 5 (its answer is malformed"
	if !strings.HasPrefix(missing.String(), want) {
		t.Errorf("the text is %q", missing)
	}
}

func TestEmptyAnswerCanBeAValue(t *testing.T) {
	c := &scripted{replies: []Reply{{Node: 2}, {Node: 3, Body: []byte{1}}, {Node: 4, Err: ErrUnreachable}}}
	service := Service[None, bool]{Name: "exists", Request: Empty, Answer: Flag}
	answers, missing := service.AskAll(t.Context(), c, None{})
	if !slices.Equal(answers, []bool{false, true}) || !slices.Equal(missing.Nodes(), []uint64{4}) {
		t.Errorf("answers %v, and none from %s", answers, missing)
	}
	if _, err := service.Ask(t.Context(), c, 4, None{}); !errors.Is(err, ErrUnreachable) {
		t.Errorf("asking an unreachable node: %v", err)
	}
}

// Released nodes send and expect exactly these bytes.
func TestBytesOnTheWire(t *testing.T) {
	c := new(scripted)
	expect := func(request, want string) {
		t.Helper()
		if got := string(c.handler([]byte(request))); got != want {
			t.Errorf("the answer to %q is %q, want %q", request, got, want)
		}
	}
	JSONService[int, []int]("list").Handle(c, func(n int) ([]int, bool) { return []int{n}, n >= 0 })
	expect("7", "[7]")
	expect("-1", "")
	expect("", "")
	Service[string, bool]{Request: Text, Answer: Flag}.Handle(c, func(name string) (bool, bool) { return name == "a", true })
	expect("a", "\x01")
	expect("b", "")
	Service[None, string]{Request: Empty, Answer: Text}.Handle(c, func(None) (string, bool) { return "full", true })
	expect("", "full")
}
