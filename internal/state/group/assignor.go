package group

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"
)

// The assignors, by Kafka's names.
const (
	uniformAssignor = "uniform"
	rangeAssignor   = "range"
	simpleAssignor  = "simple"
)

// subscribed is a topic with the indexes of its subscribers, ascending. It has at least one.
type subscribed struct {
	Topic
	members []int
}

// assignors return the partitions of each member, in any order.
var assignors = map[string]func([]planned, []subscribed) [][]Partition{
	uniformAssignor: assignUniform,
	rangeAssignor:   assignRange,
	simpleAssignor:  assignSimple,
}

// assignRange gives each subscriber of a topic one range of its partitions. Topics with the
// same partition count and subscribers are divided identically, which stream joins rely on.
func assignRange(members []planned, topics []subscribed) [][]Partition {
	out := make([][]Partition, len(members))
	for _, t := range topics {
		slices.SortStableFunc(t.members, func(a, b int) int { return cmp.Compare(members[a].name, members[b].name) })
		next := int32(0)
		for i, m := range t.members {
			left := int32(len(t.members) - i)
			for range (t.Partitions - next + left - 1) / left {
				out[m] = append(out[m], Partition{t.UUID, next})
				next++
			}
		}
	}
	return out
}

// assignSimple is the assignor of share groups: each partition gets a member, and each
// member a partition of every topic that it subscribes to.
func assignSimple(members []planned, topics []subscribed) [][]Partition {
	out := make([][]Partition, len(members))
	turn := 0 // carries over between topics, so that the first members do not get every remainder
	for _, t := range topics {
		slots := max(len(t.members), int(t.Partitions))
		for i := range slots {
			m := t.members[(turn+i)%len(t.members)]
			out[m] = append(out[m], Partition{t.UUID, int32(i) % t.Partitions})
		}
		turn += slots % len(t.members)
	}
	return out
}

// pool is the partitions of all topics that have the same subscribers.
type pool struct {
	members []int
	size    int
	held    [][]Partition // current partitions, parallel to members
	free    []Partition
	quota   []int // target counts, parallel to members
}

// assignUniform balances the members' partition counts while moving as few partitions as
// possible. If all members have the same subscription there is one pool, and the result is
// optimal in both balance and movement. Otherwise the pools are balanced in turn, until no
// partition can move to a subscriber that has at least two partitions fewer than the current
// owner.
func assignUniform(members []planned, topics []subscribed) [][]Partition {
	pools := makePools(members, topics)
	load := make([]int, len(members))
	for _, p := range pools {
		for i, m := range p.members {
			p.quota[i] = len(p.held[i])
			load[m] += p.quota[i]
		}
	}
	// After the first pass every change lowers the sum of the squared loads, so the loop
	// terminates.
	for changed := true; changed; {
		changed = false
		for _, p := range pools {
			changed = p.level(load) || changed
		}
	}
	out := make([][]Partition, len(members))
	for _, p := range pools {
		p.deal()
		for i, m := range p.members {
			out[m] = append(out[m], p.held[i]...)
		}
	}
	return out
}

// makePools returns the pools, those with the fewest subscribers first.
func makePools(members []planned, topics []subscribed) (pools []*pool) {
	holders := map[Partition]int{}
	for i := range members {
		for _, part := range members[i].target {
			holders[part] = i
		}
	}
	bySubscribers := map[string]*pool{}
	var key []byte
	for _, t := range topics {
		key = key[:0]
		for _, m := range t.members {
			key = binary.AppendUvarint(key, uint64(m))
		}
		p := bySubscribers[string(key)]
		if p == nil {
			p = &pool{members: t.members, held: make([][]Partition, len(t.members)), quota: make([]int, len(t.members))}
			bySubscribers[string(key)], pools = p, append(pools, p)
		}
		p.size += int(t.Partitions)
		for number := range t.Partitions {
			part := Partition{t.UUID, number}
			m, held := holders[part]
			if i, subscribes := slices.BinarySearch(p.members, m); held && subscribes {
				p.held[i] = append(p.held[i], part)
			} else {
				p.free = append(p.free, part)
			}
		}
	}
	slices.SortStableFunc(pools, func(a, b *pool) int { return cmp.Compare(len(a.members), len(b.members)) })
	return pools
}

// level distributes the pool's partitions as quotas, filling up the least loaded subscribers to
// a common load, and reports whether any quota changed. load is the sum of each member's quotas
// over all pools.
func (p *pool) level(load []int) bool {
	for i, m := range p.members {
		load[m] -= p.quota[i]
	}
	needed := func(level int) (n int) {
		for _, m := range p.members {
			n += max(level-load[m], 0)
		}
		return n
	}
	level := sort.Search(load[p.members[0]]+p.size, func(l int) bool { return needed(l+1) > p.size })
	before := slices.Clone(p.quota)
	for i, m := range p.members {
		p.quota[i] = max(level-load[m], 0)
		load[m] += p.quota[i]
	}
	// The remainder goes first to members that would otherwise lose a partition.
	left := p.size
	for _, n := range p.quota {
		left -= n
	}
	for _, anybody := range [...]bool{false, true} {
		for i, m := range p.members {
			if left > 0 && load[m] == level && (anybody || before[i] > p.quota[i]) {
				p.quota[i]++
				load[m]++
				left--
			}
		}
	}
	return !slices.Equal(before, p.quota)
}

// deal moves partitions until each member has its quota. It interleaves the topics, so that all
// partitions of a busy topic do not end up on one member.
func (p *pool) deal() {
	var short []int
	for i, held := range p.held {
		if n := p.quota[i]; len(held) > n {
			slices.SortStableFunc(held, func(a, b Partition) int { return cmp.Compare(a.Number, b.Number) })
			p.held[i], p.free = held[:n], append(p.free, held[n:]...)
		} else if len(held) < n {
			short = append(short, i)
		}
	}
	for _, part := range NewPartitions(p.free) {
		i := short[0]
		p.held[i], short = append(p.held[i], part), short[1:]
		if len(p.held[i]) < p.quota[i] {
			short = append(short, i)
		}
	}
}
