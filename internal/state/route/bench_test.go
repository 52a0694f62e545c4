package route

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// filled returns a state with n queues, each bound once to each kind.
func filled(tb testing.TB, n int) *world {
	w := &world{s: New(), topics: map[string]record.TopicID{}}
	for i := range n {
		name := fmt.Sprintf("q%d", i)
		w.topics["/"+name] = record.TopicID(i + 1)
		for _, e := range []Ends{
			{Source: "amq.direct", Key: name}, {Source: "amq.topic", Key: "orders." + name + ".#"},
		} {
			e.Destination = name
			if _, err := w.s.Apply(&Bind{e}, w); err != nil {
				tb.Fatal(err)
			}
		}
	}
	return w
}

func BenchmarkLookup(b *testing.B) {
	for _, n := range []int{10, 10_000} {
		s := filled(b, n).s.Snapshot()
		for _, c := range []struct{ exchange, key string }{{"amq.direct", "q7"}, {"amq.topic", "orders.q7.eu.paid"}} {
			b.Run(fmt.Sprintf("%s/%d", c.exchange, n), func(b *testing.B) {
				var f Found
				exchange, key := []byte(c.exchange), []byte(c.key)
				b.ReportAllocs()
				for b.Loop() {
					if err := s.Lookup(&f, "", exchange, key, nil); err != nil || len(f.Dests) != 1 {
						b.Fatal(err, f.Dests)
					}
				}
			})
		}
	}
}

// BenchmarkBind binds and unbinds one queue on an exchange that already has n bindings.
func BenchmarkBind(b *testing.B) {
	for _, n := range []int{10, 10_000} {
		w := filled(b, n)
		w.topics["/more"] = record.TopicID(n + 1)
		for _, source := range []string{"amq.direct", "amq.topic"} {
			b.Run(fmt.Sprintf("%s/%d", source, n), func(b *testing.B) {
				ends := Ends{Source: source, Destination: "more", Key: "more.and.more"}
				b.ReportAllocs()
				for b.Loop() {
					if _, err := w.s.Apply(&Bind{ends}, w); err != nil {
						b.Fatal(err)
					}
					if _, err := w.s.Apply(&Unbind{ends}, w); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// BenchmarkDelete deletes an object with n bindings: an exchange bound to n queues, or a queue
// bound with n keys.
func BenchmarkDelete(b *testing.B) {
	for _, n := range []int{3000, 30_000} {
		for _, kind := range []string{"fanout", "direct", "topic", "headers"} {
			for _, what := range []string{"exchange", "queue"} {
				b.Run(fmt.Sprintf("%s/%s/%d", what, kind, n), func(b *testing.B) {
					for b.Loop() {
						b.StopTimer()
						w := exchangeOf(b, kind, what == "queue", n)
						b.StartTimer()
						if what == "queue" {
							w.s.TopicGone(1)
						} else if _, err := w.s.Apply(&DeleteExchange{Name: "x"}, w); err != nil {
							b.Fatal(err)
						}
					}
				})
			}
		}
	}
}

// exchangeOf returns a state with an exchange x of n bindings, to one queue or to n.
func exchangeOf(b testing.TB, kind string, one bool, n int) *world {
	w := &world{s: New(), topics: map[string]record.TopicID{}}
	if _, err := w.s.Apply(&DeclareExchange{Name: "x", Type: kind, Durable: true}, w); err != nil {
		b.Fatal(err)
	}
	for i := range n {
		name := "q"
		if !one {
			name = fmt.Sprint("q", i)
		}
		if w.topics["/"+name] == 0 {
			w.topics["/"+name] = record.TopicID(i + 1)
		}
		if _, err := w.s.Apply(&Bind{Ends{Source: "x", Destination: name, Key: fmt.Sprintf("key.%d", i)}}, w); err != nil {
			b.Fatal(err)
		}
	}
	return w
}

// BenchmarkBindOneQueue binds one queue with n keys, one by one, and unbinds them, as an MQTT session does.
func BenchmarkBindOneQueue(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				w := exchangeOf(b, "topic", true, n)
				for i := range n {
					if _, err := w.s.Apply(&Unbind{Ends{Source: "x", Destination: "q", Key: fmt.Sprintf("key.%d", i)}}, w); err != nil {
						b.Fatal(err)
					}
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/binding")
		})
	}
}
