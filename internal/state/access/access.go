// Package access implements authorization. Every operation of every protocol passes its action
// and resource to Authorize, and anything that no rule allows is denied.
//
// An authenticated client is checked against its user's permissions and rules (Snapshot).
// Permissions are RabbitMQ's: three regular expressions per tenant, for configure, write and
// read. Rules are Kafka's ACLs, and the same for exchanges, in the default tenant. Either can
// allow an action, and a deny rule overrides both.
//
// Permissions are also shown as rules (Snapshot.Rules), and deleting such a rule changes the
// permission.
//
// An anonymous client is checked against Policy: only loopback clients are trusted, unless the
// server was started with its insecure flag.
package access

import (
	"errors"
	"fmt"
)

// ErrDenied is wrapped by every refusal.
var ErrDenied = errors.New("access denied")

// Action is an operation that a client wants to perform on a resource.
type Action uint8

// The actions. Each protocol maps its own permissions onto them.
const (
	Produce  Action = iota + 1 // append records, publish
	Consume                    // read records, join groups, commit, settle
	Describe                   // see that it exists, and its state
	Create
	Delete
	Alter  // change settings, add partitions, bind
	Admin  // run the cluster
	Replay // read again what was consumed
	DescribeConfigs
	AlterConfigs
	ClusterAction // Kafka's inter-broker requests; only displayed
)

var actionNames = [...]string{
	"", "produce", "consume", "describe", "create", "delete", "alter", "admin",
	"replay", "describe configs of", "alter configs of", "act as a node of",
}

// String returns the action's name.
func (a Action) String() string {
	if int(a) < len(actionNames) && a > 0 {
		return actionNames[a]
	}
	return fmt.Sprintf("action(%d)", uint8(a))
}

// Type is a kind of resource.
type Type uint8

// The resources.
const (
	Cluster Type = iota + 1 // the whole cluster; its name is ""
	Topic                   // topics and queues share one namespace
	Group
	TransactionalID
	Exchange
	// Kafka has ACLs for these two types. They are stored, but no operation checks them.
	DelegationToken
	KafkaUser
)

var typeNames = [...]string{"", "cluster", "topic", "group", "transactional-id", "exchange", "delegation-token", "user"}

// String returns the type's name.
func (t Type) String() string {
	if int(t) < len(typeNames) && t > 0 {
		return typeNames[t]
	}
	return fmt.Sprintf("type(%d)", uint8(t))
}

// Resource is what an action is done to.
type Resource struct {
	Tenant string // "" is the default tenant
	Type   Type
	Name   string
	// Naming selects the protocol's rules for resolving Name if Type is Topic or Exchange.
	// Resources of other types have only one name.
	Naming Naming
}

// Naming is the way in which a protocol names topics, queues and streams.
type Naming uint8

// The namings. Each also accepts the name that the object was created with.
const (
	OwnName       Naming = iota // only the name it was created with
	KafkaName                   // also the alias of a stream whose name is not a valid Kafka topic name
	RedisKey                    // also topic:{n}, for one partition of a topic
	KinesisName                 // like OwnName, but error messages say "stream"
	SNSName                     // an exchange that is addressed as an SNS topic
	RoutingKey                  // a queue or topic that is written through the default exchange
	AnyRoutingKey               // the default exchange, for a route whose messages choose their own keys
)

// String returns tenant/type/name.
func (r Resource) String() string { return r.Tenant + "/" + r.Type.String() + "/" + r.Name }

// Principal is the identity of a client, as established by its connection.
type Principal struct {
	Tenant string
	// Name is the user name, or "" for an anonymous client.
	Name string
	// Loopback says that the connection comes from this machine.
	Loopback bool
	// NotLocal tells an HTTP client on this machine why Loopback is false, and what to do about it.
	NotLocal string
	// Host is the client's address, or "" if unknown.
	Host string
	// Stored says that Name was a stored user at login, and not only a name from a token or a
	// certificate. The principal loses every right when that user is deleted, also if
	// the name is created again. Snapshot.LoggedIn sets it.
	Stored      bool
	incarnation *incarnation // identifies the stored user as of the login
	// AccessKey is the id of the key that signed the request, "" for none. The principal loses
	// every right when that key is deleted.
	AccessKey string
	// Via is the entry point of the request, which decides what the user's tags grant.
	Via EntryPoint
	// ClientID is nil for protocols other than MQTT.
	ClientID *ClientID
}

// String returns the name, or "anonymous".
func (p Principal) String() string {
	if p.Name == "" {
		return "anonymous"
	}
	return p.Name
}

// Policy authorizes anonymous clients. The zero value trusts only loopback. It is immutable and
// safe for concurrent use.
type Policy struct {
	// Insecure trusts every anonymous client. It is set by the server's insecure flag.
	Insecure bool
}

// Trusts reports whether an anonymous client has full access.
func (p Policy) Trusts(who Principal) bool { return p.Insecure || who.Loopback }

// Authorize returns nil if the principal may perform action a on r, and otherwise an error that
// wraps ErrDenied. It allocates nothing when it allows the action.
func (p Policy) Authorize(who Principal, a Action, r Resource) error {
	if p.Trusts(who) {
		return nil
	}
	return fmt.Errorf("%w: %s may not %s %s", ErrDenied, who, a, r)
}
