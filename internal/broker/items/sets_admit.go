package items

import (
	"errors"
	"maps"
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

// AdmitValues checks that the limits allow items that are spread by name to get the given sizes in bytes, and reserves
// nothing. It blocks. Errors: ErrFull, ErrMemoryLow, ErrDiskFull, and those of shard.Node.Query.
func (x *Items) AdmitValues(sizes map[item.Key]int64) error {
	var reserved int64
	defer func() { x.growing.Add(-reserved) }()
	for _, k := range slices.SortedFunc(maps.Keys(sizes), func(a, b item.Key) int { return strings.Compare(a.Name, b.Name) }) {
		var growth int64
		var err error
		if home := x.home(k, true); x.isLocal(home) {
			growth, err = x.reserve(home, k, sizes[k])
		} else {
			decided := make(chan error, 1)
			x.askForRoom(home, k, sizes[k], func(err error) { decided <- err })
			err = clock.Receive(x.node.Clock, decided)
		}
		if reserved += growth; err != nil {
			return err
		}
	}
	return nil
}
