package rabbitapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// parameterInfo is a parameter of a vhost, in answers and in definitions.
type parameterInfo struct {
	Vhost     string          `json:"vhost,omitempty"`
	Component string          `json:"component"`
	Name      string          `json:"name"`
	Value     json.RawMessage `json:"value"`
	Author    string          `json:"polylog_author,omitempty"`
}

// The components that RabbitMQ stores as parameters and Polylog stores differently.
const (
	limitsName              = "limits" // the name of the parameter that holds a vhost's limits
	componentPolicy         = "policy"
	componentOperatorPolicy = "operator_policy"
)

// errComponent is returned for unsupported components.
var errComponent = errors.New("not found")

// validate checks a parameter. It also returns the local vhosts that the parameter connects to
// without a password, to which the user must have access.
func (p *parameterInfo) validate() (vhosts []string, err error) {
	switch p.Component {
	case parameter.TenantLimits:
		return nil, nil
	case schema.Component:
		_, err := schema.Parse(p.Value, parameter.MaxValueLen)
		return nil, err
	case shovel.Component:
		c, err := shovel.Parse(p.Name, p.Value)
		if err != nil {
			return nil, err
		}
		return c.Vhosts(), nil
	case federation.Upstream, federation.UpstreamSet:
		return federation.Check(p.Component, p.Vhost, p.Name, p.Value)
	}
	return nil, fmt.Errorf("component %s %w", p.Component, errComponent)
}

// allParameters returns the parameters of vhosts. The limits of a vhost are one
// parameter, as in RabbitMQ.
func allParameters(b *broker.Broker, vhosts []string) []parameterInfo {
	all := []parameterInfo{}
	for _, p := range b.Metadata.Parameters() {
		vhost := tenantName(p.Tenant)
		switch p.Component {
		case parameter.Global, parameter.UserLimits, parameter.TenantLimits, parameter.TenantMetadata, mirror.OwnedComponent:
		default:
			if slices.Contains(vhosts, vhost) {
				all = append(all, parameterInfo{vhost, p.Component, p.Name, p.Value, p.Author})
			}
		}
	}
	for _, vhost := range vhosts {
		if value := limitsOf(b, parameter.TenantLimits, vhost); len(value) > 0 {
			text, _ := json.Marshal(value) // strings and valid JSON cannot fail
			all = append(all, parameterInfo{vhost, parameter.TenantLimits, limitsName, text, ""})
		}
	}
	return all
}

// put sets a parameter.
func (p *parameterInfo) put(client shard.Client, b *broker.Broker) (created bool, err error) {
	if p.Component == parameter.TenantLimits {
		created = len(limitsOf(b, p.Component, p.Vhost)) == 0
		return created, p.putLimits(client, b)
	}
	if p.refersToSecret() {
		if err := broker.Await(func(done func(error)) { b.RequireLevel(member.Level3, done) }); err != nil {
			return false, err
		}
	}
	stored := &metadata.Parameter{Key: metadata.ParameterKey{Component: p.Component, Tenant: p.Vhost, Name: p.Name}, Value: p.Value, Author: p.Author}
	return broker.AwaitValue(func(done func(bool, error)) { b.Metadata.PutParameter(client, stored, done) })
}

// refersToSecret reports whether a shovel or upstream has a password that is a reference.
func (p *parameterInfo) refersToSecret() bool {
	_, referenced := link.Passwords(p.Value)
	return referenced && (p.Component == shovel.Component || p.Component == federation.Upstream)
}

// putLimits sets a vhost's limits, and removes those that the value omits.
func (p *parameterInfo) putLimits(client shard.Client, b *broker.Broker) error {
	var value rawObject
	if err := json.Unmarshal(p.Value, &value); err != nil {
		return fmt.Errorf("the limits of a vhost are an object: %w", err)
	}
	return setLimits(client, b, parameter.TenantLimits, p.Vhost, value)
}

// setLimits gives a vhost or a user exactly these limits.
func setLimits(client shard.Client, b *broker.Broker, component, whose string, value map[string]json.RawMessage) error {
	for name := range limitsOf(b, component, whose) {
		if _, stays := value[name]; !stays {
			k := metadata.ParameterKey{Component: component, Tenant: whose, Name: name}
			if err := broker.Await(func(done func(error)) { b.Metadata.DeleteParameter(client, k, done) }); err != nil {
				return err
			}
		}
	}
	for name, text := range value {
		if _, err := putParameter(client, b, metadata.ParameterKey{Component: component, Tenant: whose, Name: name}, text); err != nil {
			return err
		}
	}
	return nil
}

func putParameter(client shard.Client, b *broker.Broker, k metadata.ParameterKey, value json.RawMessage) (created bool, err error) {
	err = broker.Await(func(done func(error)) {
		b.Metadata.PutParameter(client, &metadata.Parameter{Key: k, Value: value}, func(is bool, err error) {
			created = is
			done(err)
		})
	})
	return created, err
}

// limitsOf returns the limits of a vhost or of a user, by name.
func limitsOf(b *broker.Broker, component, whose string) map[string]json.RawMessage {
	value := map[string]json.RawMessage{}
	for _, name := range []string{parameter.MaxConnections, parameter.MaxChannels, parameter.MaxQueues} {
		if v := b.Metadata.Parameter(metadata.ParameterKey{Component: component, Tenant: whose, Name: name}); v != nil {
			value[name] = v
		}
	}
	return value
}

func (a *api) parameters(q *request) {
	vhosts, ok := q.tenants()
	if !ok {
		return
	}
	all := append(allParameters(q.broker, vhosts), operatorParameters(q.broker, vhosts)...)
	found := slices.DeleteFunc(all, func(p parameterInfo) bool {
		component := q.r.PathValue("component")
		return component != "" && p.Component != component
	})
	rows(q, q.hidePasswords(found...))
}

// theParameter returns the parameter that the path names, or writes an error response and
// returns nil.
func (q *request) theParameter() *parameterInfo {
	vhosts, ok := q.tenants()
	if !ok {
		return nil
	}
	p := findParameter(q.broker, q.r.PathValue("component"), vhosts[0], q.r.PathValue("name"))
	if p == nil {
		q.notFound()
	}
	return p
}

// findParameter returns a parameter of a vhost, or nil.
func findParameter(b *broker.Broker, component, vhost, name string) *parameterInfo {
	for _, p := range allParameters(b, []string{vhost}) {
		if p.Component == component && p.Name == name {
			return &p
		}
	}
	return nil
}

func (a *api) parameter(q *request) {
	if p := q.theParameter(); p != nil {
		q.answer(q.hidePasswords(*p)[0])
	}
}

// value reads the value that a request sets.
func (q *request) value() (v json.RawMessage, ok bool) {
	var body struct {
		Value json.RawMessage `json:"value"`
	}
	if !q.read(&body) {
		return nil, false
	}
	return body.Value, !q.lacks(map[string]bool{"value": body.Value != nil})
}

func (a *api) putParameter(q *request) {
	p := parameterInfo{Vhost: q.r.PathValue("vhost"), Component: q.r.PathValue("component"), Name: q.r.PathValue("name")}
	if _, ok := q.tenants(); !ok {
		return
	}
	if p.Component == componentPolicy || p.Component == componentOperatorPolicy {
		fail(q.w, http.StatusBadRequest, "bad_request", "policies may not be set using this method")
		return
	}
	var ok, created bool
	if p.Value, ok = q.value(); !ok {
		return
	}
	vhosts, err := p.validate()
	if p.Component == parameter.TenantLimits && !q.admin {
		err = errors.New("only administrators set limits")
	}
	if p.Component == schema.Component && !q.admin {
		err = errors.New("only administrators set schemas")
	}
	for _, vhost := range vhosts {
		if !q.mayEnter(vhost) {
			err = fmt.Errorf("user %q may not connect to vhost %q", q.user, vhost)
		}
	}
	if err = cmp.Or(err, p.checkHidden()); err != nil {
		q.invalid(err)
		return
	}
	if q.forbidden(cmp.Or(q.authorizeParameter(&p), q.authorizeExisting(p.Component, p.Vhost, p.Name))) {
		return
	}
	p.Author = q.authorOf(p.Component)
	if created, err = p.put(q.client(), q.broker); err != nil {
		q.refused(err)
		return
	}
	q.done(created)
}

func (a *api) deleteParameter(q *request) {
	p := q.theParameter()
	switch {
	case p == nil, q.forbidden(cmp.Or(q.authorizeFederated(p), q.authorizeExisting(p.Component, p.Vhost, p.Name))):
	case p.Component == schema.Component && !q.admin:
		fail(q.w, http.StatusBadRequest, "bad_request", "only administrators set schemas")
	case p.Component == parameter.TenantLimits && !q.admin:
		fail(q.w, http.StatusBadRequest, "bad_request", "only administrators set limits")
	case p.Component == parameter.TenantLimits:
		q.settled(false, func(done func(error)) { done(setLimits(q.client(), q.broker, p.Component, p.Vhost, nil)) })
	default:
		k := metadata.ParameterKey{Component: p.Component, Tenant: p.Vhost, Name: p.Name}
		q.settled(false, func(done func(error)) { q.broker.Metadata.DeleteParameter(q.client(), k, done) })
	}
}

// globalInfo is a global parameter, in answers and in definitions.
type globalInfo struct {
	Name  string          `json:"name"`
	Value json.RawMessage `json:"value"`
}

// clusterIDParameter is the global parameter that every cluster has.
const clusterIDParameter = "internal_cluster_id"

// globals returns the global parameters, sorted by name.
func globals(b *broker.Broker) []globalInfo {
	id, _ := json.Marshal("rabbitmq-cluster-id-" + uuid.UUID(b.ClusterID()).String())
	all := []globalInfo{{clusterIDParameter, id}}
	for _, p := range b.Metadata.Parameters() {
		if p.Component == parameter.Global {
			all = append(all, globalInfo{p.Name, p.Value})
		}
	}
	slices.SortFunc(all, func(a, b globalInfo) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (a *api) globalParameters(q *request) { rows(q, globals(q.broker)) }

func (a *api) globalParameter(q *request) {
	for _, g := range globals(q.broker) {
		if g.Name == q.r.PathValue("name") {
			q.answer(g)
			return
		}
	}
	q.notFound()
}

func (a *api) putGlobalParameter(q *request) {
	g := globalInfo{Name: q.r.PathValue("name")}
	if g.Name == clusterIDParameter {
		fail(q.w, http.StatusBadRequest, "bad_request", "the id of a cluster never changes")
		return
	}
	var ok bool
	if g.Value, ok = q.value(); !ok {
		return
	}
	created, err := g.put(q.client(), q.broker)
	if err != nil {
		q.refused(err)
		return
	}
	q.done(created)
}

func (g *globalInfo) put(client shard.Client, b *broker.Broker) (created bool, err error) {
	return putParameter(client, b, metadata.ParameterKey{Component: parameter.Global, Name: g.Name}, g.Value)
}

func (a *api) deleteGlobalParameter(q *request) {
	k := metadata.ParameterKey{Component: parameter.Global, Name: q.r.PathValue("name")}
	err := broker.Await(func(done func(error)) { q.broker.Metadata.DeleteParameter(q.client(), k, done) })
	switch {
	case errors.Is(err, broker.ErrUnknownParameter):
		q.notFound()
	case err != nil:
		q.refused(err)
	default:
		q.done(false)
	}
}

func (a *api) clusterName(q *request) {
	q.answer(map[string]string{"name": q.broker.Metadata.ClusterName()})
}

func (a *api) putClusterName(q *request) {
	var body struct{ Name string }
	if !q.read(&body) {
		return
	}
	if q.lacks(map[string]bool{"name": body.Name != ""}) {
		return
	}
	q.settled(false, func(done func(error)) { q.broker.Metadata.SetClusterName(q.client(), body.Name, done) })
}
