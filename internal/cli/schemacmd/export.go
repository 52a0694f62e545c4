package schemacmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	subjects "github.com/polylog-mq/polylog/internal/state/subject"
)

// registryExport is the whole content of a registry, and the file that schema export writes.
type registryExport struct {
	// Subjects also holds the settings of each context, as ":.name:", and the global ones, as "".
	Subjects []exportedSubject `json:"subjects"`
}

// exportedSubject holds a subject's own settings and all its versions.
type exportedSubject struct {
	Name         string                `json:"name"`
	Config       map[string]any        `json:"config,omitempty"`
	Mode         string                `json:"mode,omitempty"`
	Versions     []schemaVersion       `json:"versions,omitempty"`
	Associations []exportedAssociation `json:"associations,omitempty"`
	// MaxID is the highest id that a context has given out, or 0 if that is not known.
	MaxID int32 `json:"maxId,omitempty"`
}

func (a *app) schemaExport() *cobra.Command {
	var c Registry
	cmd := &cobra.Command{
		Use: "export [FILE]", Short: "Write all schemas, ids and settings as JSON, for 'schema import'", Args: command.Args(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := c.export(cmd.Context())
			if err != nil {
				return err
			}
			text, err := json.MarshalIndent(all, "", "  ")
			if err != nil {
				return fmt.Errorf("encoding the schemas: %w", err)
			}
			text = append(text, '\n')
			if len(args) == 1 && args[0] != "-" {
				return os.WriteFile(args[0], text, 0o600)
			}
			_, err = a.Out.Write(text)
			return err
		},
	}
	a.registryFlags(cmd, &c).ValidArgsFunction = nil
	return cmd
}

// export reads a whole registry.
func (c *Registry) export(ctx context.Context) (all registryExport, err error) {
	defer c.Progress.Clear()
	versioned, err := c.subjectNames(ctx, "")
	if err != nil {
		return all, err
	}
	names, err := c.configuredNames(ctx)
	if err != nil {
		return all, err
	}
	maps.Copy(names, versioned)
	for i, name := range slices.Sorted(maps.Keys(names)) {
		c.Progress.Show("reading %s: subject %d of %d", c.Base, i+1, len(names))
		s, err := c.exportSubject(ctx, name, versioned[name])
		if err != nil {
			return all, fmt.Errorf("reading %q: %w", name, err)
		}
		all.Subjects = append(all.Subjects, s)
	}
	for i, s := range all.Subjects {
		if !isScope(s.Name) {
			continue
		}
		if all.Subjects[i].MaxID, err = c.maxID(ctx, all, s.Name); err != nil {
			return all, err
		}
	}
	used := map[string]bool{"": true} // a registry keeps listing a context whose subjects were all deleted
	for _, s := range all.Subjects {
		if !isScope(s.Name) || len(s.Config) > 0 || s.Mode != "" {
			used[subjects.ParseName(s.Name, "").Context] = true
		}
	}
	all.Subjects = slices.DeleteFunc(all.Subjects, func(s exportedSubject) bool { return !used[subjects.ParseName(s.Name, "").Context] })
	return all, nil
}

// isScope reports whether a name stands for a context or for the whole registry.
func isScope(name string) bool { return subjects.ParseName(name, "").Subject == "" }

// configuredNames returns the names that may have settings but no versions: the global scope, the
// contexts and the aliases. Polylog lists them on request; other registries name a subject's
// aliases in their list of schemas.
func (c *Registry) configuredNames(ctx context.Context) (map[string]bool, error) {
	names, err := c.subjectNames(ctx, "&configured=true")
	var contexts []string
	if err == nil {
		err = c.getOptional(ctx, "/contexts", &contexts)
	}
	if err != nil {
		return nil, err
	}
	names[""] = true
	for _, name := range contexts {
		if name != "." {
			names[":"+name+":"] = true
		}
	}
	listed := map[string]bool{}
	for offset, before := 0, -1; c.foreign && before < len(listed); {
		before = len(listed)
		var page []struct {
			Subject string
			Aliases []string
		}
		err := c.getOptional(ctx, fmt.Sprint("/schemas?aliases=true&latestOnly=true&subjectPrefix=:*:&limit=20&offset=", offset), &page)
		if err != nil {
			return nil, err
		}
		offset += len(page)
		for _, s := range page {
			listed[s.Subject] = true
			for _, alias := range s.Aliases {
				names[alias] = true
			}
		}
	}
	return names, nil
}

// maxID returns the highest id that a context has given out, or 0 if the registry does not say.
// The API returns it only together with a schema, so it asks for one of the known schemas.
func (c *Registry) maxID(ctx context.Context, known registryExport, scope string) (int32, error) {
	var body struct{ MaxID int32 }
	for _, s := range known.Subjects {
		if len(s.Versions) > 0 && subjects.ParseName(s.Name, "").Context == subjects.ParseName(scope, "").Context {
			err := c.getOptional(ctx, command.WithQuery(fmt.Sprint("/schemas/ids/", s.Versions[0].ID, "?fetchMaxId=true"), "subject", s.Name), &body)
			return body.MaxID, err
		}
	}
	return 0, nil
}

// exportSubject reads a name's settings, versions and associations.
func (c *Registry) exportSubject(ctx context.Context, name string, versioned bool) (s exportedSubject, err error) {
	var mode struct{ Mode string }
	if err := c.getOptional(ctx, settingPath("config", name), &s.Config); err != nil {
		return s, err
	}
	if err := c.getOptional(ctx, settingPath("mode", name), &mode); err != nil {
		return s, err
	}
	s.Name, s.Mode = name, mode.Mode
	if name == "" && s.Mode == writableMode {
		s.Mode = "" // the default
	}
	switch alias := s.Config["alias"] != nil; {
	case alias && versioned:
		return s, errors.New("its alias hides its own versions: remove the alias, and set it again afterwards")
	case alias || isScope(name):
		return s, nil
	case versioned:
		if s.Versions, err = c.versions(ctx, name, true); err != nil {
			return s, err
		}
	}
	err = c.getOptional(ctx, "/associations"+subjectPath(name), &s.Associations)
	slices.SortFunc(s.Associations, func(a, b exportedAssociation) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Type, b.Type))
	})
	return s, err
}

// subjectNames lists the subjects of all contexts, deleted ones included. Some registries cut
// long lists, and older ones do not know the prefix for all contexts.
func (c *Registry) subjectNames(ctx context.Context, moreParameters string) (map[string]bool, error) {
	all := map[string]bool{}
	for _, path := range []string{"/subjects?deleted=true", "/subjects?deleted=true&subjectPrefix=:*:"} {
		listed := map[string]bool{}
		for offset := -1; offset < len(listed); {
			offset = len(listed)
			var page []string
			if err := c.get(ctx, command.WithQuery(path+moreParameters, "offset", fmt.Sprint(offset)), &page); err != nil {
				return nil, err
			}
			for _, name := range page {
				listed[name] = true
			}
		}
		maps.Copy(all, listed)
	}
	return all, nil
}
