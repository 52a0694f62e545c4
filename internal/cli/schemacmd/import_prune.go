package schemacmd

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// planPrune plans the removal of the versions that the source lacks, or has with another id.
func (p *importPlan) planPrune(existing registryExport) {
	visited := map[versionKey]bool{}
	var visit func(v *schemaVersion)
	visit = func(v *schemaVersion) {
		if v == nil || visited[v.key()] {
			return
		}
		visited[v.key()] = true
		for _, ref := range v.References {
			visit(p.existing[v.target(ref)])
		}
		if wanted := p.wanted[v.key()]; wanted == nil || wanted.ID != v.ID {
			p.pruned = append(p.pruned, v)
		}
	}
	for _, s := range existing.Subjects {
		for i := range s.Versions {
			visit(&s.Versions[i])
		}
	}
	slices.Reverse(p.pruned)
	for _, v := range p.pruned {
		delete(p.existing, v.key())
	}
}

// pruneVersions permanently deletes the versions in p.pruned.
func (p *importPlan) pruneVersions(ctx context.Context, c *Registry) error {
	for i, v := range p.pruned {
		c.Progress.Show("removing version %d of %d", i+1, len(p.pruned))
		queries := []string{"", "?permanent=true"}
		if v.Deleted {
			queries = queries[1:]
		}
		for _, query := range queries {
			if err := c.call(ctx, http.MethodDelete, versionPath(v.Subject, v.Version)+query, nil, nil); err != nil {
				return fmt.Errorf("removing version %d of %s: %w", v.Version, v.Subject, err)
			}
		}
	}
	return nil
}

// exportedAssociation links the subject that lists it to a topic.
type exportedAssociation struct {
	ID        string `json:"resourceId"`
	Name      string `json:"resourceName"`
	Namespace string `json:"resourceNamespace"`
	Type      string `json:"associationType"`
	Lifecycle string `json:"lifecycle"`
	Frozen    bool   `json:"frozen"`
}

func (a exportedAssociation) path() string { return "/associations/resources/" + url.PathEscape(a.ID) }

// dissociate removes a subject's associations, but not the subject.
func (c *Registry) dissociate(ctx context.Context, s exportedSubject) error {
	for _, a := range s.Associations {
		if err := c.call(ctx, http.MethodDelete, command.WithQuery(a.path(), "associationType", a.Type), nil, nil); err != nil {
			return fmt.Errorf("removing the association of %s with %s: %w", s.Name, a.Name, err)
		}
	}
	return nil
}

// associate creates a subject's associations.
func (c *Registry) associate(ctx context.Context, s exportedSubject) error {
	for _, a := range s.Associations {
		body := map[string]any{"resourceId": a.ID, "resourceName": a.Name, "resourceNamespace": a.Namespace, "associations": []map[string]any{
			{"subject": s.Name, "associationType": a.Type, "lifecycle": a.Lifecycle, "frozen": a.Frozen},
		}}
		if err := c.call(ctx, http.MethodPut, a.path(), body, nil); err != nil {
			return fmt.Errorf("associating %s with %s: %w", s.Name, a.Name, err)
		}
	}
	return nil
}
