package registry

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// The only type of resource, and the lifecycles of an association.
const (
	topicResource = "topic"
	weak, strong  = "WEAK", "STRONG"
)

// resourceFields names a resource in requests and responses.
type resourceFields struct {
	Name      string `json:"resourceName"`
	Namespace string `json:"resourceNamespace"`
	ID        string `json:"resourceId"`
	Kind      string `json:"resourceType"`
}

// associationFields describes an association in requests and responses.
type associationFields struct {
	Subject   string `json:"subject"`
	Type      string `json:"associationType"`
	Lifecycle string `json:"lifecycle"`
	Frozen    *bool  `json:"frozen"`
}

// resourceBody is the body of a request that creates or changes associations, and of its response.
type resourceBody struct {
	resourceFields
	Associations []associationChange `json:"associations"`
}

type associationChange struct {
	associationFields
	Schema    *schemaBody `json:"schema,omitempty"`
	Normalize bool        `json:"normalize,omitempty"`
}

// associationBody is an element of a list of associations.
type associationBody struct {
	GUID string `json:"guid"`
	resourceFields
	associationFields
}

func renderAssociation(a subject.Association) associationFields {
	fields := associationFields{a.Subject.String(), a.Type, weak, &a.Frozen}
	if a.Strong {
		fields.Lifecycle = strong
	}
	return fields
}

func checkLifecycle(lifecycle string) error {
	if lifecycle != "" && lifecycle != weak && lifecycle != strong {
		return fmt.Errorf("%w: the lifecycle is %s or %s", subject.ErrInvalidAssociation, weak, strong)
	}
	return nil
}

// associate serves POST, which only creates, and PUT, which has the resource's id in its path.
func associate(c *call) (body resourceBody, err error) {
	if err := c.decode(&body); err != nil {
		return body, err
	}
	id := c.params["id"]
	body.ID, body.Kind = cmp.Or(body.ID, id), cmp.Or(body.Kind, topicResource)
	if body.Kind != topicResource || id != "" && id != body.ID {
		return body, fmt.Errorf("%w: resourceType must be %s, and resourceId the one in the path", subject.ErrInvalidAssociation, topicResource)
	}
	audit.RequestOf(c.Context()).Target = fmt.Sprintf("resource %.*s", subject.MaxNameLen, body.ID)
	req := registry.AssociationRequest{ID: body.ID, Name: body.Name, Namespace: body.Namespace, CreateOnly: id == ""}
	for _, a := range body.Associations {
		if err := checkLifecycle(a.Lifecycle); err != nil {
			return body, err
		}
		change := registry.AssociationChange{Type: cmp.Or(a.Type, "value"), Subject: c.tenant.Resolve(c.parseName(a.Subject)), Frozen: a.Frozen}
		if a.Lifecycle != "" {
			change.Strong = new(a.Lifecycle == strong)
		}
		if a.Schema != nil {
			a.Schema.Format = cmp.Or(a.Schema.Format, string(schema.Avro)) // the response repeats the schema
			change.Schema = new(a.Schema.request(a.Normalize))
			change.Schema.ID, change.Schema.Version = 0, 0
		}
		req.Changes = append(req.Changes, change)
	}
	resource, err := c.tenant.Associate(c.Context(), c.who, req)
	for i, change := range req.Changes {
		stored, _ := resource.Association(change.Type) // missing only after an error
		body.Associations[i].associationFields = renderAssociation(stored)
	}
	return body, err
}

// selectsAssociation reports whether an association passes the filters in the query.
func (c *call) selectsAssociation(a subject.Association) bool {
	types, lifecycle := c.query["associationType"], c.query.Get("lifecycle")
	return cmp.Or(c.query.Get("resourceType"), topicResource) == topicResource &&
		(types == nil || slices.Contains(types, a.Type)) && (lifecycle == "" || a.Strong == (lifecycle == strong))
}

func dissociate(c *call) (struct{}, error) {
	audit.RequestOf(c.Context()).Target = "resource " + c.params["id"]
	if err := checkLifecycle(c.query.Get("lifecycle")); err != nil {
		return struct{}{}, err
	}
	return struct{}{}, c.tenant.Dissociate(c.Context(), c.who, c.params["id"], c.selectsAssociation, c.flag("cascadeLifecycle"))
}

// listAssociations lists the selected associations of some resources. Like all lists it is a local
// read, so serializers, which ask before they first use a topic, work without a majority.
func (c *call) listAssociations(resources []subject.Resource) ([]associationBody, error) {
	var list []associationBody
	for _, r := range resources {
		for _, a := range r.Associations {
			if c.selectsAssociation(a) && (c.subject.Subject == "" || a.Subject == c.subject) {
				list = append(list, associationBody{a.GUID.String(), resourceFields{r.Name, r.Namespace, r.ID, topicResource}, renderAssociation(a)})
			}
		}
	}
	return paged(c, list), checkLifecycle(c.query.Get("lifecycle"))
}

func associationsOfSubject(c *call) ([]associationBody, error) {
	return c.listAssociations(c.tenant.Local().ResourcesOf(c.subject))
}

func associationsByID(c *call) ([]associationBody, error) {
	return c.listAssociations([]subject.Resource{c.tenant.Local().Resource(c.params["id"])})
}

// associationsByName takes the namespaces "-" and "*" for all namespaces.
func associationsByName(c *call) ([]associationBody, error) {
	namespace := c.params["namespace"]
	return c.listAssociations(slices.DeleteFunc(c.tenant.Local().ResourcesNamed(c.params["name"]), func(r subject.Resource) bool {
		return namespace != "-" && namespace != "*" && namespace != r.Namespace
	}))
}
