package definitions

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
)

// saveOwned stores the list of the definitions that were copied from a cluster. It blocks.
func saveOwned(b *broker.Broker, cluster string, owned map[mirror.Key]bool) error {
	return broker.Await(func(done func(error)) { mirror.SaveOwned(b, cluster, owned, done) })
}

// loginKeys returns the keys that are listed beside a copied user, to tell the copy from a user of the same name
// that was created here later. Password hashes and SCRAM credentials are salted, so they do that. A user without
// either is a copy only for the given mirrors, since no client can replace it while they follow their source.
func loginKeys(u *User, jobs []uint64) (keys []mirror.Key) {
	if u.Hash != "" || len(u.Scram) > 0 {
		return []mirror.Key{mirror.KeyOf("passwords", text([]any{u.Name, u.Hash, u.Scram}))}
	}
	for _, id := range jobs {
		keys = append(keys, mirror.KeyOf("passwords", text([]any{u.Name, id})))
	}
	return keys
}

// disownReplacedUsers removes from owned the local users that have not come from the source.
func disownReplacedUsers(local []sharedDefinition, jobs []uint64, owned map[mirror.Key]bool) {
	for _, x := range local {
		if u, ok := x.value.(*User); ok && !slices.ContainsFunc(loginKeys(u, jobs), func(k mirror.Key) bool { return owned[k] }) {
			delete(owned, x.key)
		}
	}
}

// keepLogins adds the loginKeys of the kept users to kept. The caller passes both the source's and the local
// ones, since the import of a new password may fail.
func keepLogins(all []sharedDefinition, jobs []uint64, kept map[mirror.Key]bool) {
	for _, x := range all {
		if u, ok := x.value.(*User); ok && kept[x.key] {
			for _, key := range loginKeys(u, jobs) {
				kept[key] = true
			}
		}
	}
}
