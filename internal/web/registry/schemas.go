package registry

import (
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

func listSchemas(c *call) (iter.Seq2[schemaBody, error], error) {
	var versions []registry.Version
	view := c.tenant.Local()
	for _, s := range c.selectedSubjects(view) {
		first := len(versions)
		for _, v := range s.Versions {
			if !c.lists(v.Deleted) {
				continue
			}
			if c.flag("latestOnly") {
				versions = versions[:first]
			}
			versions = append(versions, registry.VersionOf(view, s.Name, v))
		}
	}
	return func(yield func(schemaBody, error) bool) {
		for _, v := range paged(c, versions) {
			if !yield(c.renderVersion(v, nil)) {
				return
			}
		}
	}, nil
}

// findSchema returns the schema whose id is in the path. The query parameter "subject" selects
// the context.
func (c *call) findSchema() (*subject.Schema, error) {
	id, err := strconv.ParseInt(c.params["id"], 10, 32)
	if err != nil {
		return nil, fmt.Errorf("%w: %q is not an id", subject.ErrUnknownSchema, c.params["id"])
	}
	return c.tenant.SchemaByID(int32(id), c.tenant.Resolve(c.parseName(c.query.Get("subject"))))
}

func getSchema(c *call) (schemaBody, error) {
	s, err := c.findSchema()
	if err != nil {
		return schemaBody{}, err
	}
	body, err := c.renderSchema(s)
	if c.flag("fetchMaxId") {
		body.MaxID = c.tenant.Local().LastID(s.Context)
	}
	return body, err
}

// useBody names a version of a subject.
type useBody struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// uses returns, in order, the subject versions that use the schema whose id is in the path.
func (c *call) uses() (list []useBody, err error) {
	s, err := c.findSchema()
	if err != nil {
		return nil, err
	}
	view := c.tenant.Local()
	for _, use := range s.Uses {
		if c.lists(!view.Live(use)) {
			list = append(list, useBody{use.Name.String(), use.Version})
		}
	}
	return list, nil
}

func versionsOfSchema(c *call) ([]useBody, error) {
	uses, err := c.uses()
	return paged(c, uses), err
}

func subjectsOfSchema(c *call) ([]string, error) {
	uses, err := c.uses()
	var names []string
	for _, use := range uses {
		names = append(names, use.Subject)
	}
	return paged(c, slices.Compact(names)), err
}

// findByGUID returns the schemas with the GUID in the path.
func (c *call) findByGUID() ([]*subject.Schema, error) {
	guid, ok := subject.ParseGUID(c.params["guid"])
	if !ok {
		return nil, fmt.Errorf("%w: %q is not a GUID", subject.ErrUnknownSchema, c.params["guid"])
	}
	return c.tenant.SchemasByGUID(guid)
}

func getSchemaByGUID(c *call) (schemaBody, error) {
	schemas, err := c.findByGUID()
	if err != nil {
		return schemaBody{}, err
	}
	return c.renderSchema(schemas[0])
}

// idBody is an id with its context.
type idBody struct {
	Context string `json:"context"`
	ID      int32  `json:"id"`
}

func idsOfGUID(c *call) ([]idBody, error) {
	schemas, err := c.findByGUID()
	var ids []idBody
	for _, s := range schemas {
		ids = append(ids, idBody{"." + s.Context, s.ID})
	}
	return paged(c, ids), err
}
