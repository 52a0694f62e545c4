package items

import (
	"errors"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// AdmitToSets checks that the limits allow writes to several sorted sets, and stores nothing.
// The memory for new members stays reserved until release is called, so the caller may add them with the flag
// item.PutBack. It blocks. Errors: those of RunOnSet, except item.ErrWrongType. After an error nothing is reserved.
func (x *Items) AdmitToSets(writes map[item.Key][]item.Operation) (release func(), err error) {
	var reserved int64
	release = func() { x.growing.Add(-reserved) }
	for k, operations := range writes {
		growth, err := x.admitToSet(k, operations)
		if err != nil && !errors.Is(err, item.ErrWrongType) {
			release()
			return nil, err
		}
		reserved += growth
	}
	return release, nil
}

// admitToSet returns the bytes that it has reserved for one set.
func (x *Items) admitToSet(k item.Key, operations []item.Operation) (growth int64, err error) {
	added, size, err := additions(&item.SetCommand{Key: k, Operations: operations})
	if err != nil || size == 0 {
		return 0, err
	}
	if _, err := x.MeasureOnSet(k, operations, item.MaxResultBytes); err != nil {
		return 0, err
	}
	decided := make(chan error, 1)
	x.reserveMembers(x.home(k, true), k, added, size, func(bytes int64, err error) {
		growth = bytes
		decided <- err
	})
	err = clock.Receive(x.node.Clock, decided)
	return growth, err
}

// ValueSize is the bytes that a write gives an item.
type ValueSize struct {
	Key  item.Key
	Size int64
}

// AdmitValues checks that the limits allow items that are spread by name to get the size of their last write, and reserves
// nothing. It reorders writes, and blocks. Errors: ErrFull, ErrMemoryLow, ErrDiskFull, and those of shard.Node.Query.
func (x *Items) AdmitValues(writes []ValueSize) error {
	var reserved int64
	defer func() { x.growing.Add(-reserved) }()
	slices.SortStableFunc(writes, func(a, b ValueSize) int { return strings.Compare(a.Key.Name, b.Key.Name) })
	for i, w := range writes {
		if i+1 < len(writes) && writes[i+1].Key == w.Key {
			continue
		}
		var growth int64
		var err error
		if home := x.home(w.Key, true); x.isLocal(home) {
			growth, err = x.reserve(home, w.Key, w.Size)
		} else {
			decided := make(chan error, 1)
			x.askForRoom(home, w.Key, w.Size, func(err error) { decided <- err })
			err = clock.Receive(x.node.Clock, decided)
		}
		reserved += growth
		if err != nil {
			return err
		}
	}
	return nil
}
