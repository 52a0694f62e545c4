package topic

import "github.com/polylog-mq/polylog/internal/record"

// CreateHidden creates a partition that the catalog does not know; see record.HiddenPartition. It
// is the only partition of a topic whose number is the partition's id.
func (s *Partitions) CreateHidden(now record.LogTime, term record.Term, id record.PartitionID, settings *Settings) *Partition {
	d := Definition{Topic: ID(id), Settings: settings, Partitions: []PartitionDefinition{{ID: id}}}
	s.defineTopic(now, -record.Epoch(term), &d, &Effects{})
	return s.partitions[id]
}

// DropHidden deletes a partition that CreateHidden created.
func (s *Partitions) DropHidden(id record.PartitionID, fx *Effects) {
	s.drop(&Definition{Partitions: []PartitionDefinition{{ID: id}}}, fx)
}
