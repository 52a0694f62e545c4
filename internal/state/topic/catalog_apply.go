package topic

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Check returns the error that Apply would return, and changes nothing.
func (c *Catalog) Check(cmd CatalogCommand) error {
	if err := c.checkSpread(cmd); err != nil {
		return err
	}
	switch cmd := cmd.(type) {
	case *Bootstrap:
		return c.checkBootstrap(cmd)
	case *CreateTopic:
		return c.checkCreate(cmd)
	case *DeleteTopic:
		_, err := c.existing(cmd.UUID)
		return err
	case *TrashTopic:
		return c.checkTrash(cmd)
	case *DeleteSealed:
		return c.checkDeleteSealed(cmd)
	case *DeleteUnchanged:
		return c.checkDeleteUnchanged(cmd)
	case *RestoreTopic:
		_, err := c.restored(cmd)
		return err
	case *EraseTopic:
		_, err := c.erasable(cmd)
		return err
	case *AlterConfigs:
		_, _, err := c.altered(cmd)
		return err
	case *AlterQueue:
		return c.checkAlterQueue(cmd)
	case *Annotate:
		return c.checkAnnotate(cmd)
	case *ChangeMirror:
		return c.checkChangeMirror(cmd)
	case *CopyDeclaration:
		return c.checkCopyDeclaration(cmd)
	case *MarkTiered:
		return c.checkMark(cmd)
	case *UnmarkTiered:
		return c.checkUnmark(cmd)
	case *Reshard:
		_, err := c.resharded(0, cmd)
		return err
	case *CreatePartitions:
		return c.checkCreatePartitions(cmd)
	case *AllocateProducerIDs:
		if cmd.Count < 1 || cmd.Count > MaxProducerIDBlock {
			return fmt.Errorf("%w: a block has 1 to %d producer ids", ErrTooMany, MaxProducerIDBlock)
		}
	case *Confirm:
		if c.shard(cmd.Shard) == nil || cmd.Revision > c.revision {
			return fmt.Errorf("%w: shard %d at revision %d of %d", ErrStale, cmd.Shard, cmd.Revision, c.revision)
		}
	}
	return nil
}

// Apply carries out a command, or changes nothing and returns one of the
// errors of this package.
func (c *Catalog) Apply(now record.LogTime, cmd CatalogCommand) (Result, error) {
	if err := c.Check(cmd); err != nil {
		return Result{}, err
	}
	var res Result
	switch cmd := cmd.(type) {
	case *Bootstrap:
		c.bootstrap(cmd)
	case *CreateTopic:
		res.Topic = c.create(now, cmd)
	case *DeleteTopic:
		res.Topic = c.delete(cmd)
	case *TrashTopic:
		res.Topic = c.moveToTrash(now, cmd)
	case *DeleteSealed:
		res.Topic = c.deleteSealed(now, cmd)
	case *DeleteUnchanged:
		return c.Apply(now, cmd.unconditional())
	case *RestoreTopic:
		res = c.restore(now, cmd)
	case *EraseTopic:
		res = c.erase(cmd)
	case *AlterConfigs:
		res.Topic = c.alter(cmd)
	case *AlterQueue:
		res.Topic = c.alterQueue(cmd)
	case *Annotate:
		res.Topic = c.annotate(cmd)
	case *ChangeMirror:
		res.Topic = c.changeMirror(now, cmd)
	case *CopyDeclaration:
		res.Topic = c.copyDeclaration(cmd)
	case *MarkTiered:
		c.mark(c.byUUID[cmd.UUID].ID, cmd.Upload)
	case *UnmarkTiered:
		c.unmark(c.byUUID[cmd.UUID].ID)
	case *Reshard:
		res.Topic = c.reshard(now, cmd)
	case *CreatePartitions:
		res.Topic = c.createPartitions(cmd)
	case *AllocateProducerIDs:
		page.Touch(c.pages, rootPage)
		res.FirstProducerID = c.nextProducer
		c.nextProducer += cmd.Count
	case *Confirm:
		res.Heard = c.Heard(cmd.Shard, cmd.Revision)
		res.Settled = c.confirm(cmd)
	}
	res.Revision = c.revision
	return res, nil
}

func (c *Catalog) checkBootstrap(cmd *Bootstrap) error {
	if len(c.shards) > 0 {
		return fmt.Errorf("%w: the cluster has its shards", ErrStale)
	}
	return checkShards(record.MetadataShard, 0, cmd.Shards)
}

func (c *Catalog) bootstrap(cmd *Bootstrap) {
	c.AddShards(cmd.Shards)
	page.Touch(c.pages, slotsPage)
	for s := range c.slots {
		c.slots[s] = cmd.Shards[s%len(cmd.Shards)]
	}
}

// change begins a change of the catalog and returns its revision.
func (c *Catalog) change() Revision {
	page.Touch(c.pages, rootPage)
	c.revision++
	return c.revision
}

func (c *Catalog) existing(u UUID) (*Topic, error) {
	t := c.byUUID[u]
	if t == nil {
		return nil, fmt.Errorf("%w: uuid %x", ErrUnknownTopic, u)
	}
	return t, nil
}

func (c *Catalog) checkCreate(cmd *CreateTopic) error {
	if len(cmd.Tenant) > MaxTenantLen {
		return fmt.Errorf("%w: the tenant's name is longer than %d bytes", ErrInvalidName, MaxTenantLen)
	}
	if err := cmd.checkName(); err != nil {
		return err
	}
	if c.Lookup(cmd.Tenant, cmd.Name) != nil {
		return fmt.Errorf("%w: %q", ErrTopicExists, cmd.Name)
	}
	if c.uuidTaken(cmd.UUID) {
		return fmt.Errorf("%w: under uuid %x", ErrTopicExists, cmd.UUID)
	}
	if cmd.Partitions < 1 || cmd.Partitions > MaxPartitionsPerTopic {
		return fmt.Errorf("%w: %d, must be 1 to %d", ErrInvalidPartitions, cmd.Partitions, MaxPartitionsPerTopic)
	}
	if _, _, err := c.configured(cmd); err != nil {
		return err
	}
	if err := cmp.Or(checkProtocolAttributes(cmd.ProtocolAttributes), cmd.checkMirror()); err != nil {
		return err
	}
	for _, id := range cmd.Shards {
		if c.shard(id) == nil {
			return fmt.Errorf("%w: shard %d does not exist", ErrInvalidPartitions, id)
		}
	}
	if len(c.topics) >= MaxTopics {
		return fmt.Errorf("%w: a cluster has at most %d topics", ErrTooMany, MaxTopics)
	}
	return c.room(int(cmd.Partitions))
}

// checkName validates the name, and the additional rules for queues and streams.
func (c *CreateTopic) checkName() error {
	switch {
	case c.Lease == nil && c.Attributes == nil:
		return ValidateName(c.Name)
	case c.Partitions != 1:
		return fmt.Errorf("%w: a queue has exactly one partition", ErrInvalidPartitions)
	case c.Lease == nil && len(c.Attributes) == 0:
		return fmt.Errorf("%w: the attributes of the stream are empty", ErrInvalidConfig)
	case c.Lease != nil && len(c.Lease) == 0 || len(c.Lease) > MaxLeaseLen || len(c.Attributes) > MaxAttributesLen:
		return fmt.Errorf("%w: the settings of the queue are empty or too large", ErrInvalidConfig)
	}
	return ValidateQueueName(c.Name)
}

// uuidTaken reports whether a topic has this UUID. The zero UUID counts as taken, because
// protocols use it to mean "none".
func (c *Catalog) uuidTaken(u UUID) bool {
	return u == UUID{} || c.byUUID[u] != nil || c.trash[u] != nil
}

// configured returns the settings that a new topic gets.
func (c *Catalog) configured(cmd *CreateTopic) ([]Config, *Settings, error) {
	config, err := configDefs.Canonical(cmd.Config)
	if err != nil {
		return nil, nil, err
	}
	for _, pair := range cmd.Config {
		if err := c.checkTiered(pair.Name, pair.Value); err != nil {
			return nil, nil, err
		}
	}
	t := Topic{Lease: cmd.Lease, Attributes: cmd.Attributes, Mirror: cmd.Mirror}
	settings, err := c.checkedSettings(&t, config, c.defaults)
	return config, settings, err
}

func (c *Catalog) create(now record.LogTime, cmd *CreateTopic) *Topic {
	config, settings, _ := c.configured(cmd) // validated by Check
	revision := c.change()
	c.lastTopic++
	t := &Topic{
		ID: c.lastTopic, UUID: cmd.UUID, Tenant: cmd.Tenant, Name: cmd.Name, Alias: c.aliasFor(cmd), Created: now,
		Revision: revision, Config: config, Settings: settings,
		Lease: cmd.Lease, Attributes: cmd.Attributes, ProtocolAttributes: cmd.ProtocolAttributes, Mirror: cmd.Mirror,
	}
	if t.Mirror.Phase != NotMirrored {
		t.Mirror.Since = now
	}
	c.touchMirror(t)
	c.touchTopic(t.ID, 0, int(cmd.Partitions))
	c.touchProtocolAttributes(t)
	c.touchAlias(t)
	switch {
	case len(cmd.Shards) > 0:
		t.Partitions = c.placeIn(cmd.Shards, int(cmd.Partitions))
	case cmd.Affinity != "":
		t.Partitions = c.placeBy(cmd.Affinity, int(cmd.Partitions))
	default:
		t.Partitions = c.grown(nil, int(cmd.Partitions), cmd.Spread)
	}
	c.put(t)
	c.announce(t)
	return t
}

func (c *Catalog) checkAlterQueue(cmd *AlterQueue) error {
	t, err := c.existing(cmd.UUID)
	switch {
	case err != nil:
		return err
	case t.Lease == nil:
		return fmt.Errorf("%w: %q is not a queue", ErrInvalidConfig, t.Name)
	case len(cmd.Lease) == 0 || len(cmd.Lease) > MaxLeaseLen:
		return fmt.Errorf("%w: the settings of the queue are empty or too large", ErrInvalidConfig)
	}
	return nil
}

func (c *Catalog) alterQueue(cmd *AlterQueue) *Topic {
	old := c.byUUID[cmd.UUID]
	if bytes.Equal(old.Lease, cmd.Lease) {
		return old
	}
	t := *old
	t.Lease, t.Settings, t.Revision = cmd.Lease, old.Settings.withLease(cmd.Lease), c.change()
	c.touchTopic(t.ID, 0, 0)
	c.put(&t)
	c.announce(&t)
	return &t
}

func checkProtocolAttributes(protocolAttributes []byte) error {
	if len(protocolAttributes) > MaxProtocolAttributesLen {
		return fmt.Errorf("%w: the protocol attributes of a topic may have at most %d bytes", ErrInvalidConfig, MaxProtocolAttributesLen)
	}
	return nil
}

func (c *Catalog) checkAnnotate(cmd *Annotate) error {
	t, err := c.unchanged(cmd.UUID, cmd.After)
	switch {
	case err != nil:
		return err
	case t.Lease == nil && cmd.Lease != nil || t.Attributes == nil && cmd.Attributes != nil:
		return fmt.Errorf("%w: %q is not a queue", ErrInvalidConfig, t.Name)
	case len(cmd.Lease) > MaxLeaseLen || len(cmd.Attributes) > MaxAttributesLen:
		return fmt.Errorf("%w: the settings of the queue are too large", ErrInvalidConfig)
	}
	return checkProtocolAttributes(cmd.ProtocolAttributes)
}

func (c *Catalog) annotate(cmd *Annotate) *Topic {
	old := c.byUUID[cmd.UUID]
	t := *old
	t.ProtocolAttributes, t.Revision = cmd.ProtocolAttributes, c.change()
	if cmd.Lease != nil {
		t.Lease, t.Settings = cmd.Lease, old.Settings.withLease(cmd.Lease)
	}
	if cmd.Attributes != nil {
		t.Attributes = cmd.Attributes
	}
	c.touchTopic(t.ID, 0, 0)
	c.touchProtocolAttributes(old)
	c.touchProtocolAttributes(&t)
	c.put(&t)
	c.announce(&t)
	return &t
}

// touchProtocolAttributes marks the page of a topic's protocol attributes dirty, if it has any.
func (c *Catalog) touchProtocolAttributes(t *Topic) {
	if len(t.ProtocolAttributes) > 0 {
		page.Touch(c.pages, catalogPage{kind: pageProtocolAttributes, topic: t.ID})
	}
}

func (c *Catalog) delete(cmd *DeleteTopic) *Topic {
	old := c.byUUID[cmd.UUID]
	t := *old
	t.Deleted, t.Revision = true, c.change()
	c.unmark(t.ID)
	c.touchTopic(t.ID, 0, 0)
	c.put(&t)
	c.announce(&t)
	return &t
}

// altered returns a topic's settings with an AlterConfigs applied.
func (c *Catalog) altered(cmd *AlterConfigs) ([]Config, *Settings, error) {
	t, err := c.existing(cmd.UUID)
	if err != nil {
		return nil, nil, err
	}
	config, err := configDefs.Alter(t.Config, t.inherited(c.defaults), cmd.Replace, cmd.Changes)
	if err != nil {
		return nil, nil, err
	}
	for _, ch := range cmd.Changes {
		if err := c.checkTiered(ch.Name, ch.Value); err != nil && ch.Op == ConfigSet {
			return nil, nil, err
		}
	}
	settings, err := c.checkedSettings(t, config, c.defaults)
	return config, settings, err
}

func (c *Catalog) alter(cmd *AlterConfigs) *Topic {
	old := c.byUUID[cmd.UUID]
	config, settings, _ := c.altered(cmd) // validated by Check
	if slices.Equal(config, old.Config) {
		return old
	}
	t := *old
	t.Config, t.Settings, t.Revision = config, settings, c.change()
	c.touchTopic(t.ID, 0, 0)
	c.put(&t)
	c.announce(&t)
	return &t
}

func (c *Catalog) checkCreatePartitions(cmd *CreatePartitions) error {
	t, err := c.existing(cmd.UUID)
	if err != nil {
		return err
	}
	return cmp.Or(t.checkUnmirrored(), c.checkGrowth(t, cmd.Count))
}

// checkGrowth returns why a topic cannot get this many partitions, or nil.
func (c *Catalog) checkGrowth(t *Topic, count int32) error {
	have := len(t.Partitions)
	switch {
	case t.Lease != nil || t.Attributes != nil:
		return fmt.Errorf("%w: %q is a queue or a stream, which always has one; create a topic for more", ErrInvalidPartitions, t.Name)
	case t.Lineage != nil && !t.Mirror.Phase.Copies():
		return fmt.Errorf("%w: %q was resharded through Kinesis: split a shard instead", ErrInvalidPartitions, t.Name)
	case int(count) <= have:
		return fmt.Errorf("%w: %q has %d, and %d is not more", ErrInvalidPartitions, t.Name, have, count)
	case count > MaxPartitionsPerTopic:
		return fmt.Errorf("%w: %d, must be 1 to %d", ErrInvalidPartitions, count, MaxPartitionsPerTopic)
	}
	return c.room(int(count) - have)
}

func (c *Catalog) createPartitions(cmd *CreatePartitions) *Topic {
	old := c.byUUID[cmd.UUID]
	t := *old
	t.Revision = c.change()
	c.touchTopic(t.ID, len(old.Partitions), int(cmd.Count))
	t.Partitions = c.grown(old.Partitions, int(cmd.Count), cmd.Spread)
	c.put(&t)
	c.announce(&t)
	return &t
}

// touchTopic marks a topic's page and those of its partitions [from, to).
func (c *Catalog) touchTopic(id ID, from, to int) {
	page.Touch(c.pages, catalogPage{kind: pageTopic, topic: id})
	for chunk := from / partitionsPerPage; chunk*partitionsPerPage < to; chunk++ {
		page.Touch(c.pages, catalogPage{pagePlacements, id, uint32(chunk)})
	}
}
