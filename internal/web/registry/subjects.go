package registry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// schemaBody is a schema or a version, in requests and responses.
type schemaBody struct {
	Subject    string              `json:"subject,omitempty"`
	Version    int32               `json:"version,omitempty"`
	ID         int32               `json:"id,omitempty"`
	GUID       string              `json:"guid,omitempty"`
	Format     string              `json:"schemaType"`
	References []subject.Reference `json:"references,omitempty"`
	Metadata   json.RawMessage     `json:"metadata,omitempty"`
	RuleSet    json.RawMessage     `json:"ruleSet,omitempty"`
	Text       string              `json:"schema"`
	Deleted    bool                `json:"deleted,omitempty"`
	// MaxID is the highest id that the schema's context has given out. It is sent on request.
	MaxID int32 `json:"maxId,omitempty"`
}

// request reads the schema in the request's body.
func (c *call) request() (registry.Request, error) {
	var body schemaBody
	if err := c.decode(&body); err != nil {
		return registry.Request{}, err
	}
	return body.request(c.flag("normalize")), nil
}

func (body *schemaBody) request(normalize bool) registry.Request {
	guid, _ := subject.ParseGUID(body.GUID) // a missing GUID is computed later
	return registry.Request{
		Format: schema.Format(strings.ToUpper(body.Format)), Text: body.Text, References: body.References,
		Metadata: body.Metadata, RuleSet: body.RuleSet, Normalize: normalize,
		ID: body.ID, Version: body.Version, GUID: guid,
	}
}

// renderSchema returns a schema in the form that the parameter format asks for.
func (c *call) renderSchema(s *subject.Schema) (body schemaBody, err error) {
	body = schemaBody{
		GUID: s.GUID.String(), Format: s.Format, References: s.References,
		Metadata: json.RawMessage(s.Metadata), RuleSet: json.RawMessage(s.RuleSet),
	}
	var render func(*schema.Compiled) string
	switch form, format := c.query.Get("format"), schema.Format(s.Format); {
	case form == "serialized" && format == schema.Protobuf:
		render = (*schema.Compiled).Serialized
	case form == "resolved" && format == schema.Avro:
		render = (*schema.Compiled).Inlined
	default:
		body.Text, err = registry.Text(s.Content)
		return body, err
	}
	compiled, err := c.tenant.Compiled(s)
	if err == nil {
		body.Text = render(compiled)
	}
	return body, err
}

// renderVersion converts a version to its response body. If the lookup of the version failed,
// it returns that error.
func (c *call) renderVersion(v registry.Version, err error) (schemaBody, error) {
	if err != nil {
		return schemaBody{}, err
	}
	body, err := c.renderSchema(v.Schema)
	body.Subject, body.Version, body.ID, body.Deleted = v.Subject.String(), v.Number, v.Schema.ID, v.Deleted
	return body, err
}

// textOnly turns a handler that returns a schema into one that returns only its text.
func textOnly(get func(*call) (schemaBody, error)) func(*call) (bareText, error) {
	return func(c *call) (bareText, error) {
		body, err := get(c)
		return bareText(body.Text), err
	}
}

// selectedSubjects returns the subjects that the parameter subjectPrefix selects. Without it,
// they are those of the path's context, or of all contexts.
func (c *call) selectedSubjects(view *subject.Registry) []*subject.Subject {
	prefix := c.query.Get("subjectPrefix")
	if !c.inContext {
		prefix = cmp.Or(prefix, ":*:")
	}
	return view.Subjects(c.parseName(prefix))
}

// lists reports whether a response should include an entry, according to the query parameters
// "deleted" and "deletedOnly".
func (c *call) lists(deleted bool) bool {
	if c.flag("deletedOnly") {
		return deleted
	}
	return !deleted || c.flag("deleted")
}

// listSubjects lists the subjects with versions. Polylog's own parameter "configured" adds the
// names that have only settings, such as aliases and contexts, and all that have only associations.
func listSubjects(c *call) ([]string, error) {
	var names []string
	view := c.tenant.Local()
	if c.flag("configured") {
		for _, name := range view.AssociatedSubjects() {
			if view.Subject(name).Revision == 0 {
				names = append(names, name.String())
			}
		}
	}
	for _, s := range c.selectedSubjects(view) {
		if len(s.Versions) > 0 && c.lists(!s.Live()) || len(s.Versions) == 0 && c.flag("configured") {
			names = append(names, s.Name.String())
		}
	}
	return paged(c, names), nil
}

func listVersions(c *call) ([]int32, error) {
	versions, err := c.tenant.Versions(c.subject, c.lists(true))
	var numbers []int32
	for _, v := range versions {
		if c.lists(v.Deleted) {
			numbers = append(numbers, v.Number)
		}
	}
	return paged(c, numbers), err
}

func register(c *call) (schemaBody, error) {
	req, err := c.request()
	// Only an administrator may register a schema with an explicit id, which is the only kind
	// of registration that a subject in mode IMPORT accepts.
	if err == nil && req.ID > 0 {
		err = c.tenant.Authorize(c.who, registry.RightAdmin, c.subject)
	}
	if err != nil {
		return schemaBody{}, err
	}
	return c.renderVersion(c.tenant.Register(c.Context(), c.subject, req))
}

func lookUp(c *call) (schemaBody, error) {
	req, err := c.request()
	if err != nil {
		return schemaBody{}, err
	}
	return c.renderVersion(c.tenant.Lookup(c.Context(), c.subject, req, c.flag("deleted")))
}

// findVersion returns the version in the path.
func (c *call) findVersion(deleted bool) (registry.Version, error) {
	number, err := c.version()
	if err != nil {
		return registry.Version{}, err
	}
	return c.tenant.Version(c.subject, number, deleted)
}

func getVersion(c *call) (schemaBody, error) {
	return c.renderVersion(c.findVersion(c.flag("deleted")))
}

func referencedBy(c *call) ([]int32, error) {
	v, err := c.findVersion(true)
	if err != nil {
		return nil, err
	}
	var ids []int32
	view := c.tenant.Local()
	for _, id := range view.Referrers(subject.VersionName{Name: v.Subject, Version: v.Number}) {
		if c.lists(!slices.ContainsFunc(view.Schema(id).Uses, view.Live)) {
			ids = append(ids, id.ID)
		}
	}
	return paged(c, ids), nil
}

// latestWithMetadata finds the latest version whose properties have all given keys and values.
func latestWithMetadata(c *call) (schemaBody, error) {
	keys, values := c.query["key"], c.query["value"]
	matches := func(s *subject.Schema) bool {
		properties := registry.Properties(s.Metadata)
		return slices.EqualFunc(keys, values, func(key, want string) bool {
			value, ok := properties[key]
			return ok && value == want
		})
	}
	return c.renderVersion(registry.Read(c.tenant, func(view *subject.Registry) (registry.Version, error) {
		s := view.Subject(c.subject)
		for _, v := range slices.Backward(s.Versions) {
			if c.lists(v.Deleted) && matches(view.SchemaOf(s.Name, v)) {
				return registry.VersionOf(view, s.Name, v), nil
			}
		}
		_, err := s.Version(subject.Latest, c.lists(true))
		return registry.Version{}, cmp.Or(err, fmt.Errorf("%w: no version of '%s' has these properties", subject.ErrUnknownSchema, s.Name))
	}))
}

func deleteSubject(c *call) ([]int32, error) {
	return c.tenant.Delete(c.Context(), c.subject, subject.AllVersions, c.flag("permanent"))
}

func deleteVersion(c *call) (int32, error) {
	number, err := c.version()
	if err != nil {
		return 0, err
	}
	deleted, err := c.tenant.Delete(c.Context(), c.subject, number, c.flag("permanent"))
	if err != nil {
		return 0, err
	}
	return deleted[0], nil
}

// compatibilityBody is the result of a compatibility check.
type compatibilityBody struct {
	Compatible bool     `json:"is_compatible"`
	Messages   []string `json:"messages,omitzero"`
}

func checkCompatibility(c *call) (body compatibilityBody, err error) {
	number := int32(subject.AllVersions)
	req, err := c.request()
	if err == nil && c.params["version"] != "" {
		number, err = c.version()
	}
	if err != nil {
		return body, err
	}
	messages, err := c.tenant.Check(c.Context(), c.subject, req, number)
	body.Compatible = len(messages) == 0
	if c.flag("verbose") {
		body.Messages = append([]string{}, messages...)
	}
	return body, err
}
