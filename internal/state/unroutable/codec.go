package unroutable

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

const (
	tagAdd      = 1
	pageVersion = 1
)

// The kinds of pages.
const (
	pageNode byte = iota + 1
	pageExchange
	pageDefaultExchange
)

type pageKey struct {
	kind byte
	id   uint64
}

func (x Exchange) pageKey() pageKey {
	if x.Default {
		return pageKey{pageDefaultExchange, x.ID}
	}
	return pageKey{pageExchange, x.ID}
}

// Compare orders exchanges.
func (x Exchange) Compare(y Exchange) int {
	return cmp.Or(cmp.Compare(x.ID, y.ID), cmp.Compare(x.pageKey().kind, y.pageKey().kind))
}

// AppendTo appends the logged form.
func (c *Add) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(append(dst, tagAdd), c.Node), c.Batch)
	dst = codec.AppendUvarint(dst, uint(len(c.Increments)))
	for _, x := range c.Increments {
		dst = appendCounts(codec.AppendBool(codec.AppendUvarint(dst, x.ID), x.Default), x.Counts)
	}
	return dst
}

// DecodeAdd is the inverse of Add.AppendTo. Its error wraps codec.ErrMalformed.
func DecodeAdd(b []byte) (*Add, error) {
	r := codec.NewReader(b)
	if tag := r.Byte(); tag != tagAdd {
		r.Fail("tag %d", tag)
	}
	c := &Add{Node: record.NodeID(r.Uvarint(math.MaxUint64)), Batch: r.Uvarint(math.MaxUint64)}
	for range r.Count(MaxIncrements, 1) {
		c.Increments = append(c.Increments, Increment{Exchange{r.Uvarint(math.MaxUint64), r.Bool()}, readCounts(&r)})
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("the counts of unroutable messages: %w", err)
	}
	return c, nil
}

func appendCounts(dst []byte, c Counts) []byte {
	for _, n := range c.Messages {
		dst = codec.AppendVarint(dst, n)
	}
	dst = codec.AppendVarint(codec.AppendBytes(dst, c.Key), c.Time)
	return codec.AppendVarint(codec.AppendVarint(dst, c.UndeliveredAt), c.OvertakenAt)
}

func readCounts(r *codec.Reader) (c Counts) {
	for o := range c.Messages {
		c.Messages[o] = r.Varint(0, math.MaxInt64)
	}
	c.Key, c.Time = string(r.Bytes(MaxKey)), r.Varint(math.MinInt64, math.MaxInt64)
	c.UndeliveredAt, c.OvertakenAt = r.Varint(math.MinInt64, math.MaxInt64), r.Varint(math.MinInt64, math.MaxInt64)
	return c
}

// Freeze starts a checkpoint of the present state.
func (s *State) Freeze() { page.Freeze(s.pages) }

// EncodePages emits changed pages while more returns true, and reports whether all are emitted.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for page.Next(s.pages, func(k pageKey, value []byte) { emit(binary.BigEndian.AppendUint64([]byte{k.kind}, k.id), value) }) {
		if !more() {
			return false
		}
	}
	return true
}

func (s *State) encodePage(dst []byte, k pageKey) ([]byte, bool) {
	dst = append(dst, pageVersion)
	if k.kind == pageNode {
		batch, ok := s.snapshot.batches[record.NodeID(k.id)]
		return codec.AppendUvarint(dst, batch), ok
	}
	c, ok := s.snapshot.counts[Exchange{k.id, k.kind == pageDefaultExchange}]
	return appendCounts(dst, c), ok
}

// RestorePage adds a page to a new state. Its error wraps codec.ErrMalformed.
func (s *State) RestorePage(key, value []byte) error {
	r := codec.NewReader(value)
	switch version := r.Byte(); {
	case version != pageVersion || len(key) != 1+8 || key[0] < pageNode || key[0] > pageDefaultExchange:
		r.Fail("version %d of a page, or its key", version)
	case key[0] == pageNode:
		s.snapshot.batches[record.NodeID(binary.BigEndian.Uint64(key[1:]))] = r.Uvarint(math.MaxUint64)
	default:
		s.snapshot.counts[Exchange{binary.BigEndian.Uint64(key[1:]), key[0] == pageDefaultExchange}] = readCounts(&r)
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("page %q of the unroutable messages: %w", key, err)
	}
	return nil
}

// Restored must be called after the last RestorePage.
func (*State) Restored() error { return nil }
