package items

import (
	"errors"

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
