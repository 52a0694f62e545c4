package schemacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

const (
	importMode    = "IMPORT"
	writableMode  = "READWRITE"
	sourceUserEnv = "POLYLOG_SOURCE_USER"
)

func (a *app) schemaImport() *cobra.Command {
	var c Registry
	var prune bool
	source := Registry{foreign: true}
	cmd := &cobra.Command{
		Use: "import URL|FILE", Short: "Copy a running registry, or an exported one, with its ids", Args: command.Args(1, 1),
		Long: "Copy a running registry, or a file of 'schema export', with its ids, versions, deleted\n" +
			"versions, settings, modes, aliases and associations. The source is only read.\n\n" +
			"Running it again copies what has changed. It stops at an id or a version that means\n" +
			"something else here. With --prune, this registry becomes an exact copy: whatever the\n" +
			"source does not have is deleted permanently, even if it was registered here.",
		Example: "  polylog schema import http://old-registry:8081\n  polylog schema import schemas.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			source.Limit, source.Progress, source.KeepAlive = c.Limit, c.Progress, true
			wanted, err := a.readRegistry(cmd.Context(), &source, args[0])
			if err != nil {
				return err
			}
			existing, err := c.export(cmd.Context())
			if err != nil {
				return err
			}
			plan, err := planImport(wanted, existing, prune)
			if err != nil {
				return command.Hinted(
					fmt.Errorf("%w; nothing was changed", err),
					"import into another vhost with --vhost, or replace the versions here with --prune",
					command.ExitRefused,
				)
			}
			if err := plan.run(cmd.Context(), &c, wanted); err != nil {
				return err
			}
			return plan.report(a.Out, a.Err, existing)
		},
	}
	cmd.Flags().BoolVar(&prune, "prune", false, "permanently delete the versions, settings and associations that the source does not have")
	cmd.Flags().StringVar(&source.User, "source-user", "", "name:password for the source registry; also "+sourceUserEnv)
	cmd.Flags().StringVar(&source.TLS.CA, "source-ca", "", "PEM file of the source registry's certificate authorities")
	a.registryFlags(cmd, &c).ValidArgsFunction = nil
	return cmd
}

// readRegistry reads the registry at a URL, or an exported one from a file.
func (a *app) readRegistry(ctx context.Context, source *Registry, from string) (all registryExport, err error) {
	if !strings.Contains(from, "://") {
		text, err := a.ReadDocument(ctx, from)
		if err != nil {
			return all, command.Hinted(err, "the source is a file, or a URL that starts with http:// or https://", command.ExitFailed)
		}
		if err := textfile.UnmarshalJSON(text, &all); err != nil || all.Subjects == nil {
			return all, errors.Join(fmt.Errorf("%s is not a file of 'polylog schema export'", from), err)
		}
		return all, nil
	}
	address, err := url.Parse(from)
	if err != nil {
		return all, command.Hinted(errors.New("the source is not a valid URL"), "give a password with --source-user", command.ExitUsage)
	}
	if password, ok := address.User.Password(); ok {
		source.User = address.User.Username() + ":" + password
	} else if source.User == "" {
		source.User = a.Getenv(sourceUserEnv, "")
	}
	address.User = nil // errors show the address
	source.Base = address.String()
	if all, err = source.export(ctx); err != nil {
		_, _, code := command.Explain(err)
		return all, command.Hinted(fmt.Errorf("the source registry: %w", err),
			"check the URL, which on Polylog's HTTP port ends in /v1/registry; "+
				"--source-user logs in, and --source-ca names a certificate authority", code)
	}
	return all, nil
}

// importPlan holds the changes that make this registry contain another one.
type importPlan struct {
	wanted, existing map[versionKey]*schemaVersion
	visited          map[versionKey]bool
	// steps lists the versions to register or delete, each after the versions that it references.
	steps []*schemaVersion
	// added counts the versions that do not exist here.
	added int
	// pruned lists the versions to delete permanently, each before the versions that it references.
	pruned []*schemaVersion
	// subjects lists the subjects and scopes that change.
	subjects []subjectChange
	// configured counts the subjects and scopes whose settings or associations change.
	configured int
	// readOnly is set if the source's global mode refuses changes.
	readOnly bool
}

// subjectChange holds what a subject or scope has here, and what it is to have.
type subjectChange struct{ own, wanted exportedSubject }

// report prints what the plan has changed, and warns of the versions that exist only here.
func (p *importPlan) report(out, warnings io.Writer, existing registryExport) error {
	for _, s := range existing.Subjects {
		for _, v := range s.Versions {
			if p.existing[v.key()] != nil && p.wanted[v.key()] == nil {
				fmt.Fprintf(warnings, "warning: version %d of %s is not in the source; --prune deletes it\n", v.Version, s.Name)
			}
		}
	}
	if p.readOnly {
		fmt.Fprintf(warnings, "warning: the registry is read-only, like its source; 'polylog schema config --mode %s' opens it\n", writableMode)
	}
	_, err := fmt.Fprintf(out, "%s imported, %d already present (%d updated), %d removed, %s changed\n",
		command.Plural(p.added, "version"), len(p.wanted)-p.added, len(p.steps)-p.added, len(p.pruned), command.Plural(p.configured, "setting"))
	return err
}

// reserveIDs makes each context continue after the source's highest id, even if that schema was
// deleted permanently. The API can raise that id only by importing a schema, which is deleted again.
func (c *Registry) reserveIDs(ctx context.Context, wanted registryExport) error {
	for _, scope := range wanted.Subjects {
		if scope.MaxID == 0 {
			continue
		}
		own, err := c.maxID(ctx, wanted, scope.Name)
		if err != nil {
			return err
		}
		if own >= scope.MaxID {
			continue
		}
		name := scope.Name + "_polylog-reserved-id"
		placeholder := schemaVersion{ID: scope.MaxID, Text: `{"type":"fixed","name":"ReservedID","size":1}`}
		if err := errors.Join(c.setMode(ctx, name, importMode),
			c.call(ctx, http.MethodPost, subjectPath(name)+"/versions", placeholder, nil),
			c.call(ctx, http.MethodDelete, subjectPath(name), nil, nil),
			c.call(ctx, http.MethodDelete, subjectPath(name)+"?permanent=true", nil, nil)); err != nil {
			return fmt.Errorf("reserving id %d with the temporary subject %s: %w", scope.MaxID, name, err)
		}
	}
	return nil
}

func (e registryExport) versionsByKey() map[versionKey]*schemaVersion {
	versions := map[versionKey]*schemaVersion{}
	for _, s := range e.Subjects {
		for i := range s.Versions {
			s.Versions[i].Subject = s.Name
			versions[s.Versions[i].key()] = &s.Versions[i]
		}
	}
	return versions
}

func planImport(wanted, existing registryExport, prune bool) (*importPlan, error) {
	p := &importPlan{wanted: wanted.versionsByKey(), existing: existing.versionsByKey(), visited: map[versionKey]bool{}}
	if prune {
		p.planPrune(existing)
	}
	changes := map[string]subjectChange{}
	for _, s := range existing.Subjects {
		change := subjectChange{own: s, wanted: s}
		if prune {
			change.wanted = exportedSubject{Name: s.Name}
		}
		changes[s.Name] = change
	}
	for _, s := range wanted.Subjects {
		for i := range s.Versions {
			if err := p.visit(&s.Versions[i]); err != nil {
				return nil, err
			}
		}
		own := changes[s.Name].own
		if s.Mode == importMode {
			s.Mode = ""
		}
		if !prune && len(s.Associations) == 0 && slices.ContainsFunc(s.Versions, func(v schemaVersion) bool { return !v.Deleted }) {
			s.Associations = own.Associations // they may have been created here
		}
		changes[s.Name], p.readOnly = subjectChange{own, s}, p.readOnly || s.Name == "" && isReadOnly(s.Mode)
	}
	p.selectChanges(changes)
	return p, nil
}

func isReadOnly(mode string) bool { return strings.HasPrefix(mode, "READONLY") }

// selectChanges fills p.subjects, scopes first. If anything changes, it includes the read-only
// scopes, which must be opened meanwhile.
func (p *importPlan) selectChanges(changes map[string]subjectChange) {
	changed := map[string]bool{}
	for _, v := range slices.Concat(p.steps, p.pruned) {
		changed[v.Subject] = true
	}
	for name, s := range changes {
		if !reflect.DeepEqual(s.own.Config, s.wanted.Config) || s.own.Mode != s.wanted.Mode ||
			!slices.Equal(s.own.Associations, s.wanted.Associations) {
			changed[name] = true
			p.configured++
		}
		if s.wanted.MaxID > s.own.MaxID {
			changed[name] = true
		}
	}
	for _, scopes := range [...]bool{true, false} {
		for _, name := range slices.Sorted(maps.Keys(changes)) {
			if s := changes[name]; isScope(name) == scopes && (changed[name] || scopes && len(changed) > 0 && isReadOnly(s.own.Mode)) {
				p.subjects = append(p.subjects, s)
			}
		}
	}
}

// visit plans a version after those that it references.
func (p *importPlan) visit(v *schemaVersion) error {
	if v == nil || p.visited[v.key()] {
		return nil
	}
	p.visited[v.key()] = true
	for _, ref := range v.References {
		if err := p.visit(p.wanted[v.target(ref)]); err != nil {
			return err
		}
	}
	switch own := p.existing[v.key()]; {
	case own == nil:
		p.added++
	case own.ID != v.ID:
		return fmt.Errorf("version %d of %s has id %d in the source, but %d here", v.Version, v.Subject, v.ID, own.ID)
	case own.Deleted == v.Deleted && own.Text == v.Text && slices.Equal(own.References, v.References) &&
		reflect.DeepEqual(own.Metadata, v.Metadata) && reflect.DeepEqual(own.RuleSet, v.RuleSet):
		return nil
	}
	p.steps = append(p.steps, v) // the server decides whether a different text is the same schema
	return nil
}

// run carries out the plan. The subjects get their final modes even if it fails.
func (p *importPlan) run(ctx context.Context, c *Registry, wanted registryExport) (err error) {
	defer c.Progress.Clear()
	opened := 0
	defer func() {
		for _, s := range slices.Backward(p.subjects[:opened]) {
			if failed := c.setMode(context.WithoutCancel(ctx), s.wanted.Name, s.wanted.Mode); failed != nil {
				err = errors.Join(err, fmt.Errorf("some subjects are left in mode %s; run the import again: %w", importMode, failed))
				return
			}
		}
	}()
	for i, s := range p.subjects {
		c.Progress.Show("preparing subject %d of %d", i+1, len(p.subjects))
		mode := importMode
		if isScope(s.wanted.Name) { // its other subjects stay usable
			mode = writableMode
		}
		if err := c.setMode(ctx, s.wanted.Name, mode); err != nil {
			return command.ErrorAbout("subject", s.wanted.Name, err)
		}
		opened++
		if err := s.prepare(ctx, c); err != nil {
			return err
		}
	}
	if err := p.pruneVersions(ctx, c); err != nil {
		return err
	}
	if err := p.copyVersions(ctx, c); err != nil {
		return err
	}
	for _, s := range p.subjects {
		if err := s.finish(ctx, c); err != nil {
			return err
		}
	}
	return c.reserveIDs(ctx, wanted)
}

// prepare removes what is outdated and could hinder the change of a subject's versions: an alias
// hides them, and an association prevents their deletion.
func (s subjectChange) prepare(ctx context.Context, c *Registry) error {
	for key := range s.own.Config {
		if s.wanted.Config[key] == nil {
			if err := c.call(ctx, http.MethodDelete, settingPath("config", s.own.Name), nil, nil); err != nil {
				return fmt.Errorf("removing the settings of %q: %w", s.own.Name, err)
			}
			break
		}
	}
	kept := func(v schemaVersion) bool {
		return !v.Deleted &&
			slices.ContainsFunc(s.wanted.Versions, func(w schemaVersion) bool { return !w.Deleted && w.Version == v.Version && w.ID == v.ID })
	}
	if slices.Equal(s.own.Associations, s.wanted.Associations) && slices.ContainsFunc(s.own.Versions, kept) {
		return nil
	}
	return c.dissociate(ctx, s.own)
}

// finish gives a subject its settings and associations.
func (s subjectChange) finish(ctx context.Context, c *Registry) error {
	if s.wanted.Config != nil && !reflect.DeepEqual(s.own.Config, s.wanted.Config) {
		if err := c.call(ctx, http.MethodPut, settingPath("config", s.wanted.Name), s.wanted.Config, nil); err != nil {
			return fmt.Errorf("the settings of %q: %w", s.wanted.Name, err)
		}
	}
	return c.associate(ctx, s.wanted)
}

// copyVersions registers all versions of the plan, and then deletes those that are deleted in
// the source, each before the versions that it references.
func (p *importPlan) copyVersions(ctx context.Context, c *Registry) error {
	for i, v := range p.steps {
		c.Progress.Show("importing version %d of %d", i+1, len(p.steps))
		if err := c.call(ctx, http.MethodPost, subjectPath(v.Subject)+"/versions", v, nil); err != nil {
			return fmt.Errorf("version %d of %s, with id %d: %w; %s imported before", v.Version, v.Subject, v.ID, err, command.Plural(i, "version"))
		}
	}
	for _, v := range slices.Backward(p.steps) {
		if !v.Deleted {
			continue
		}
		if err := c.call(ctx, http.MethodDelete, versionPath(v.Subject, v.Version), nil, nil); err != nil && !isNotFound(err) {
			return fmt.Errorf("deleting version %d of %s: %w", v.Version, v.Subject, err)
		}
	}
	return nil
}
