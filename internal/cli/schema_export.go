package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"

	subjects "github.com/polylog-mq/polylog/internal/state/subject"
)

// registryExport is the whole content of a registry, and the file that schema export writes.
type registryExport struct {
	// Subjects also holds the settings of each context, as ":.name:", and the global ones, as "".
	Subjects []exportedSubject `json:"subjects"`
}

// exportedSubject holds a subject's own settings and all its versions.
type exportedSubject struct {
	Name     string          `json:"name"`
	Config   map[string]any  `json:"config,omitempty"`
	Mode     string          `json:"mode,omitempty"`
	Versions []schemaVersion `json:"versions,omitempty"`
	// MaxID is the highest id that a context has given out, or 0 if that is not known.
	MaxID int32 `json:"maxId,omitempty"`
}

func (a *App) schemaExport() *cobra.Command {
	var c registryClient
	cmd := &cobra.Command{
		Use: "export [FILE]", Short: "Write all schemas, ids and settings as JSON, for 'schema import'", Args: arguments(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := c.export(cmd.Context())
			if err != nil {
				return err
			}
			text, err := json.MarshalIndent(all, "", "  ")
			if err != nil {
				return fmt.Errorf("encoding the schemas: %w", err)
			}
			if text = append(text, '\n'); len(args) == 1 && args[0] != "-" {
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
func (c *registryClient) export(ctx context.Context) (all registryExport, err error) {
	defer c.progress.clear()
	names, err := c.subjectNames(ctx)
	if err != nil {
		return all, err
	}
	var contexts []string
	if err := c.getOptional(ctx, "/contexts", &contexts); err != nil {
		return all, err
	}
	scopes := []string{""}
	for _, name := range contexts {
		if name != "." {
			scopes = append(scopes, ":"+name+":")
		}
	}
	for i, name := range slices.Concat(scopes, names) {
		s := exportedSubject{Name: name}
		err := c.getOptional(ctx, settingPath("config", name), &s.Config)
		if err == nil && i >= len(scopes) {
			c.progress.show("reading %s: subject %d of %d", c.base, i+1-len(scopes), len(names))
			err = c.exportVersions(ctx, &s)
		}
		if err != nil {
			return all, fmt.Errorf("reading %q: %w", name, err)
		}
		all.Subjects = append(all.Subjects, s)
	}
	for i, scope := range scopes {
		if all.Subjects[i].MaxID, err = c.maxID(ctx, all, scope); err != nil {
			return all, err
		}
	}
	return all, nil
}

// maxID returns the highest id that a context has given out, or 0 if the registry does not say.
// The API returns it only together with a schema, so it asks for one of the known schemas.
func (c *registryClient) maxID(ctx context.Context, known registryExport, scope string) (int32, error) {
	var body struct{ MaxID int32 }
	for _, s := range known.Subjects {
		if len(s.Versions) > 0 && subjects.ParseName(s.Name, "").Context == subjects.ParseName(scope, "").Context {
			err := c.getOptional(ctx, with(fmt.Sprint("/schemas/ids/", s.Versions[0].ID, "?fetchMaxId=true"), "subject", s.Name), &body)
			return body.MaxID, err
		}
	}
	return 0, nil
}

// exportVersions reads a subject's mode and versions.
func (c *registryClient) exportVersions(ctx context.Context, s *exportedSubject) (err error) {
	var mode struct{ Mode string }
	if err := c.getOptional(ctx, settingPath("mode", s.Name), &mode); err != nil {
		return err
	}
	if s.Mode = mode.Mode; s.Config["alias"] != nil {
		return errors.New("its alias hides its own versions: remove the alias, and set it again afterwards")
	}
	s.Versions, err = c.versions(ctx, s.Name, true)
	return err
}

// subjectNames lists the subjects of all contexts, deleted ones included. Some registries cut
// long lists, and older ones do not know the prefix for all contexts.
func (c *registryClient) subjectNames(ctx context.Context) ([]string, error) {
	all := map[string]bool{}
	for _, path := range []string{"/subjects?deleted=true", "/subjects?deleted=true&subjectPrefix=:*:"} {
		listed := map[string]bool{}
		for offset := -1; offset < len(listed); {
			offset = len(listed)
			var page []string
			if err := c.get(ctx, with(path, "offset", fmt.Sprint(offset)), &page); err != nil {
				return nil, err
			}
			for _, name := range page {
				listed[name] = true
			}
		}
		maps.Copy(all, listed)
	}
	return slices.Sorted(maps.Keys(all)), nil
}
