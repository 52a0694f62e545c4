package topic

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// A topic in the trash is a tombstone whose shards keep their data (ADR 77):
//
//	      TrashTopic              EraseTopic
//	live ────────────► in trash ─────────────► tombstone
//	     ◄────────────
//	      RestoreTopic
//
// It keeps its id, its UUID and its partitions, and gives up its name.

// TrashCount counts a topic's moves into and out of the trash. It only grows, so of two reports about a
// topic the one with the higher count is the newer.
type TrashCount uint32

// Trashed reports whether the last move was into the trash.
func (n TrashCount) Trashed() bool { return n&1 == 1 }

// Trash describes a topic's stay in the trash. It is immutable.
type Trash struct {
	// At is the log time of the deletion, and Until is when the topic expires.
	At, Until record.LogTime
	// Bindings are those that the topic had, as the function given to SaveBindingsWith encodes them.
	Bindings []byte
}

// withTrashCount returns s, or a copy of it, with the given count.
func (s *Settings) withTrashCount(n TrashCount) *Settings {
	if s.TrashCount == n {
		return s
	}
	changed := *s
	changed.TrashCount = n
	return &changed
}

// Trashed reports whether the partition's topic is in the trash. The partition then takes no records and loses
// none. It still takes transaction markers, or its readers would be blocked after a restore.
func (p *Partition) Trashed() bool { return p.topic.settings.TrashCount.Trashed() }

// Deleted reports whether clients must take the partition for deleted: it is dropped, sealed or in the trash.
func (p *Partition) Deleted() bool { return p.dropped || p.Sealed() || p.Trashed() }

// SaveBindingsWith sets the function that supplies Trash.Bindings. It must give the same result on all replicas.
func (c *Catalog) SaveBindingsWith(save func(ID) []byte) { c.saveBindings = save }

// TrashByDefault reports whether the cluster has had a trash since before its first topic. The users of any other
// cluster may rely on immediate deletion.
func (c *Catalog) TrashByDefault() bool { return c.trashByDefault }

// TrashBecameAvailable is called when the cluster gets a trash.
func (c *Catalog) TrashBecameAvailable() {
	if c.lastTopic == 0 {
		page.Touch(c.pages, trashDefaultPage)
		c.trashByDefault = true
	}
}

// InTrash returns the topic in the trash that has this UUID, or nil.
func (c *Catalog) InTrash(u UUID) *Topic { return c.trash[u] }

// TrashLen returns the number of topics in the trash.
func (c *Catalog) TrashLen() int { return len(c.trash) }

// Trashed returns the topics in the trash, in the order of their deletion.
func (c *Catalog) Trashed() []*Topic {
	return slices.SortedFunc(maps.Values(c.trash), func(a, b *Topic) int { return cmp.Compare(a.Revision, b.Revision) })
}

// TrashSurplus returns a topic that must be erased because the trash or the catalog is close to its limit, or nil.
// It chooses the one that existed for the shortest time, which is the least likely to be missed.
func (c *Catalog) TrashSurplus() *Topic {
	if len(c.trash) == 0 || len(c.trash) <= MaxTrashed && !c.nearLimits() {
		return nil
	}
	return slices.MinFunc(slices.Collect(maps.Values(c.trash)), func(a, b *Topic) int {
		return cmp.Or(cmp.Compare(a.Trash.At-a.Created, b.Trash.At-b.Created), cmp.Compare(a.ID, b.ID))
	})
}

// nearLimits reports whether the catalog will be short of room even after its tombstones have gone.
func (c *Catalog) nearLimits() bool {
	topics, partitions := len(c.topics), c.partitions
	near := func() bool { return topics > MaxTopics/10*9 || partitions > MaxPartitions-MaxPartitionsPerTopic }
	if !near() {
		return false
	}
	for id := range c.waiting {
		if t := c.topics[id]; t.erased() {
			topics, partitions = topics-1, partitions-len(t.Partitions)
		}
	}
	return near()
}

// RewindTrash follows log time back to now, and returns the topics that were dated later. Their time in the
// trash begins again, or they would be kept until the wrong date.
func (c *Catalog) RewindTrash(now record.LogTime) (changed []*Topic) {
	for _, old := range c.Trashed() {
		if was := old.Trash; was.At > now {
			t := *old
			t.Trash = &Trash{At: now, Until: now + was.Until - was.At, Bindings: was.Bindings}
			c.touchTrash(&t)
			c.put(&t)
			changed = append(changed, &t)
		}
	}
	return changed
}

// erased reports whether t is a tombstone whose data is gone, or about to go.
func (t *Topic) erased() bool { return t.Deleted && t.Trash == nil }

// touchTrash marks the page of a topic's stay in the trash, if it has ever been there.
func (c *Catalog) touchTrash(t *Topic) {
	if t.TrashCount > 0 {
		page.Touch(c.pages, catalogPage{kind: pageTrash, topic: t.ID})
	}
}

// putMoved stores a topic that has entered or left the trash, as a new revision.
func (c *Catalog) putMoved(t *Topic) *Topic {
	t.Settings, t.Revision = t.Settings.withTrashCount(t.TrashCount), c.change()
	c.touchTopic(t.ID, 0, 0)
	c.touchTrash(t)
	c.put(t)
	c.announce(t)
	return t
}

func (c *Catalog) checkTrash(cmd *TrashTopic) error {
	t, err := c.existing(cmd.UUID)
	if err == nil && t.Mirror.Phase.Closed() {
		return fmt.Errorf("%q cannot go to the trash: %w", t.Name, ErrMirrored)
	}
	return err
}

func (c *Catalog) moveToTrash(now record.LogTime, cmd *TrashTopic) *Topic {
	t := *c.byUUID[cmd.UUID]
	t.Deleted, t.TrashCount, t.Trash = true, t.TrashCount+1, &Trash{At: now, Until: now + record.LogTime(cmd.KeepMs)}
	if c.saveBindings != nil {
		t.Trash.Bindings = c.saveBindings(t.ID)
	}
	return c.putMoved(&t)
}

// trashed returns the topic that a command names, if that stay in the trash is not over.
func (c *Catalog) trashed(e TrashEntry) (*Topic, error) {
	if t := c.trash[e.UUID]; t != nil && t.TrashCount == e.Count {
		return t, nil
	}
	return nil, fmt.Errorf("%w: it has been restored or erased", ErrUnknownTopic)
}

// restored returns the topic as a command would restore it, without its alias.
func (c *Catalog) restored(cmd *RestoreTopic) (*Topic, error) {
	old, err := c.trashed(cmd.TrashEntry)
	if err != nil {
		return nil, err
	}
	t := *old
	t.Name, t.Deleted, t.TrashCount, t.Trash = cmp.Or(cmd.Name, old.Name), false, old.TrashCount+1, nil
	if err := t.asCreation().checkName(); err != nil {
		return nil, err
	}
	if other := c.Lookup(t.Tenant, t.Name); other != nil && other.UUID != cmd.Replace.UUID {
		return nil, fmt.Errorf("%w: %q", ErrTopicExists, t.Name)
	} else if other != nil {
		if err := c.checkTrash(&cmd.Replace); err != nil {
			return nil, err
		}
	}
	if t.Settings, err = c.checkedSettings(&t, t.Config, c.defaults); err != nil {
		return nil, fmt.Errorf("the defaults of topics have changed since %q was deleted: %w", old.Name, err)
	}
	return &t, nil
}

// asCreation returns the fields of a creation that decide which names the topic may have.
func (t *Topic) asCreation() *CreateTopic {
	return &CreateTopic{Tenant: t.Tenant, Name: t.Name, Partitions: 1, Lease: t.Lease, Attributes: t.Attributes, Distinct: true}
}

func (c *Catalog) restore(now record.LogTime, cmd *RestoreTopic) (res Result) {
	t, _ := c.restored(cmd) // validated by Check
	res.LeftTrash = c.trash[cmd.UUID]
	if c.Lookup(t.Tenant, t.Name) != nil {
		res.Replaced = c.moveToTrash(now, &cmd.Replace)
	}
	if name := t.KafkaName(); t.Name != res.LeftTrash.Name || name != "" && c.KafkaNameTaken(name) {
		c.touchAlias(t)
		t.Alias = c.aliasFor(t.asCreation())
		c.touchAlias(t)
	}
	res.Topic = c.putMoved(t)
	return res
}

// erasable returns the topic that a command erases.
func (c *Catalog) erasable(cmd *EraseTopic) (*Topic, error) {
	if t := c.byUUID[cmd.UUID]; t != nil && fault.On(fault.EraseAfterRestore) {
		return t, nil
	}
	return c.trashed(cmd.TrashEntry)
}

func (c *Catalog) erase(cmd *EraseTopic) (res Result) {
	old, _ := c.erasable(cmd) // validated by Check
	t := *old
	t.Deleted, t.Trash = true, nil
	c.unmark(t.ID)
	res.LeftTrash = c.trash[cmd.UUID]
	res.Topic = c.putMoved(&t)
	return res
}
