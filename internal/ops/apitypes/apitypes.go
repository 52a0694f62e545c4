// Package apitypes defines the JSON requests and responses of the server's own
// HTTP API under /v1/. The server (internal/web/api) and the command line
// (internal/cli) share them and nothing else.
//
// Paths for objects in a tenant take the query parameter tenant, which defaults
// to "/":
//
//	GET             /v1/queues                 []Queue
//	GET PUT DELETE  /v1/queues/{name}          Queue; NewQueue; ?if-unused=true&if-empty=true
//	POST            /v1/queues/{name}/purge    Count
//	POST            /v1/queues/{name}/peek     ?max=10, []Message
//	POST            /v1/queues/{name}/redrive  Redrive, Count
//	POST            /v1/groups/{name}/redrive  Count, of a share group
//	GET             /v1/queues/{name}/schedule ?from=ms&max=100, []Scheduled
//	POST            /v1/queues/{name}/schedule/cancel, /now  Scheduled
//	GET             /v1/policies               ?operator=true, []Policy
//	PUT DELETE      /v1/policies/{name}        ?operator=true, Policy
//	GET             /v1/exchanges              []Exchange
//	GET PUT DELETE  /v1/exchanges/{name}       Exchange; NewExchange; ?if-unused=true
//	GET POST        /v1/bindings               []Binding; Binding
//	POST            /v1/bindings/remove        Binding
//	GET             /v1/tenants                []Tenant
//	PUT DELETE      /v1/tenants/{name}         Tenant
//	PUT DELETE      /v1/tenants/{name}/protection  whether it is protected from being deleted
//	GET             /v1/users                  []User
//	PUT DELETE      /v1/users/{name}           NewUser
//	PUT DELETE      /v1/users/{name}/permission  Permission
//	GET             /v1/cluster                Cluster
//	POST            /v1/cluster/invitations    Invite, Invitation
//	POST            /v1/cluster/nodes/{id}/drain
//	POST            /v1/cluster/nodes/{id}/retire  {id} may be a list, such as 4,5
//	GET             /v1/cluster/nodes/{id}/safe-to-stop  SafeToStop
//	GET             /v1/tier                   Tier
//	POST            /v1/tier/verify            VerifyTier, TierReport
//	POST            /v1/tier/take-over         TakeOver, TakenOver
//	GET             /v1/backup                 Backup
//	GET POST        /v1/backup/cuts            []Cut; NewCut, Cut
//	POST            /v1/backup/verify          VerifyBackup, BackupReport
//	POST            /v1/backup/resume
//	GET POST        /v1/access-keys            []AccessKey; NewAccessKey, NewAccessKey
//	DELETE          /v1/access-keys/{id}
//	GET POST        /v1/tokens                 []Token; NewToken, Token
//	DELETE          /v1/tokens/{id}
//	GET POST        /v1/rules                  ?all=true, []Rule; []Rule
//	POST            /v1/rules/remove           []Rule
//	POST            /v1/rules/warnings         []Rule, []string
//	GET             /v1/settings               []ChangedSetting
//	PUT             /v1/settings/{name}        Setting
//
// The response to a PUT has the header Existed if the object already existed. That to a DELETE has
// the headers of InTrash if a topic, queue or stream went to the trash.
//
// A name that a path cannot hold (with "//", "." or "..", which are cleaned away)
// is given as _ in the path and ?name= beside it.
//
// An error is a Failure with one of these statuses: 400 invalid request, 401 not
// authenticated, 403 forbidden, 404 not found, 409 the object differs or is in
// use, 503 temporarily unavailable.
package apitypes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"
)

// Existed is the response header that is set when a PUT declares an object that already
// existed, whether or not the PUT changed it.
const Existed = "Polylog-Existed"

// Failure is the body of every error.
type Failure struct {
	Error string `json:"error" yaml:"error"`
}

// Arguments are a declaration's arguments: strings, numbers, booleans, null, lists and objects.
// Whole numbers are int64, others float64.
type Arguments map[string]any

// UnmarshalJSON implements json.Unmarshaler.
func (a *Arguments) UnmarshalJSON(b []byte) error {
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber()
	var fields map[string]any
	if err := dec.Decode(&fields); err != nil {
		return fmt.Errorf("arguments: %w", err)
	}
	for name, v := range fields {
		var err error
		if fields[name], err = numbers(v); err != nil {
			return fmt.Errorf("argument %s: %w", name, err)
		}
	}
	*a = fields
	return nil
}

// numbers replaces the numbers in a value by int64 or float64.
func numbers(v any) (any, error) {
	var err error
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n, nil
		}
		return v.Float64()
	case []any:
		for i := range v {
			if v[i], err = numbers(v[i]); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name := range v {
			if v[name], err = numbers(v[name]); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

// Setting is the value of a server setting, written as on the command line.
type Setting struct {
	Value string `json:"value"`
}

// ChangedSetting is a setting that was changed while the server runs.
type ChangedSetting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Stored is set for one of Kafka's dynamic settings, which survive a restart: it is "broker
	// setting" or "cluster default". Doc describes such a setting.
	Stored string `json:"stored,omitempty"`
	Doc    string `json:"doc,omitempty"`
}

// Scheduled is a delayed message that is not due yet.
type Scheduled struct {
	At     int64 `json:"at" yaml:"at"` // ms since the Unix epoch
	Offset int64 `json:"offset" yaml:"offset"`
	Level  uint8 `json:"level" yaml:"level"`
}

// Policy supplies settings that the declarations of queues and exchanges leave out.
type Policy struct {
	Name    string `json:"name,omitempty" yaml:"name"`
	Pattern string `json:"pattern" yaml:"pattern"`
	// ApplyTo is queues, classic_queues, quorum_queues, streams, exchanges or all.
	ApplyTo    string    `json:"applyTo" yaml:"applyTo"`
	Priority   int32     `json:"priority" yaml:"priority"`
	Definition Arguments `json:"definition" yaml:"definition"`
	Warnings   []string  `json:"warnings,omitempty" yaml:"warnings,omitempty" doc:"Keys that have no effect. A request may have this field, which is ignored."`
	// Table replaces Definition for callers inside the server that have an AMQP field table.
	Table []byte `json:"-" yaml:"-"`
}

// Message is a message in a queue. Bytes that are not UTF-8 are in base64. Attempts is the number
// of failed deliveries, if the queue counts them, and Redelivered is set if there were any.
type Message struct {
	Offset      int64    `json:"offset" yaml:"offset"`
	Timestamp   int64    `json:"timestamp" yaml:"timestamp"` // ms since the Unix epoch
	Key         *Bytes   `json:"key" yaml:"key"`
	Value       *Bytes   `json:"value" yaml:"value"`
	Headers     []Header `json:"headers,omitempty" yaml:"headers,omitempty"`
	Level       uint8    `json:"level" yaml:"level"`
	Redelivered bool     `json:"redelivered" yaml:"redelivered"`
	Attempts    int32    `json:"attempts" yaml:"attempts"`
	// InFlight is set if a consumer holds the message.
	InFlight bool `json:"inFlight,omitempty" yaml:"inFlight,omitempty"`
}

// Header is a header of a message.
type Header struct {
	Key   string `json:"key" yaml:"key"`
	Value *Bytes `json:"value" yaml:"value"`
}

// Bytes is text, or bytes in base64.
type Bytes struct {
	Text   string `json:"text,omitempty" yaml:"text,omitempty"`
	Base64 []byte `json:"base64,omitempty" yaml:"base64,omitempty"`
}

// BytesOf copies b into its API form: text if b is valid UTF-8, and base64 otherwise. It returns
// nil for nil.
func BytesOf(b []byte) *Bytes {
	switch {
	case b == nil:
		return nil
	case utf8.Valid(b):
		return &Bytes{Text: string(b)}
	}
	return &Bytes{Base64: append([]byte(nil), b...)}
}

// Len returns the number of bytes, or 0 if b is nil.
func (b *Bytes) Len() int {
	if b == nil {
		return 0
	}
	return len(b.Text) + len(b.Base64)
}

// NewExchange describes an exchange to declare.
type NewExchange struct {
	Type       string    `json:"type"`
	Durable    bool      `json:"durable"`
	AutoDelete bool      `json:"autoDelete"`
	Internal   bool      `json:"internal"`
	Arguments  Arguments `json:"arguments,omitempty"`
	// Table replaces Arguments for callers inside the server that have an AMQP field table.
	Table []byte `json:"-" yaml:"-"`
}

// Exchange is an exchange.
type Exchange struct {
	Tenant     string      `json:"tenant" yaml:"tenant"`
	Name       string      `json:"name" yaml:"name"`
	Type       string      `json:"type" yaml:"type"`
	Durable    bool        `json:"durable" yaml:"durable"`
	AutoDelete bool        `json:"autoDelete" yaml:"autoDelete"`
	Internal   bool        `json:"internal" yaml:"internal"`
	Arguments  Arguments   `json:"arguments,omitempty" yaml:"arguments,omitempty"`
	Unroutable *Unroutable `json:"unroutable,omitempty" yaml:"unroutable,omitempty" doc:"The messages that no queue has received since it was created. Those published at other nodes are up to 10 s late."`
	Warnings   []string    `json:"warnings,omitempty" yaml:"warnings,omitempty" doc:"Arguments of the exchange and its bindings that have no effect. A list omits those of bindings."`
}

// Binding routes messages from an exchange to a queue or to another exchange.
type Binding struct {
	Source          string    `json:"source" yaml:"source"`
	Destination     string    `json:"destination" yaml:"destination"`
	DestinationType string    `json:"destinationType" yaml:"destinationType"` // queue or exchange
	Key             string    `json:"key" yaml:"key"`
	Arguments       Arguments `json:"arguments,omitempty" yaml:"arguments,omitempty"`
	// Table replaces Arguments for callers inside the server that have an AMQP field table.
	Table []byte `json:"-" yaml:"-"`
}

// Tenant is a tenant (AMQP: a vhost).
type Tenant struct {
	Name        string `json:"name" yaml:"name"`
	Description string `json:"description,omitempty" yaml:"description,omitempty"`
	Tags        string `json:"tags,omitempty" yaml:"tags,omitempty"` // separated by commas
	QueueType   string `json:"queueType,omitempty" yaml:"queueType,omitempty"`
	// Protected is set while the tenant cannot be deleted. It is ignored in requests.
	Protected bool `json:"protected,omitempty" yaml:"protected,omitempty"`
}

// NewUser describes a user to create or change.
type NewUser struct {
	// Password is the new password; nil keeps the current one.
	Password *string `json:"password,omitempty"`
	// Tags replace the user's tags; nil leaves them as they are, and an empty list removes them.
	Tags []string `json:"tags"`
}

// User is a user.
type User struct {
	Name        string       `json:"name" yaml:"name"`
	Tags        []string     `json:"tags" yaml:"tags"`
	Permissions []Permission `json:"permissions" yaml:"permissions"`
	// Login says which mechanisms can check the user's password: LoginAny, LoginNoScram or
	// LoginNone.
	Login string `json:"login" yaml:"login"`
	// Rules is the number of access rules that the user has besides the permissions.
	Rules int `json:"rules,omitempty" yaml:"rules,omitempty"`
}

// The values of User.Login.
const (
	LoginAny     = "any"      // every mechanism can check the password
	LoginNoScram = "no-scram" // the password came as a hash, which SCRAM cannot check
	LoginNone    = "none"
)

// AccessKey is a key by which Amazon's clients sign their requests.
type AccessKey struct {
	ID      string    `json:"id" yaml:"id"`
	User    string    `json:"user" yaml:"user"`
	Tenant  string    `json:"tenant" yaml:"tenant"`
	Created time.Time `json:"created" yaml:"created"`
}

// NewAccessKey describes an access key to create in a tenant. An empty ID or Secret is
// generated. It is also the response, the only place where the secret is ever shown.
type NewAccessKey struct {
	ID     string `json:"id" yaml:"id"`
	Secret string `json:"secret" yaml:"secret"`
	User   string `json:"user" yaml:"user"`
}

// NewToken describes a token to create. Without Expires it is valid until it is deleted.
type NewToken struct {
	User    string    `json:"user" yaml:"user"`
	Note    string    `json:"note,omitempty" yaml:"note,omitempty"`
	Expires time.Time `json:"expires,omitzero" yaml:"expires,omitempty"`
}

// Token lets a script act as a user over HTTP.
type Token struct {
	ID      string    `json:"id" yaml:"id"`
	User    string    `json:"user" yaml:"user"`
	Note    string    `json:"note,omitempty" yaml:"note,omitempty"`
	Created time.Time `json:"created" yaml:"created"`
	Expires time.Time `json:"expires,omitzero" yaml:"expires,omitempty"`
	// Secret is the text that clients present. It is set only in the response that creates the
	// token.
	Secret string `json:"secret,omitempty" yaml:"secret,omitempty"`
}

// Rule allows or denies a principal an operation on a resource in the default tenant, like a
// Kafka ACL.
type Rule struct {
	// Principal is the name of a user, or *.
	Principal string `json:"principal" yaml:"principal"`
	// PrincipalType is "" for a user. Kafka's admin API can store rules for other types, such
	// as Group; they apply to no client.
	PrincipalType string `json:"principal_type,omitempty" yaml:"principal_type,omitempty"`
	// Permission is allow or deny; "" is allow.
	Permission string `json:"permission" yaml:"permission"`
	// Operation is all, read, write, create, delete, alter, describe, cluster-action,
	// describe-configs, alter-configs or idempotent-write.
	Operation string `json:"operation" yaml:"operation"`
	// Resource is topic, exchange, group, transactional-id or cluster. A topic is also a queue or
	// stream, and an exchange is also an SNS topic. The default exchange is called amq.default.
	Resource string `json:"resource" yaml:"resource"`
	// Pattern is literal, prefixed or regex: how Name is compared; "" is literal.
	Pattern string `json:"pattern" yaml:"pattern"`
	Name    string `json:"name" yaml:"name"`
	// Host is the IP address that the principal must come from; "" and * are any.
	Host string `json:"host" yaml:"host"`
}

// Permission holds the name patterns of the objects that a user may configure, write and read
// in a tenant.
type Permission struct {
	Tenant    string `json:"tenant" yaml:"tenant"`
	Configure string `json:"configure" yaml:"configure"`
	Write     string `json:"write" yaml:"write"`
	Read      string `json:"read" yaml:"read"`
}

// Trusted is the response header that /v1/management/ sets when it admits a client without a login.
const Trusted = "Polylog-Trusted"
