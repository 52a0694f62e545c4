package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// fixedCatalog maps the topic names t1 to t9 to partition counts.
type fixedCatalog map[string]int32

func (c fixedCatalog) Topic(name string) Topic {
	return Topic{ID: record.TopicID(name[1] - '0'), UUID: [16]byte{name[1]}, Name: name, Partitions: c[name]}
}

func (c fixedCatalog) Matching(_ string, matches func(string) bool) ([]string, bool) {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c)), func(name string) bool { return !matches(name) }), true
}

func (p *Plan) add(assignor string, topics ...string) {
	n := len(p.members)
	p.members = append(p.members, planned{order: uint64(n), name: fmt.Sprint(n), interest: interest{topics: topics, assignor: assignor}})
}

// settle runs the assignor, applies its result to the plan, and returns how many partitions
// were taken from members.
func (p *Plan) settle(catalog Catalog) (lost int) {
	c := p.Assign(catalog)
	if c == nil {
		return 0
	}
	for _, t := range c.Targets {
		_, gone := p.members[t.Order].target.split(t.Partitions.Has)
		p.members[t.Order].target, lost = t.Partitions, lost+len(gone)
	}
	return lost
}

// TestAssignors adds members one by one, with equal or with random subscriptions.
func TestAssignors(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		catalog := fixedCatalog{"t1": 1 + rng.Int32N(30), "t2": 1 + rng.Int32N(9), "t3": 1, "t4": 2}
		assignor, equal := []string{uniformAssignor, rangeAssignor, simpleAssignor}[seed%3], seed%2 == 0
		p := &Plan{kind: Consumer}
		if assignor == simpleAssignor {
			p.kind = Share
		}
		for n := range 12 {
			p.add(assignor, slices.DeleteFunc([]string{"t1", "t2", "t3", "t4"}, func(string) bool { return !equal && rng.IntN(2) == 0 })...)
			lost, least := p.settle(catalog), int(catalog["t1"]+catalog["t2"]+3)/(n+1)
			if assignor == uniformAssignor && equal && n > 0 && lost != least {
				t.Fatalf("seed %d: %d partitions move to member %d, want %d", seed, lost, n, least)
			}
			if p.settle(catalog) != 0 {
				t.Fatalf("seed %d: a second run moves partitions", seed)
			}
			for name := range catalog {
				if fault := p.fault(assignor, catalog.Topic(name)); fault != "" {
					t.Fatalf("seed %d, %s, %s: %s", seed, assignor, name, fault)
				}
			}
		}
	}
}

// fault says what is wrong with the assignment of one topic.
func (p *Plan) fault(assignor string, t Topic) string {
	var all []Partition
	var counts, loads []int // partitions per subscriber: in this topic, and in total
	heaviest := 0
	for i := range p.members {
		m := &p.members[i]
		own, _ := m.target.split(func(part Partition) bool { return part.Topic == t.UUID })
		if slices.Contains(m.interest.topics, t.Name) {
			all, counts, loads = append(all, own...), append(counts, len(own)), append(loads, len(m.target))
		} else if len(own) > 0 {
			return "assigned without a subscription"
		}
		if len(own) > 0 {
			heaviest = max(heaviest, len(m.target))
		}
	}
	switch {
	case counts == nil:
	case assignor != simpleAssignor && len(all) != int(t.Partitions), len(NewPartitions(all)) != int(t.Partitions):
		return "a partition is missing or there twice"
	case assignor == uniformAssignor && heaviest > slices.Min(loads)+1,
		assignor != uniformAssignor && slices.Max(counts) > slices.Min(counts)+1:
		return "not balanced"
	case assignor == simpleAssignor && slices.Min(counts) == 0:
		return "a subscriber has nothing"
	}
	return ""
}

// BenchmarkUniform computes the assignment after one member has joined a group of 1,000.
func BenchmarkUniform(b *testing.B) {
	for _, partitions := range []int32{1000, 100_000} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) {
			p, catalog := &Plan{kind: Consumer}, fixedCatalog{"t1": partitions}
			for range 1000 {
				p.add("", "t1")
			}
			p.settle(catalog)
			p.add("", "t1")
			for b.Loop() {
				p.Assign(catalog)
			}
		})
	}
}
