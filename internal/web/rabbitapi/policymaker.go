package rabbitapi

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/policymaker"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
	routing "github.com/polylog-mq/polylog/internal/state/route"
)

// This file passes policies and parameters to package policymaker, which decides whether the user may change them.

// forbidden writes an authorization error response if err is not nil, and reports whether it
// wrote one.
func (q *request) forbidden(err error) bool {
	if err != nil {
		fail(q.w, http.StatusUnauthorized, "not_authorised", err.Error())
	}
	return err != nil
}

func (q *request) policymaker() *policymaker.User {
	who := access.Principal{Name: q.user, Host: q.host, Via: access.ViaManagement}
	return &policymaker.User{Broker: q.broker, Who: who, Administrator: q.admin}
}

func (p *parameterInfo) stored() *metadata.Parameter {
	return &metadata.Parameter{
		Key:    metadata.ParameterKey{Component: p.Component, Tenant: p.Vhost, Name: p.Name},
		Value:  p.Value,
		Author: p.Author,
	}
}

// authorizeParameter returns why the user may not set a valid parameter.
func (q *request) authorizeParameter(p *parameterInfo) error {
	if !q.admin && (*ops.Parameter)(p).RefersToSecret() {
		return errors.New("only administrators may give a password as a reference, because the URI's host receives the server's secret")
	}
	return q.policymaker().AuthorizeParameter(p.stored())
}

// authorizeFederated returns why the user may not delete an upstream or set that a policy uses.
func (q *request) authorizeFederated(p *parameterInfo) error {
	return q.policymaker().AuthorizeFederated(p.stored())
}

// authorizeExisting returns why the user may not replace, delete or restart the parameter of that name, if there is one.
func (q *request) authorizeExisting(component, vhost, name string) error {
	if p := findParameter(q.broker, component, vhost, name); p != nil {
		return q.policymaker().AuthorizeExisting(p.stored())
	}
	return nil
}

func (q *request) authorOf(component string) string { return q.policymaker().AuthorOf(component) }

// hidePasswords replaces the passwords that the user may not read, and returns the list.
func (q *request) hidePasswords(all ...parameterInfo) []parameterInfo {
	user := q.policymaker()
	for i := range all {
		all[i].Value = user.VisibleValue(all[i].stored())
	}
	return all
}

func (p *parameterInfo) checkHidden() error { return policymaker.CheckHidden(p.stored()) }

// storedPolicy converts a policy. A definition that cannot be converted is left out, since it is refused later.
func storedPolicy(p *policyInfo) *metadata.Policy {
	definition, _ := field.FromJSON(p.Definition)
	return &metadata.Policy{
		Tenant:     p.Vhost,
		Name:       p.Name,
		Pattern:    p.Pattern,
		ApplyTo:    cmp.Or(p.ApplyTo, routing.ToAll),
		Definition: routing.Table(definition),
	}
}

// authorizePolicy returns why the user may not set a policy.
func (q *request) authorizePolicy(p *policyInfo) error {
	return q.policymaker().AuthorizePolicy(storedPolicy(p))
}

// authorizeScope returns why the user may not delete a policy.
func (q *request) authorizeScope(p *policyInfo) error {
	return q.policymaker().AuthorizeScope(storedPolicy(p))
}
