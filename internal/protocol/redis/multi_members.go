package redis

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/state/item"
)

// A removal from a sorted set is stored in an intent with the members that it will take, so that a finisher leaves those
// that others have added. They come from a dry run of all the transaction's writes to the set.

// chooseMembers returns the members that the steps for one key remove from its sorted set, by step. It returns none if they
// exceed room, from which it subtracts their size, or if the key holds a string.
func (s *session) chooseMembers(key []byte, steps []queued, room *int64) (map[uint32][][]byte, error) {
	var operations []item.Operation
	listedAt := map[uint32]int{}
	for _, q := range steps {
		op, ok := q.setOperation()
		if !ok {
			continue
		}
		if op.Kind != item.Add {
			listedAt[q.step] = len(operations)
		}
		if op.Kind == item.Remove {
			operations = append(operations, item.Operation{Kind: item.Scores, Members: op.Members})
		}
		if op.Kind == item.RemoveRange {
			op.Kind = item.Pop
		}
		operations = append(operations, op)
	}
	results, err := s.server.opts.Broker.Items.PreviewOnSet(s.itemKey(key), operations, *room)
	if errors.Is(err, item.ErrWrongType) || errors.Is(err, item.ErrResultTooLarge) || errors.Is(err, item.ErrSetFull) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	*room -= item.SizeOfResults(results).Bytes()
	chosen := map[uint32][][]byte{}
	for step, at := range listedAt {
		names := [][]byte{}
		for i, m := range results[at].Members {
			if operations[at].Kind == item.Scores {
				m.Name = operations[at].Members[i].Name
			}
			if !math.IsNaN(m.Score) {
				names = append(names, []byte(m.Name))
			}
		}
		chosen[step] = names
	}
	return chosen, nil
}

// setOperation returns what a step does to a sorted set at its key, or false if that is no operation on members.
func (q queued) setOperation() (item.Operation, bool) {
	if q.command.deletesKeys() {
		return item.Operation{Kind: item.RemoveRange, Range: allMembers}, true
	}
	if q.command.onSet == nil {
		return item.Operation{}, false
	}
	c := q.command.onSet(q.args)
	return c.Operation, c.refused == ""
}

// usesMembers reports whether a key's steps concern a sorted set and no string, given whether it holds one now.
func usesMembers(steps []queued, isSet bool) bool {
	for _, q := range steps {
		if q.command.group == stringGroup || q.command.onlyForStreams() {
			return false
		}
		isSet = isSet || q.command.onSet != nil
	}
	return isSet
}
