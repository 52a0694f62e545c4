package registry

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// AssociationRequest creates or changes associations of one resource.
type AssociationRequest struct {
	ID, Name, Namespace string
	Changes             []AssociationChange
	// CreateOnly refuses to change an existing association or its subject. Repeating a request
	// still succeeds.
	CreateOnly bool
}

// AssociationChange describes one association; see subject.Association.
type AssociationChange struct {
	Type    string
	Subject subject.Name
	// Strong and Frozen are nil to keep the current value, which is false in a new association.
	Strong, Frozen *bool
	// Schema, if not nil, is registered in the subject.
	Schema *Request
}

// Associate applies all of a request or none of it, and returns the resource once that is
// durable. The principal needs RightAlter on the resource's topic and on the subjects, and
// RightWrite to send a schema. Errors: access.ErrDenied, ErrInvalidAssociation, ErrAssociated,
// and those of Register.
func (t Tenant) Associate(ctx context.Context, who access.Principal, req AssociationRequest) (resource subject.Resource, err error) {
	if err := t.authorizeAssociations(who, req); err != nil {
		return resource, err
	}
	_, err = t.change(ctx, func(view *subject.Registry) (*subject.Command, error) {
		old := view.Resource(req.ID)
		merged, err := req.merge(old)
		resource = merged
		if err != nil {
			return nil, err
		}
		change := &subject.SetResource{Resource: resource}
		cmd := &subject.Command{Change: change}
		for _, wanted := range req.Changes {
			if wanted.Schema == nil {
				continue
			}
			_, registration, err := t.planVersion(ctx, view, wanted.Subject, *wanted.Schema)
			if err != nil {
				return nil, err
			}
			if registration == nil {
				continue
			}
			if _, exists := old.Association(wanted.Type); exists && req.CreateOnly {
				return nil, req.exists(wanted)
			}
			cmd.Reads = append(cmd.Reads, registration.Reads...)
			change.Schemas = append(change.Schemas, subject.NewVersion{
				Subject: wanted.Subject,
				Content: registration.Change.(*subject.Register).Content,
			})
		}
		if change.Schemas == nil && slices.Equal(old.Associations, resource.Associations) {
			return nil, nil
		}
		return cmd, nil
	})
	return resource, err
}

func (t Tenant) authorizeAssociations(who access.Principal, req AssociationRequest) error {
	err := t.authorizeResource(who, req.Name)
	for _, wanted := range req.Changes {
		err = cmp.Or(err, t.Authorize(who, RightAlter, wanted.Subject))
		if wanted.Schema != nil {
			err = cmp.Or(err, t.Authorize(who, RightWrite, wanted.Subject))
		}
	}
	return err
}

// authorizeResource checks the right to alter a topic.
func (t Tenant) authorizeResource(who access.Principal, topic string) error {
	if topic == "" { // an empty permission would match the empty name
		return t.Authorize(who, RightAdmin, subject.Name{})
	}
	return t.Authorize(who, RightAlter, subject.Name{Subject: topic + "-value"})
}

// merge returns a resource with the request's associations.
func (req AssociationRequest) merge(old subject.Resource) (subject.Resource, error) {
	next := subject.Resource{ID: req.ID, Name: req.Name, Namespace: req.Namespace, Revision: old.Revision}
	if n := len(req.Changes); n == 0 || n > 2 {
		return next, fmt.Errorf("%w: a request has one or two associations", subject.ErrInvalidAssociation)
	}
	for _, wanted := range req.Changes {
		before, exists := old.Association(wanted.Type)
		a := before
		if !exists {
			sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", req.ID, wanted.Type, wanted.Subject))
			a = subject.Association{Type: wanted.Type, Subject: wanted.Subject, GUID: subject.GUID(sum[:len(a.GUID)])}
		}
		a.Strong, a.Frozen = *cmp.Or(wanted.Strong, &a.Strong), *cmp.Or(wanted.Frozen, &a.Frozen)
		if exists && (a.Subject != wanted.Subject || req.CreateOnly && a != before) {
			return next, req.exists(wanted)
		}
		if len(next.Associations) > 0 && next.Associations[0].Subject == a.Subject && wanted.Schema != nil && req.Changes[0].Schema != nil {
			return next, fmt.Errorf("%w: send only one schema for '%s'", subject.ErrInvalidAssociation, a.Subject)
		}
		next.Associations = append(next.Associations, a)
	}
	for _, a := range old.Associations {
		if _, changed := next.Association(a.Type); !changed {
			next.Associations = append(next.Associations, a)
		}
	}
	slices.SortFunc(next.Associations, func(a, b subject.Association) int { return cmp.Compare(a.Type, b.Type) })
	err := next.Check()
	if err == nil && old.Revision != 0 && (old.Name != req.Name || old.Namespace != req.Namespace) {
		err = fmt.Errorf("%w: resource '%s' is the topic '%s' in namespace '%s'", subject.ErrAssociated, old.ID, old.Name, old.Namespace)
	}
	return next, err
}

func (req AssociationRequest) exists(wanted AssociationChange) error {
	return fmt.Errorf("%w: resource '%s' already has a different one of type %s; PUT changes its lifecycle or schema, and another subject needs a DELETE first",
		subject.ErrAssociated, req.ID, wanted.Type)
}

// Dissociate removes the selected associations of a resource, if there are any, and returns once
// that is durable. If cascade is set, it permanently deletes the subjects of the strong ones.
// The principal needs RightAlter on the resource's topic and on those subjects. Errors:
// access.ErrDenied, ErrAssociated, ErrReferenced, ErrNotPermitted.
func (t Tenant) Dissociate(
	ctx context.Context, who access.Principal, id string, selected func(subject.Association) bool, cascade bool,
) error {
	_, err := t.change(ctx, func(view *subject.Registry) (*subject.Command, error) {
		old := view.Resource(id)
		next := old
		next.Associations = slices.DeleteFunc(slices.Clone(old.Associations), selected)
		if len(next.Associations) == len(old.Associations) {
			return nil, nil
		}
		err := t.authorizeResource(who, old.Name)
		for _, a := range old.Associations {
			if cascade && a.Strong && selected(a) {
				err = cmp.Or(err, t.Authorize(who, RightAlter, a.Subject))
			}
		}
		return &subject.Command{Change: &subject.SetResource{Resource: next, Cascade: cascade}}, err
	})
	return err
}
