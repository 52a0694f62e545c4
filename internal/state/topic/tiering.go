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

// localDefault is the default of local.retention.*, which Kafka reads as the value of retention.*.
const localDefault = -2

// noBucket says why a cluster has no object storage. It names both causes, because the catalog and
// Kafka's clients do not learn of a tier.url before it takes effect.
const noBucket = "tier.url is not set, or not in effect yet ('polylog tier status' says which)"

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
			return localDefault
		}
		n, _ := strconv.ParseInt(v, 10, 64) // canonical, so it parses
		return n
	}
	on := get(tieredSetting) != "false"
	return Tiering{
		Upload:     on && get(copyDisableSetting) != "true",
		Evict:      on,
		LocalMs:    limit(localMsSetting),
		LocalBytes: limit(localBytesSetting),
	}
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
	return fmt.Errorf("%w: invalid value %q for %s: it needs object storage, and %s", ErrInvalidConfig, value, name, noBucket)
}

// localLimit is one of the settings local.retention.*, with the topic's corresponding retention.
type localLimit struct {
	name             string
	value, retention int64
}

func (t Tiering) localLimits(s *Settings) [2]localLimit {
	return [...]localLimit{{localMsSetting, t.LocalMs, s.RetentionMs}, {localBytesSetting, t.LocalBytes, s.RetentionBytes}}
}

func (l localLimit) retentionName() string { return strings.TrimPrefix(l.name, "local.") }

func (l localLimit) exceedsRetention() bool {
	return l.retention >= 0 && (l.value == -1 || l.value > l.retention)
}

// checkTiering refuses the combinations of settings that Kafka refuses. As in Kafka, the rules apply
// only to a topic that sets remote.storage.enable=true. Releases without tiers refused that value, so no
// command of an old log fails here. Queues and streams are exempt, because their policies must
// always be able to change their retention.
func (t *Topic) checkTiering(config, defaults []Config, s *Settings) error {
	if v, _ := kafkaconfig.Get(config, tieredSetting); v != "true" || t.Lease != nil || t.Attributes != nil {
		return nil
	}
	if s.Compact {
		return fmt.Errorf("%w: cleanup.policy cannot include compact while %s is true, because compacted records stay on local disks; change one of them",
			ErrInvalidConfig, tieredSetting)
	}
	how := TieringOf(config, defaults)
	for _, l := range how.localLimits(s) {
		switch {
		case l.exceedsRetention():
			return fmt.Errorf("%w: invalid value %d for %s: it must not be -1 or more than %s, which is %d",
				ErrInvalidConfig, l.value, l.name, l.retentionName(), l.retention)
		case !how.Upload && l.value != localDefault && l.value != l.retention:
			return fmt.Errorf("%w: invalid value %d for %s: it must be %d or equal to %s while %s is true, because no more records are uploaded",
				ErrInvalidConfig, l.value, l.name, localDefault, l.retentionName(), copyDisableSetting)
		}
	}
	return nil
}

// TieringWarnings explains each local.retention.* in a topic's config that is accepted but has no
// effect. The config and the inherited defaults are canonical.
func TieringWarnings(config, defaults []Config, hasObjectStorage bool) (warnings []string) {
	s, err := typed(kafkaconfig.Overlay(config, defaults))
	if err != nil {
		return nil // no topic has such settings
	}
	how := TieringOf(config, nil)
	for _, l := range how.localLimits(s) {
		var why string
		switch {
		case l.value < 0:
			continue
		case !how.Evict:
			why = tieredSetting + " is false"
		case !hasObjectStorage:
			warnings = append(warnings, l.name+" applies once there is object storage: "+noBucket)
			continue
		case s.Compact:
			why = "compacted records stay on local disks"
		case s.Delete && l.exceedsRetention():
			why = fmt.Sprintf("%s (%d) deletes the records first", l.retentionName(), l.retention)
		case !how.Upload:
			why = copyDisableSetting + " is true, so new records stay on local disks"
		default:
			continue
		}
		warnings = append(warnings, l.name+" has no effect, because "+why)
	}
	return warnings
}
