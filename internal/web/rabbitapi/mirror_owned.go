package rabbitapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// componentOwned is the component of the parameters that list the definitions copied from a cluster. Each holds
// sorted sharedKeys as one JSON string in base64, and is named after the cluster and its position.
const componentOwned = "mirrored-definitions"

// sharedKey identifies a definition by a hash of its kind and name.
type sharedKey [16]byte

func sharedKeyOf(part, identity string) sharedKey {
	sum := sha256.Sum256([]byte(part + " " + identity))
	return sharedKey(sum[:len(sharedKey{})])
}

func ownedKey(cluster string, n int) metadata.ParameterKey {
	return metadata.ParameterKey{Component: componentOwned, Name: fmt.Sprintf("%s-%d", cluster, n)}
}

// loadOwned returns the definitions that were copied from a cluster.
func loadOwned(b *broker.Broker, cluster string) map[sharedKey]bool {
	owned := map[sharedKey]bool{}
	for n := range ownedParts {
		for key := range slices.Chunk(ownedPart(b, ownedKey(cluster, n)), len(sharedKey{})) {
			if len(key) == len(sharedKey{}) {
				owned[sharedKey(key)] = true
			}
		}
	}
	return owned
}

// IsCopied reports whether an exchange was copied from a cluster. It does not block.
func IsCopied(b *broker.Broker, cluster string, x *metadata.Exchange) bool {
	key := sharedKeyOf("exchanges", text([]string{tenantName(x.Tenant), x.Name}))
	return bytes.Contains(ownedPart(b, ownedKey(cluster, int(key[0]%ownedParts))), key[:])
}

// ownedPart returns the keys in one parameter.
func ownedPart(b *broker.Broker, k metadata.ParameterKey) (keys []byte) {
	_ = json.Unmarshal(b.Metadata.Parameter(k), &keys) // a missing parameter has none
	return keys
}

// ownedParts is the number of parameters for one cluster. A key's first byte chooses its parameter, so an
// interrupted save loses no key that both the old and the new list have.
const ownedParts = 64

// saveOwned stores the list for loadOwned. It proposes only the parameters that change.
func saveOwned(b *broker.Broker, cluster string, owned map[sharedKey]bool) error {
	var values [ownedParts][]byte
	for _, key := range slices.SortedFunc(maps.Keys(owned), func(x, y sharedKey) int { return bytes.Compare(x[:], y[:]) }) {
		values[key[0]%ownedParts] = append(values[key[0]%ownedParts], key[:]...)
	}
	return broker.Await(func(done func(error)) {
		saved := shard.Gather(ownedParts, done)
		for n, keys := range values {
			switch k, value := ownedKey(cluster, n), []byte(text(keys)); {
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
	})
}

// passwordKey is listed beside a copied user. Hashes are salted, so it tells the copy from a user of the same name
// that was created here later.
func passwordKey(u *userInfo) sharedKey {
	return sharedKeyOf("passwords", text([]string{u.Name, u.Hash}))
}

// disownReplacedUsers removes from owned the local users whose password has not come from the source.
func disownReplacedUsers(local []sharedDefinition, owned map[sharedKey]bool) {
	for _, x := range local {
		if u, ok := x.value.(*userInfo); ok && !owned[passwordKey(u)] {
			delete(owned, x.key)
		}
	}
}

// keepPasswords adds the passwords of the kept users to kept. The caller passes both the source's and the local
// ones, since the import of a new password may fail.
func keepPasswords(all []sharedDefinition, kept map[sharedKey]bool) {
	for _, x := range all {
		if u, ok := x.value.(*userInfo); ok && kept[x.key] {
			kept[passwordKey(u)] = true
		}
	}
}
