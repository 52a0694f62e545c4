package rabbitapi

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// userInfo is a user, in answers and in definitions.
type userInfo struct {
	Name     string    `json:"name"`
	Hash     string    `json:"password_hash"`
	Hashing  string    `json:"hashing_algorithm"`
	Tags     any       `json:"tags"`
	Limits   rawObject `json:"limits"`
	Password *string   `json:"password,omitempty"` // only in requests
	// Scram holds the password's SCRAM credentials. It is a Polylog extension, and appears only
	// in definitions.
	Scram []scramInfo `json:"polylog_scram,omitempty"`
}

// scramInfo is the stored credential for one SCRAM mechanism.
type scramInfo struct {
	Mechanism  string `json:"mechanism"`
	Iterations int    `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
}

func describeUser(b *broker.Broker, u *access.User) userInfo {
	list := u.Tags
	if list == nil {
		list = []string{}
	}
	return userInfo{
		Name: u.Name, Hash: base64.StdEncoding.EncodeToString(u.Hash), Hashing: u.Hashing.String(), Tags: list,
		Limits: limitsOf(b, parameter.UserLimits, u.Name),
	}
}

// spec converts a user from a request or a definitions file to a UserSpec.
func (u *userInfo) spec(name string) (*metadata.UserSpec, error) {
	s := &metadata.UserSpec{Name: name, Tags: tagList(u.Tags)}
	for _, v := range u.Scram {
		for _, m := range []access.Mechanism{access.ScramSHA256, access.ScramSHA512} {
			if m.String() == v.Mechanism {
				s.Verifiers = append(s.Verifiers, access.Verifier{Mechanism: m, Iterations: v.Iterations, Salt: v.Salt, StoredKey: v.StoredKey, ServerKey: v.ServerKey})
			}
		}
	}
	if u.Password != nil && *u.Password != "" {
		s.Password = *u.Password
		return s, nil
	}
	var err error
	if s.Hash, err = base64.StdEncoding.DecodeString(u.Hash); err != nil {
		return nil, fmt.Errorf("%w: password_hash of user %s: %w", broker.ErrInvalidUser, name, err)
	}
	if u.Hashing == "" {
		s.Hashing = access.HashingOf(s.Hash)
		return s, nil
	}
	s.Hashing, err = access.ParseHashing(u.Hashing)
	return s, err
}

// load creates or updates the user, and replaces the user's limits.
func (u *userInfo) load(client shard.Client, b *broker.Broker) error {
	spec, err := u.spec(u.Name)
	if err != nil {
		return err
	}
	if _, err := putUser(client, b, spec); err != nil {
		return err
	}
	return setLimits(client, b, parameter.UserLimits, u.Name, u.Limits)
}

func putUser(client shard.Client, b *broker.Broker, s *metadata.UserSpec) (created bool, err error) {
	err = broker.Await(func(done func(error)) {
		b.Metadata.PutUser(client, s, func(is bool, err error) {
			created = is
			done(err)
		})
	})
	return created, err
}

func (a *api) users(q *request) {
	list := []userInfo{}
	for _, u := range q.broker.Metadata.Users() {
		list = append(list, describeUser(q.broker, u))
	}
	rows(q, list)
}

func (a *api) usersWithoutPermissions(q *request) {
	list := []userInfo{}
	for _, u := range q.broker.Metadata.Users() {
		if len(u.Permissions) == 0 {
			list = append(list, describeUser(q.broker, u))
		}
	}
	rows(q, list)
}

// deleteUsers deletes several users, and stops at the first unknown one, as RabbitMQ does.
func (a *api) deleteUsers(q *request) {
	var body struct{ Users []string }
	if !q.read(&body) || q.lacks(map[string]bool{"users": body.Users != nil}) {
		return
	}
	for _, name := range body.Users {
		if q.broker.Metadata.User(name) == nil {
			fail(q.w, http.StatusBadRequest, "bad_request", "no_such_user: "+name)
			return
		}
		if err := q.ops.DeleteUser(q.r.Context(), name); err != nil {
			q.refused(err)
			return
		}
	}
	q.done(false)
}

// theUser returns the user that the path names, or writes an error response and returns nil.
func (q *request) theUser() *access.User {
	u := q.broker.Metadata.User(q.r.PathValue("user"))
	if u == nil {
		q.notFound()
	}
	return u
}

func (a *api) user(q *request) {
	if u := q.theUser(); u != nil {
		q.answer(describeUser(q.broker, u))
	}
}

func (a *api) putUser(q *request) {
	var body userInfo
	if !q.read(&body) {
		return
	}
	if body.Tags == nil {
		fail(q.w, http.StatusBadRequest, "bad_request", "tags_not_present")
		return
	}
	spec, err := body.spec(q.r.PathValue("user"))
	if err == nil && body.Password == nil && body.Hash == "" {
		spec.KeepPassword = q.broker.Metadata.User(spec.Name) != nil
	}
	if err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	created, err := putUser(q.client(), q.broker, spec)
	if err != nil {
		q.refused(err)
		return
	}
	q.done(created)
}

func (a *api) deleteUser(q *request) {
	if q.theUser() == nil {
		return
	}
	if err := q.ops.DeleteUser(q.r.Context(), q.r.PathValue("user")); err != nil {
		q.refused(err)
		return
	}
	q.done(false)
}

// permissionInfo is a user's permission in one vhost.
type permissionInfo struct {
	User      string `json:"user"`
	Vhost     string `json:"vhost"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
	// Rules lists the user's additional Kafka ACLs. RabbitMQ has no such field.
	Rules []string `json:"polylog_rules,omitempty"`
}

// tenantName returns the vhost name for a stored tenant, where "" is the default vhost.
func tenantName(tenant string) string {
	if tenant == "" {
		return metadata.DefaultTenant
	}
	return tenant
}

func allPermissions(b *broker.Broker) []permissionInfo {
	list := []permissionInfo{}
	for _, u := range b.Metadata.Users() {
		for _, p := range u.Permissions {
			list = append(list, permissionInfo{u.Name, tenantName(p.Tenant), p.Configure.String(), p.Write.String(), p.Read.String(), nil})
		}
	}
	slices.SortStableFunc(list, func(x, y permissionInfo) int { return strings.Compare(x.Vhost, y.Vhost) })
	return list
}

// permissionsAndRules returns the permissions, each with the user's additional rules. A user
// who has only rules gets an empty permission.
func permissionsAndRules(b *broker.Broker) []permissionInfo {
	list := allPermissions(b)
	for _, u := range b.Metadata.Users() {
		rules := b.Metadata.RulesOf(u.Name)
		if len(rules) == 0 {
			continue
		}
		i := slices.IndexFunc(list, func(p permissionInfo) bool { return p.User == u.Name && p.Vhost == metadata.DefaultTenant })
		if i < 0 {
			i = 0
			list = slices.Insert(list, i, permissionInfo{User: u.Name, Vhost: metadata.DefaultTenant})
		}
		for _, r := range rules {
			list[i].Rules = append(list[i].Rules, r.String())
		}
	}
	return list
}

// showPermissions responds with the permissions that satisfy the predicate.
func (q *request) showPermissions(fits func(permissionInfo) bool) {
	list := []permissionInfo{}
	for _, p := range permissionsAndRules(q.broker) {
		if fits(p) {
			list = append(list, p)
		}
	}
	rows(q, list)
}

func (a *api) permissions(q *request) {
	q.showPermissions(func(permissionInfo) bool { return true })
}

func (a *api) userPermissions(q *request) {
	if u := q.theUser(); u != nil {
		q.showPermissions(func(p permissionInfo) bool { return p.User == u.Name })
	}
}

func (a *api) vhostPermissions(q *request) {
	if vhosts, ok := q.tenants(); ok {
		q.showPermissions(func(p permissionInfo) bool { return p.Vhost == vhosts[0] })
	}
}

func (a *api) permission(q *request) {
	for _, p := range permissionsAndRules(q.broker) {
		if p.User == q.r.PathValue("user") && p.Vhost == q.r.PathValue("vhost") {
			q.answer(p)
			return
		}
	}
	q.notFound()
}

// both returns the user and vhost that the path names. If either is unknown, it writes an error
// response and ok is false.
func (q *request) both() (user, vhost string, ok bool) {
	u, vhost := q.broker.Metadata.User(q.r.PathValue("user")), q.r.PathValue("vhost")
	if u == nil || !q.broker.Metadata.Tenant(vhost) {
		fail(q.w, http.StatusBadRequest, "bad_request", "vhost_or_user_not_found")
		return "", "", false
	}
	return u.Name, vhost, true
}

// settled runs a change, waits for it, and writes the response.
func (q *request) settled(created bool, start func(done func(error))) {
	q.changed(created, broker.Await(start))
}

// changed writes the response to a change that has ended with err.
func (q *request) changed(created bool, err error) {
	if err != nil {
		q.refused(err)
		return
	}
	q.done(created)
}

func (a *api) putPermission(q *request) {
	var body struct{ Configure, Write, Read *string }
	user, vhost, ok := q.both()
	if !ok || !q.read(&body) {
		return
	}
	if q.lacks(map[string]bool{"configure": body.Configure != nil, "write": body.Write != nil, "read": body.Read != nil}) {
		return
	}
	created := !slices.ContainsFunc(q.broker.Metadata.User(user).Permissions, func(p access.Permission) bool { return tenantName(p.Tenant) == vhost })
	p := apitypes.Permission{Tenant: vhost, Configure: *body.Configure, Write: *body.Write, Read: *body.Read}
	q.changed(created, q.ops.SetPermission(q.r.Context(), user, p))
}

func (a *api) deletePermission(q *request) {
	user, vhost := q.r.PathValue("user"), q.r.PathValue("vhost")
	if !slices.ContainsFunc(allPermissions(q.broker), func(p permissionInfo) bool { return p.User == user && p.Vhost == vhost }) {
		q.notFound()
		return
	}
	q.changed(false, q.ops.ClearPermission(q.r.Context(), user, vhost))
}

// topicPermissionInfo limits the routing keys of a user at a topic exchange.
type topicPermissionInfo struct {
	User     string `json:"user"`
	Vhost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

func allTopicPermissions(b *broker.Broker) []topicPermissionInfo {
	list := []topicPermissionInfo{}
	for _, u := range b.Metadata.Users() {
		for _, p := range u.Topics {
			list = append(list, topicPermissionInfo{u.Name, tenantName(p.Tenant), p.Exchange, p.Write.String(), p.Read.String()})
		}
	}
	return list
}

// topicPermissionsHere returns the topic permissions that match the user, vhost and exchange in
// the path.
func (q *request) topicPermissionsHere() []topicPermissionInfo {
	user, vhost, exchange := q.r.PathValue("user"), q.r.PathValue("vhost"), q.r.PathValue("exchange")
	found := []topicPermissionInfo{}
	for _, p := range allTopicPermissions(q.broker) {
		if (user == "" || p.User == user) && (vhost == "" || p.Vhost == vhost) && (exchange == "" || p.Exchange == exchange) {
			found = append(found, p)
		}
	}
	return found
}

func (a *api) topicPermissions(q *request) {
	if _, ok := q.tenants(); !ok {
		return
	}
	found := q.topicPermissionsHere()
	if len(found) == 0 && q.r.PathValue("user") != "" && q.r.PathValue("vhost") != "" {
		q.notFound()
		return
	}
	rows(q, found)
}

func (a *api) userTopicPermissions(q *request) {
	if q.theUser() != nil {
		rows(q, q.topicPermissionsHere())
	}
}

func (a *api) putTopicPermission(q *request) {
	var body struct{ Exchange, Write, Read *string }
	user, vhost, ok := q.both()
	if !ok || !q.read(&body) {
		return
	}
	if q.lacks(map[string]bool{"exchange": body.Exchange != nil, "write": body.Write != nil, "read": body.Read != nil}) {
		return
	}
	q.settled(true, func(done func(error)) {
		q.broker.Metadata.SetTopicPermission(q.client(), user, vhost, *body.Exchange, *body.Write, *body.Read, done)
	})
}

func (a *api) deleteTopicPermission(q *request) {
	if len(q.topicPermissionsHere()) == 0 {
		q.notFound()
		return
	}
	q.settled(false, func(done func(error)) {
		q.broker.Metadata.ClearTopicPermission(q.client(), q.r.PathValue("user"), q.r.PathValue("vhost"), q.r.PathValue("exchange"), done)
	})
}
