package coordinator

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/state/group"
)

// visibleOffsets removes the offsets of the topics in the trash, which groups keep until those are erased. It
// also corrects the name of a topic that was restored under another one. It modifies the slice.
func (co *Coordinator) visibleOffsets(all []group.Offset) []group.Offset {
	topics := co.node.Topics
	all = slices.DeleteFunc(all, func(o group.Offset) bool { return topics.ByID(o.Topic) == nil && topics.InTrash(o.Topic) != nil })
	for i := range all {
		if t := topics.ByID(all[i].Topic); t != nil && t.Settings.TrashCount > 0 {
			all[i].Name = cmp.Or(t.Spelled, t).Name
		}
	}
	return all
}
