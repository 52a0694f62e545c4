package group

import (
	"encoding/binary"
	"slices"
)

// Consumers of the classic protocol embed subscriptions and assignments in their joins
// and syncs, in Kafka's ConsumerProtocol. Later versions only add fields at the end.

// embedded decodes Kafka's ConsumerProtocol. After an error it returns zero values.
type embedded struct {
	b   []byte
	bad bool
}

func (e *embedded) take(n int) []byte {
	e.bad = e.bad || n < 0 || n > len(e.b)
	if e.bad {
		return nil
	}
	taken := e.b[:n]
	e.b = e.b[n:]
	return taken
}

func (e *embedded) int16() int {
	if b := e.take(2); !e.bad {
		return int(int16(binary.BigEndian.Uint16(b)))
	}
	return 0
}

func (e *embedded) int32() int32 {
	if b := e.take(4); !e.bad {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (e *embedded) string() string { return string(e.take(e.int16())) }

func (e *embedded) userData() []byte { return e.take(int(max(e.int32(), 0))) }

// names reads an array of strings, and returns them sorted, each once.
func (e *embedded) names() (names []string) {
	n := e.int32()
	for e.bad = e.bad || n < 0; n > 0 && !e.bad; n-- {
		names = append(names, e.string())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (e *embedded) partitions() (all []TopicPartitions) {
	for n := e.int32(); n > 0 && !e.bad; n-- {
		t := TopicPartitions{Name: e.string()}
		for n := e.int32(); n > 0 && !e.bad; n-- {
			t.Partitions = append(t.Partitions, e.int32())
		}
		all = append(all, t)
	}
	return all
}

// classicSubscription is the subscription that a classic consumer sends when it joins.
type classicSubscription struct {
	topics     []string
	owned      []TopicPartitions // partitions it keeps reading during the rebalance (KIP-429)
	generation int32             // the generation in which those partitions were assigned
	rack       string
}

func readSubscription(b []byte) (s classicSubscription, ok bool) {
	e := embedded{b: b}
	version := e.int16()
	s.topics = e.names()
	e.userData()
	// Some clients declare a version but omit the fields that it added.
	if version >= 1 && len(e.b) > 0 {
		s.owned = e.partitions()
	}
	if version >= 2 && len(e.b) > 0 {
		s.generation = e.int32()
	}
	if version >= 3 && len(e.b) > 0 {
		s.rack = string(e.take(max(e.int16(), 0)))
	}
	return s, !e.bad
}

// stockAssignors are the assignors built into clients. Some put user data into assignments, but
// all work without it.
var stockAssignors = []string{"range", "roundrobin", "sticky", "cooperative-sticky"}

// readAssignment decodes a classic assignment. It fails if the assignment carries user data of
// a custom assignor, because the server's assignors could not reproduce that data.
func readAssignment(assignor string, b []byte) (all []TopicPartitions, ok bool) {
	if len(b) == 0 {
		return nil, true
	}
	e := embedded{b: b}
	e.int16()
	all = e.partitions()
	return all, (len(e.userData()) == 0 || slices.Contains(stockAssignors, assignor)) && !e.bad
}

// encodeSubscription writes version 0, which every client reads.
func encodeSubscription(topics []string) []byte {
	b := binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(len(topics)))
	for _, name := range topics {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(name))), name...)
	}
	return binary.BigEndian.AppendUint32(b, 0)
}

// encodeAssignment writes version 0, which every client reads.
func encodeAssignment(all []TopicPartitions) []byte {
	b := binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(len(all)))
	for _, t := range all {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(t.Name))), t.Name...)
		b = binary.BigEndian.AppendUint32(b, uint32(len(t.Partitions)))
		for _, p := range t.Partitions {
			b = binary.BigEndian.AppendUint32(b, uint32(p))
		}
	}
	return binary.BigEndian.AppendUint32(b, 0)
}
