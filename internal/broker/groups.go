package broker

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/state/group"
)

// DeleteGroup deletes an empty group of any type with its offsets. A share group's offsets are
// stored with the partitions and are deleted first, so that after a failure the group still
// exists and the deletion can be retried.
func (b *Broker) DeleteGroup(id string, done func(error)) {
	deleteGroup := func(err error) {
		if err != nil && !errors.Is(err, group.ErrUnknownGroup) {
			done(err)
			return
		}
		b.Groups.DeleteGroup(id, done)
	}
	b.Groups.CheckShareGroupEmpty(id, func(err error) {
		if err != nil {
			deleteGroup(err)
			return
		}
		b.ShareGroups.DeleteShareOffsets(id, nil, deleteGroup)
	})
}
