package mirror

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// The definitions that mirrors have copied are listed in parameters, so that every node can refuse to change them.
// The list of a Polylog's definitions is named after its cluster, and those of ACLs and consumer groups after the job.

// OwnedComponent is the component of those parameters. Each holds sorted Keys as one JSON string in base64, and is
// named after the list and its position.
const OwnedComponent = "mirrored-definitions"

// ownedParts is the number of parameters for one list. A key's first byte chooses its parameter, so an
// interrupted save loses no key that both the old and the new list have.
const ownedParts = 64

// Key identifies a definition by a hash of its kind and name.
type Key [16]byte

// KeyOf returns the key of a definition.
func KeyOf(kind, identity string) Key {
	sum := sha256.Sum256([]byte(kind + " " + identity))
	return Key(sum[:len(Key{})])
}

func ownedParameter(list string, n int) metadata.ParameterKey {
	return metadata.ParameterKey{Component: OwnedComponent, Name: fmt.Sprintf("%s-%d", list, n)}
}

// ownedPart returns the keys in one parameter.
func ownedPart(b *broker.Broker, k metadata.ParameterKey) (keys []byte) {
	_ = json.Unmarshal(b.Metadata.Parameter(k), &keys) // a missing parameter has none
	return keys
}

// LoadOwned returns the keys in a list. It does not block.
func LoadOwned(b *broker.Broker, list string) map[Key]bool {
	owned := map[Key]bool{}
	for n := range ownedParts {
		for key := range slices.Chunk(ownedPart(b, ownedParameter(list, n)), len(Key{})) {
			if len(key) == len(Key{}) {
				owned[Key(key)] = true
			}
		}
	}
	return owned
}

// SaveOwned replaces a list. It proposes only the parameters that change.
func SaveOwned(b *broker.Broker, list string, owned map[Key]bool, done func(error)) {
	var values [ownedParts][]byte
	for _, key := range slices.SortedFunc(maps.Keys(owned), func(x, y Key) int { return bytes.Compare(x[:], y[:]) }) {
		values[key[0]%ownedParts] = append(values[key[0]%ownedParts], key[:]...)
	}
	saved := shard.Gather(ownedParts, done)
	for n, keys := range values {
		value, _ := json.Marshal(keys) // bytes cannot fail
		switch k := ownedParameter(list, n); {
		case bytes.Equal(keys, ownedPart(b, k)):
			saved(nil)
		case len(keys) == 0:
			b.Metadata.DeleteParameter(shard.NoClient, k, saved)
		case len(value) > parameter.MaxValueLen:
			saved(fmt.Errorf("the source has %d definitions, which is more than a mirror copies", len(owned)))
		default:
			b.Metadata.PutParameter(shard.NoClient, &metadata.Parameter{Key: k, Value: value}, func(_ bool, err error) { saved(err) })
		}
	}
}

// ForgetLists deletes the lists of a deleted mirror's ACLs and consumer groups. The ACLs and groups stay.
func ForgetLists(b *broker.Broker, id job.ID, done func(error)) {
	saved := shard.Gather(2, done)
	SaveOwned(b, rulesList(id), nil, saved)
	SaveOwned(b, groupsList(id), nil, saved)
}

// Owners finds the mirrors that copy definitions, as of one moment. It belongs to one goroutine.
type Owners struct {
	broker *broker.Broker
	lists  []ownedList
}

// ownedList is a list of the named mirror, with the parts that have been read.
type ownedList struct {
	mirror, name string
	parts        map[int][]byte
}

// Owners returns the mirrors that have not been switched as a whole, or nil if there are none. It does not block.
func (k *Kind) Owners() *Owners {
	var lists []ownedList
	for _, j := range k.Broker.Metadata.Jobs().Jobs.All() {
		if spec := following(k.Broker, j); spec != nil {
			lists = append(lists, ownedList{j.Name, spec.Source.Cluster, map[int][]byte{}}, ownedList{j.Name, groupsList(j.ID), map[int][]byte{}})
			if spec.ACLs {
				lists = append(lists, ownedList{j.Name, rulesList(j.ID), map[int][]byte{}})
			}
		}
	}
	if lists == nil {
		return nil
	}
	return &Owners{k.Broker, lists}
}

// Of returns the name of the mirror that copies a definition, or "".
func (o *Owners) Of(key Key) string {
	n := int(key[0] % ownedParts)
	for _, l := range o.lists {
		if _, read := l.parts[n]; !read {
			l.parts[n] = ownedPart(o.broker, ownedParameter(l.name, n))
		}
		if bytes.Contains(l.parts[n], key[:]) {
			return l.mirror
		}
	}
	return ""
}
