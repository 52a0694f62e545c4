package topic

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// ID is a topic's number.
type ID = record.TopicID

// UUID is a topic's public id. The node that proposes the topic's creation generates it.
type UUID [16]byte

// Revision counts the changes of a catalog: every change takes the next one.
// The first is 1.
type Revision uint64

// Slot is one of 1,024 hash buckets that map group ids and transactional ids to shards.
type Slot uint16

// Topic is one topic, as of Revision. It never changes: a change makes a new
// one.
type Topic struct {
	ID     ID
	UUID   UUID
	Tenant string // "" is the default tenant
	Name   string
	// Alias is the topic's Kafka name if the usual one was taken when it was created, else "".
	Alias string
	// Created is the log time of the creation.
	Created record.LogTime
	// Revision is the catalog revision of the topic's last change.
	Revision Revision
	// Config holds the settings that differ from the defaults, sorted by name.
	Config []Config
	// Settings is the parsed form of Config merged over the defaults.
	Settings *Settings
	// Partitions is indexed by partition number.
	Partitions []Placement
	// Lease holds the settings of the topic's lease set, in the encoding of package lease, or
	// nil if the topic is not a queue. The shard receives them as part of Topic.Settings.
	Lease []byte
	// Attributes are opaque data that a protocol stores with a queue or stream. They are nil
	// for other topics.
	Attributes []byte
	// ProtocolAttributes are opaque data that only one protocol needs about the topic, or nil.
	// Annotate changes them.
	ProtocolAttributes []byte
	// Lineage is nil until the first Reshard; see EvenLineage.
	Lineage *Lineage
	// Mirror is zero unless the topic is or was a mirror.
	Mirror Mirror
	// Deleted marks a tombstone: the topic is gone, but shards may hold data
	// of it yet.
	Deleted bool
	// Trash is set for a tombstone that can be restored.
	Trash      *Trash
	TrashCount TrashCount
}

// Placement says where a partition lives.
type Placement struct {
	ID    record.PartitionID
	Shard record.ShardID
	// FirstEpoch is the partition's first leader epoch in its shard: 0, or one above all
	// earlier epochs after a move to another shard.
	FirstEpoch record.Epoch
}

func (t *Topic) key() name { return name{t.Tenant, t.Name} }

// Result is the result of a catalog command.
type Result struct {
	// Topic is the topic after the change (a tombstone after DeleteTopic), nil
	// for commands that concern none.
	Topic *Topic
	// LeftTrash is, for RestoreTopic and EraseTopic, the topic as it was in the trash. Replaced is the topic
	// that a RestoreTopic has moved there, or nil.
	LeftTrash, Replaced *Topic
	// Revision is the catalog's revision after the command.
	Revision Revision
	// FirstProducerID is the first id of the block that AllocateProducerIDs reserved.
	FirstProducerID int64
	// Settled lists, for Confirm, the topics whose last change the log now confirms for all their
	// shards, so that waiting requests can be answered.
	Settled []*Topic
	// Heard lists, for Confirm, the topics for which Catalog.Settled has become true. It differs
	// between replicas: a present or former leader also counts reports that are not logged yet.
	Heard []*Topic
}

// Catalog is the state of the metadata group.
type Catalog struct {
	revision      Revision
	lastTopic     ID
	lastPartition record.PartitionID
	nextProducer  int64
	shards        []shard // ascending by id
	slots         [Slots]record.ShardID
	defaults      []Config // topic defaults that differ from configDefs
	tiered        bool     // see AllowTiered

	trashByDefault bool
	saveBindings   func(ID) []byte

	topics    map[ID]*Topic // tombstones included
	tierMarks map[ID]uint64 // the Upload of each marked topic's latest MarkTiered
	pages     *page.Set[catalogPage]

	// The following fields are derived from those above.
	byName     map[name]*Topic // has no tombstones; nor do c.byUUID and c.folded
	byUUID     map[UUID]*Topic
	trash      map[UUID]*Topic
	folded     map[name][]*Topic // names with '.' or '_', by folded name; each list is in the order of ids
	derived    map[string]int    // topic count per Kafka name, for topics whose Kafka name differs from Name
	waiting    map[ID]int        // how many shards have not confirmed the last change
	partitions int               // partition count of all topics, tombstones included
	ids        []ID              // ascending; some may have been deleted, see sweepIDs

	restoring restoring // between RestorePage and Restored
}

// shard is the catalog's view of a data shard.
type shard struct {
	id         record.ShardID
	confirmed  Revision // the shard has applied all revisions up to this one
	heard      Revision // like s.confirmed, but set by Heard; not replicated
	partitions int      // derived
	queue      changes  // derived
}

// NewCatalog returns an empty catalog, to be given either Bootstrap or the
// pages of a checkpoint.
func NewCatalog() *Catalog {
	c := &Catalog{
		topics:    map[ID]*Topic{},
		tierMarks: map[ID]uint64{},
		byName:    map[name]*Topic{},
		byUUID:    map[UUID]*Topic{},
		trash:     map[UUID]*Topic{},
		folded:    map[name][]*Topic{},
		derived:   map[string]int{},
		waiting:   map[ID]int{},
		restoring: newRestoring(),
	}
	c.pages = page.New(c.encodePage)
	return c
}

// Revision returns the number of the last change, 0 for an empty catalog.
func (c *Catalog) Revision() Revision { return c.revision }

// Shards returns the data shards, ascending.
func (c *Catalog) Shards() []record.ShardID {
	ids := make([]record.ShardID, len(c.shards))
	for i := range c.shards {
		ids[i] = c.shards[i].id
	}
	return ids
}

// EmptiestShards returns the data shards, those with the fewest partitions first.
func (c *Catalog) EmptiestShards() []record.ShardID {
	ids := c.Shards()
	slices.SortStableFunc(ids, func(a, b record.ShardID) int { return c.shard(a).partitions - c.shard(b).partitions })
	return ids
}

// SlotShard returns the shard that owns a slot; the metadata shard if
// Bootstrap has not been applied.
func (c *Catalog) SlotShard(s Slot) record.ShardID { return c.slots[s%Slots] }

var slotTable = crc32.MakeTable(crc32.Castagnoli)

// SlotOf hashes a group id or transactional id to its slot. The hash determines where data is
// stored, so it must never change.
func SlotOf(tenant, key string) Slot {
	h := crc32.Update(0, slotTable, []byte(tenant))
	h = crc32.Update(h, slotTable, []byte{0})
	return Slot(crc32.Update(h, slotTable, []byte(key)) % Slots)
}

// Lookup returns the topic of this name, nil if there is none.
func (c *Catalog) Lookup(tenant, topic string) *Topic { return c.byName[name{tenant, topic}] }

// ByUUID returns the topic with this uuid, nil if there is none.
func (c *Catalog) ByUUID(u UUID) *Topic { return c.byUUID[u] }

// ByID returns the topic with this number, nil if there is none. For a deleted topic it returns
// the tombstone until the topic's shards have confirmed the deletion.
func (c *Catalog) ByID(id ID) *Topic { return c.topics[id] }

// Next returns the topic with the lowest number above id, nil if there is none, so
// that a long pass over all topics can be made in parts. Tombstones are left out.
func (c *Catalog) Next(id ID) *Topic {
	i, _ := slices.BinarySearch(c.ids, id+1)
	for _, id := range c.ids[i:] {
		if t := c.topics[id]; t != nil && !t.Deleted {
			return t
		}
	}
	return nil
}

// Gone reports whether a topic had this id and was deleted permanently.
func (c *Catalog) Gone(id record.TopicID) bool {
	t := c.topics[id]
	return id <= c.lastTopic && (t == nil || t.erased())
}

// Topics returns all topics, without tombstones, sorted by tenant and name.
func (c *Catalog) Topics() []*Topic {
	return slices.SortedFunc(maps.Values(c.byName), func(a, b *Topic) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
	})
}

// CheckDistinct returns an error that wraps ErrInvalidName if a new topic's name differs from
// another topic's only in '.' and '_'. Kafka rejects such names because they collide in
// metrics. Queues are exempt, since AMQP has no such rule. The proposer calls it; Apply does
// not, because existing logs contain topics that were never checked.
func (c *Catalog) CheckDistinct(cmd *CreateTopic) error {
	folded, ok := name{cmd.Tenant, cmd.Name}.fold()
	if !ok || cmd.Lease != nil || cmd.Attributes != nil || c.Lookup(cmd.Tenant, cmd.Name) != nil {
		return nil
	}
	for _, t := range c.folded[folded] {
		if t.Lease == nil && t.Attributes == nil {
			return fmt.Errorf("%w: %q collides with the existing topic %s", ErrInvalidName, cmd.Name, t.Name)
		}
	}
	return nil
}

// put stores t as the current version of its topic and updates the indexes.
func (c *Catalog) put(t *Topic) {
	old := c.topics[t.ID]
	c.topics[t.ID] = t
	delete(c.trash, t.UUID)
	if t.Trash != nil {
		c.trash[t.UUID] = t
	}
	if t.Deleted {
		c.unindex(old)
		c.sweepIDs()
		return
	}
	if i, listed := slices.BinarySearch(c.ids, t.ID); !listed {
		c.ids = slices.Insert(c.ids, i, t.ID)
	}
	if c.byName[t.key()] == nil {
		c.countDerived(t, 1)
	}
	c.byName[t.key()] = t
	c.byUUID[t.UUID] = t
	if folded, ok := t.key().fold(); ok {
		same := c.folded[folded]
		if i := slices.Index(same, old); old != nil && i >= 0 {
			same[i] = t
			return
		}
		c.folded[folded] = slices.SortedFunc(slices.Values(append(same, t)), func(a, b *Topic) int { return cmp.Compare(a.ID, b.ID) })
	}
}

// sweepIDs drops the ids of deleted topics once they outnumber the live ones.
func (c *Catalog) sweepIDs() {
	if len(c.ids) > 2*len(c.byName)+64 {
		c.ids = slices.DeleteFunc(c.ids, func(id ID) bool { t := c.topics[id]; return t == nil || t.Deleted })
	}
}

// unindex makes a topic invisible: it has become a tombstone.
func (c *Catalog) unindex(t *Topic) {
	if t == nil || t.Deleted {
		return
	}
	c.countDerived(t, -1)
	delete(c.byName, t.key())
	delete(c.byUUID, t.UUID)
	folded, ok := t.key().fold()
	if !ok {
		return
	}
	same := slices.DeleteFunc(c.folded[folded], func(o *Topic) bool { return o.ID == t.ID })
	if len(same) == 0 {
		delete(c.folded, folded)
		return
	}
	c.folded[folded] = same
}

// shard returns the data shard of this id, nil if there is none.
func (c *Catalog) shard(id record.ShardID) *shard {
	i, ok := slices.BinarySearchFunc(c.shards, id, func(s shard, id record.ShardID) int {
		return cmp.Compare(s.id, id)
	})
	if !ok {
		return nil
	}
	return &c.shards[i]
}

// place chooses shards for n new partitions. Each goes to the shard with the fewest partitions,
// and to the lowest shard id in a tie, so an empty cluster is filled round-robin.
func (c *Catalog) place(n int) []Placement { return c.placeBy("", n) }

// placeBy is like place, but a non-empty affinity selects the shard by its slot, which never moves.
func (c *Catalog) placeBy(affinity string, n int) []Placement {
	shards := c.shards
	if affinity != "" {
		home := c.SlotShard(SlotOf("", affinity))
		shards = shards[slices.IndexFunc(shards, func(s shard) bool { return s.id == home }):][:1]
	}
	out := make([]Placement, n)
	for i := range out {
		least := &shards[0]
		for j := range shards {
			if shards[j].partitions < least.partitions {
				least = &shards[j]
			}
		}
		least.partitions++
		c.lastPartition++
		out[i] = Placement{ID: c.lastPartition, Shard: least.id}
	}
	c.partitions += n
	return out
}

// placeIn places n new partitions in the given shards, in turn.
func (c *Catalog) placeIn(shards []record.ShardID, n int) []Placement {
	out := make([]Placement, n)
	for i := range out {
		s := c.shard(shards[i%len(shards)])
		s.partitions++
		c.lastPartition++
		out[i] = Placement{ID: c.lastPartition, Shard: s.id}
	}
	c.partitions += n
	return out
}

// room returns an error if n more partitions cannot be placed.
func (c *Catalog) room(n int) error {
	if len(c.shards) == 0 {
		return ErrNotReady
	}
	if c.partitions+n > MaxPartitions {
		return fmt.Errorf("%w: a cluster has at most %d partitions", ErrTooMany, MaxPartitions)
	}
	return nil
}
