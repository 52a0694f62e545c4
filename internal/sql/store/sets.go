package store

import (
	"bytes"
	"encoding/binary"
)

// Sets is a key space that maps each owner to a set of members, each with a value: for a
// foreign-key join, a right key to the left keys that refer to it. No stored value grows with the
// size of a set, and every operation takes constant time.
//
// A set's members have the positions 0 to Len-1, which are part of the state. Remove moves the
// last member into the gap. So a walk from the last position down to 0 visits every member that
// stays in the set, even if members are added and removed meanwhile, and can resume from a number.
//
// What is said about Space holds for Sets too.
type Sets struct {
	space      *Space
	key, value []byte
}

// The first byte of a key of Sets. The owner's length and the owner follow.
const (
	setSize     = iota // the value is the number of members
	setPosition        // a position follows; the value is the member
	setMember          // a member follows; the value is its position, then its value
)

func (s *Sets) keyOf(tag byte, owner, rest []byte) []byte {
	s.key = append(append(binary.AppendUvarint(append(s.key[:0], tag), uint64(len(owner))), owner...), rest...)
	return s.key
}

func (s *Sets) positionKey(owner []byte, position int) []byte {
	s.key = binary.AppendUvarint(s.keyOf(setPosition, owner, nil), uint64(position))
	return s.key
}

// Len returns the number of members of a set.
func (s *Sets) Len(owner []byte) int {
	stored, _ := s.space.Get(s.keyOf(setSize, owner, nil))
	n, _ := binary.Uvarint(stored)
	return int(n)
}

func (s *Sets) setLen(owner []byte, n int) {
	if n <= 0 {
		s.space.Delete(s.keyOf(setSize, owner, nil))
		return
	}
	s.value = binary.AppendUvarint(s.value[:0], uint64(n))
	s.space.Put(s.keyOf(setSize, owner, nil), s.value)
}

func (s *Sets) member(owner, member []byte) (position int, value []byte, found bool) {
	stored, found := s.space.Get(s.keyOf(setMember, owner, member))
	p, n := binary.Uvarint(stored)
	return int(p), stored[max(n, 0):], found
}

func (s *Sets) setMember(owner, member []byte, position int, value []byte) {
	s.value = append(binary.AppendUvarint(s.value[:0], uint64(position)), value...)
	s.space.Put(s.keyOf(setMember, owner, member), s.value)
}

// Get returns a member's value, which is valid until the set changes.
func (s *Sets) Get(owner, member []byte) (value []byte, found bool) {
	_, value, found = s.member(owner, member)
	return value, found
}

// At returns the member at a position and its value, which are valid until the set changes.
func (s *Sets) At(owner []byte, position int) (member, value []byte, found bool) {
	member, found = s.space.Get(s.positionKey(owner, position))
	if found {
		value, found = s.Get(owner, member)
	}
	return member, value, found
}

// Put adds a member to a set, or replaces its value.
func (s *Sets) Put(owner, member, value []byte) {
	position, _, found := s.member(owner, member)
	if !found {
		position = s.Len(owner)
		s.space.Put(s.positionKey(owner, position), member)
		s.setLen(owner, position+1)
	}
	s.setMember(owner, member, position, value)
}

// Remove removes a member from a set, if it is in it.
func (s *Sets) Remove(owner, member []byte) {
	position, _, found := s.member(owner, member)
	if !found {
		return
	}
	s.space.Delete(s.keyOf(setMember, owner, member))
	last := s.Len(owner) - 1
	if position != last {
		s.move(owner, last, position)
	}
	s.space.Delete(s.positionKey(owner, last))
	s.setLen(owner, last)
}

// Position returns a member's position.
func (s *Sets) Position(owner, member []byte) (position int, found bool) {
	position, _, found = s.member(owner, member)
	return position, found
}

// Swap exchanges the positions of two members.
func (s *Sets) Swap(owner []byte, i, j int) {
	member, value, _ := s.At(owner, i)
	member, value = bytes.Clone(member), bytes.Clone(value)
	s.move(owner, j, i)
	s.place(owner, member, j, value)
}

// move gives the member at one position another position.
func (s *Sets) move(owner []byte, from, to int) {
	member, value, _ := s.At(owner, from)
	s.place(owner, member, to, value)
}

func (s *Sets) place(owner, member []byte, position int, value []byte) {
	s.setMember(owner, member, position, value)
	s.space.Put(s.positionKey(owner, position), member)
}
