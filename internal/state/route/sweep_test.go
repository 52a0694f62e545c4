package route

import "testing"

// TestLongDeletion deletes an exchange with more bindings than one command removes, and checks
// the remaining bindings while they are swept.
func TestLongDeletion(t *testing.T) {
	const n = 12 * sweptAtOnce
	for _, one := range []bool{false, true} {
		w := exchangeOf(t, "topic", one, n)
		w.t, w.cut = t, map[string][]byte{}
		w.apply(&DeclareExchange{Name: "y", Type: "fanout", Durable: true, AutoDelete: true})
		w.apply(&Bind{Ends{Source: "y", Destination: "x", ToExchange: true}})
		w.cutNow()
		if out := w.apply(&DeleteExchange{Name: "x"}); out != "ok" {
			t.Fatal(out)
		}
		if w.s.left != n-sweptAtOnce || len(w.s.bindings) != w.s.left {
			t.Errorf("%d bindings are there, %d are left", len(w.s.bindings), w.s.left)
		}
		if w.s.Snapshot().Exchange("", "y") != nil {
			t.Error("the exchange that had its only binding to the deleted one is there")
		}
		if list := w.s.Bindings(""); len(list) > 0 {
			t.Errorf("%d bindings are shown", len(list))
		}
		if out := w.apply(&DeclareExchange{Name: "x", Type: "topic", Durable: true}); out != "created" {
			t.Fatal(out)
		}
		for range 2 { // a new exchange of that name has nothing to do with the leftovers
			w.apply(&Bind{Ends{Source: "x", Destination: "q", Key: "key.7"}})
			w.apply(&Bind{Ends{Source: "x", Destination: "q7", Key: "key.7"}})
		}
		if !w.s.Sweep(sweptAtOnce) {
			t.Error("everything is swept: the test shows nothing")
		}
		w.s.TopicGone(w.topics["/q"])
		w.s.TopicGone(w.topics["/q4000"])
		w.restart()
		want := 1
		if one {
			want = 0
		}
		if len(w.s.bindings) != want || len(w.s.byKey) != want || len(w.s.pairs) != want || len(w.s.to) != want || w.s.left != 0 {
			t.Errorf("there are %d bindings, %d keys, %d pairs, %d destinations", len(w.s.bindings), len(w.s.byKey), len(w.s.pairs), len(w.s.to))
		}
		for range 10 {
			if !w.s.Sweep(sweptAtOnce) {
				return
			}
		}
		t.Error("the sweep never ends")
	}
}
