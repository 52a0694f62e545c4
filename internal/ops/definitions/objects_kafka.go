package definitions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file exports and imports the Kafka-specific properties of other protocols' objects:
// their Kafka names and topic settings.
//
// If two objects map to the same usual Kafka name, the object that is created first gets that
// name, and the other is "displaced". An export therefore lists the displaced objects, and an
// import creates them last.

const partKafkaNames = "kafka_names"

// kafkaNameInfo is an object of the default vhost whose usual Kafka name was taken.
type kafkaNameInfo struct {
	Name string `json:"name"`
	// KafkaName is "" if Kafka clients do not see the object.
	KafkaName string `json:"kafka_name"`
}

// topicConfigInfo has the topic settings that a Kafka client has changed on a queue or stream.
type topicConfigInfo struct {
	Name   string `json:"name"`
	Vhost  string `json:"vhost,omitempty"`
	Config texts  `json:"config"`
}

// kafkaNameOf returns an object's Kafka name, or "" if it has none. The result displaced is
// true if the object did not get its usual Kafka name because another object had taken that
// name.
func kafkaNameOf(b *broker.Broker, t *shard.Topic) (name string, displaced bool) {
	if t.Hidden && t.Spelled == nil {
		return "", false
	}
	if seen := b.Metadata.TopicByID(t.UUID); seen != nil {
		name = seen.Name
	}
	return name, name != topic.Spelling(t.Name)
}

// addKafka exports an object's Kafka name and topic settings, if they differ from those that
// the object would get when it is created.
func (o *objects) addKafka(b *broker.Broker, t *shard.Topic, vhost string) {
	if name, displaced := kafkaNameOf(b, t); displaced {
		o.kafkaNames = append(o.kafkaNames, kafkaNameInfo{t.Name, name})
	}
	if altered := b.Metadata.AlteredConfig(t); len(altered) > 0 {
		o.topicConfigs = append(o.topicConfigs, topicConfigInfo{t.Name, vhost, textsOf(altered)})
	}
}

// displacedObject is an entry of kafka_names, with the object's definitions, which are
// postponed until importDisplaced.
type displacedObject struct {
	kafkaNameInfo
	definitions []definition
}

// readKafkaNames fills im.displaced with the objects that must be created last. It ignores a
// malformed list, which is reported later, when kafka_names itself is imported.
func (im *importing) readKafkaNames(text json.RawMessage) {
	var list []kafkaNameInfo
	if textfile.UnmarshalJSON(text, &list) != nil {
		return
	}
	im.displaced = map[objectID]*displacedObject{}
	for _, x := range list {
		im.displaced[objectID{metadata.DefaultTenant, x.Name}] = &displacedObject{kafkaNameInfo: x}
	}
}

// postpone reports whether d, which was parsed from text, defines an object listed in
// kafka_names. If so, it saves d for importDisplaced.
func (im *importing) postpone(k *traits, text json.RawMessage, d definition) bool {
	var id struct{ Name, Vhost string }
	if len(im.displaced) == 0 || !k.creates || json.Unmarshal(text, &id) != nil {
		return false
	}
	x := im.displaced[objectID{im.vhostOf(id.Vhost), id.Name}]
	if x == nil {
		return false
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	x.definitions = append(x.definitions, d)
	return true
}

// importDisplaced creates the objects listed in kafka_names one by one, shortest Kafka name
// first. A substitute Kafka name is longer than the taken name that it replaces, and the taken
// name may itself be a substitute, so this order reproduces the exported names.
func (im *importing) importDisplaced(ctx context.Context) {
	for _, x := range slices.SortedFunc(maps.Values(im.displaced), func(a, b *displacedObject) int {
		return cmp.Or(cmp.Compare(len(a.KafkaName), len(b.KafkaName)), cmp.Compare(a.KafkaName, b.KafkaName), cmp.Compare(a.Name, b.Name))
	}) {
		for _, d := range x.definitions {
			if !im.over() {
				im.importCounted(ctx, d)
			}
		}
	}
}

// reportDisplaced reports the newly created objects that did not get their usual Kafka names
// and are not listed in kafka_names.
func (im *importing) reportDisplaced() {
	for t := range im.broker.Metadata.TopicsOf(metadata.DefaultTenant) {
		id := objectID{metadata.DefaultTenant, t.Name}
		name, displaced := kafkaNameOf(im.broker, t)
		if !displaced || !im.hasCreated(id) || im.displaced[id] != nil {
			continue
		}
		why := fmt.Errorf("it is '%s', because another object has '%s'", name, topic.Spelling(t.Name))
		im.note(called("Kafka name of", t.Name, id.vhost), importWarning{why})
	}
}

func (x *kafkaNameInfo) definition(im *importing) definition {
	vhost := im.vhostOf("")
	return definition{called("Kafka name of", x.Name, vhost), func(context.Context) error {
		t := im.to.TopicOf(vhost, x.Name)
		switch {
		case t == nil:
			return errNoSuchObject
		case vhost != metadata.DefaultTenant: // only objects in the default vhost have Kafka names
			return nil
		case im.plan != nil && im.hasCreated(objectID{vhost, x.Name}): // its name is chosen when it is created
			return errNotCompared
		}
		if name, _ := kafkaNameOf(im.broker, t); name != x.KafkaName {
			return importWarning{fmt.Errorf("it is '%s' here, not '%s'; update the Kafka clients and access rules that use either name", name, x.KafkaName)}
		}
		return nil
	}}
}

var errNoSuchObject = errors.New("there is no such topic, queue or stream")

func (x *topicConfigInfo) definition(im *importing) definition {
	x.Vhost = im.vhostOf(x.Vhost)
	return definition{called("topic settings of", x.Name, x.Vhost), func(ctx context.Context) error {
		t := im.to.TopicOf(x.Vhost, x.Name)
		switch {
		case t == nil:
			return errNoSuchObject
		case !im.hasCreated(objectID{x.Vhost, x.Name}):
			return kept(compareConfig(slices.Concat(t.Config, im.broker.Metadata.AlteredConfig(t)), x.Config.config()))
		}
		return im.to.ConfigureTopic(ctx, t, x.Config.config())
	}}
}

func textsOf(config []metadata.Config) texts {
	t := texts{}
	for _, c := range config {
		t[c.Name] = c.Value
	}
	return t
}

// config returns the texts as topic settings, sorted by name.
func (t texts) config() (config []metadata.Config) {
	for _, name := range slices.Sorted(maps.Keys(t)) {
		config = append(config, metadata.Config{Name: name, Value: t[name]})
	}
	return config
}

// compareConfig returns an error that wraps broker.ErrNotEquivalent if a wanted setting is missing.
func compareConfig(has, wanted []metadata.Config) error {
	for _, c := range wanted {
		if !slices.Contains(has, c) {
			return fmt.Errorf("%w: its %s is not set to %s", broker.ErrNotEquivalent, c.Name, c.Value)
		}
	}
	return nil
}
