package topic

import (
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
)

// The topic settings of tiered storage.
const (
	tieredSetting      = "remote.storage.enable"
	copyDisableSetting = "remote.log.copy.disable"
	localMsSetting     = "local.retention.ms"
	localBytesSetting  = "local.retention.bytes"
)

// Tiering says how a topic uses the cluster's object storage, if there is one. It is not part of
// Settings, because applying a shard's entries never depends on it.
type Tiering struct {
	// Upload is set if new records are copied to the bucket, and Evict if a node may remove its copy
	// of tiered records.
	Upload, Evict bool
	// LocalMs and LocalBytes limit the age and the size of a partition's records on local disks. A
	// negative value sets no limit.
	LocalMs, LocalBytes int64
}

// TieringOf returns the tiering of a topic with the given config and inherited defaults, both
// canonical.
func TieringOf(config, defaults []Config) Tiering {
	get := func(name string) string {
		if v, ok := kafkaconfig.Get(config, name); ok {
			return v
		}
		v, _ := kafkaconfig.Get(defaults, name)
		return v
	}
	limit := func(name string) int64 {
		v := get(name)
		if v == "" {
			return -1
		}
		n, _ := strconv.ParseInt(v, 10, 64) // canonical, so it parses
		return n
	}
	on := get(tieredSetting) != "false"
	return Tiering{Upload: on && get(copyDisableSetting) != "true", Evict: on, LocalMs: limit(localMsSetting), LocalBytes: limit(localBytesSetting)}
}

// EffectiveConfigDefs is ConfigDefs with the defaults to show to clients: in a cluster that has
// object storage, remote.storage.enable defaults to true.
func EffectiveConfigDefs(hasObjectStorage bool) iter.Seq[*kafkaconfig.Def] {
	return func(yield func(*kafkaconfig.Def) bool) {
		for d := range ConfigDefs() {
			if hasObjectStorage && d.Name == tieredSetting {
				enabled := *d
				enabled.Default = "true"
				d = &enabled
			}
			if !yield(d) {
				return
			}
		}
	}
}

// KeepsSettled reports whether the partition is a queue that retains its settled records.
func (p *Partition) KeepsSettled() bool { return p.keepFor > 0 }

// AllowTiered says whether the cluster has object storage. The value is not checkpointed: the
// caller sets it again after a restore.
func (c *Catalog) AllowTiered(allow bool) { c.tiered = allow }

// checkTiered refuses remote.storage.enable=true in a cluster without object storage. Older
// versions logged such a command and refused it when they applied it, so a replay must refuse it
// too: accepting a creation would shift the ids of all later topics.
func (c *Catalog) checkTiered(name, value string) error {
	if c.tiered || name != tieredSetting || !strings.EqualFold(strings.TrimSpace(value), "true") {
		return nil
	}
	return fmt.Errorf("%w: invalid value %q for %s: the cluster has no object storage; set tier.url", ErrInvalidConfig, value, name)
}
