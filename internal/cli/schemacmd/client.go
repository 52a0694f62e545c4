package schemacmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/record/schema"
	subjects "github.com/polylog-mq/polylog/internal/state/subject"
)

// Registry calls a schema registry's REST API.
type Registry struct {
	command.APIClient
	// foreign is set for a registry that is given by its own URL, and need not be Polylog's.
	foreign bool
}

// schemaVersion is a schema, or a version of a subject, as the REST API writes it.
type schemaVersion struct {
	Subject    string            `json:"subject,omitempty" yaml:"subject,omitempty"`
	Version    int32             `json:"version,omitempty" yaml:"version,omitempty"`
	ID         int32             `json:"id,omitempty" yaml:"id,omitempty"`
	GUID       string            `json:"guid,omitempty" yaml:"guid,omitempty"`
	Format     schema.Format     `json:"schemaType,omitempty" yaml:"schemaType,omitempty"`
	References []schemaReference `json:"references,omitempty" yaml:"references,omitempty"`
	Metadata   map[string]any    `json:"metadata,omitempty" yaml:"metadata,omitempty"`
	RuleSet    map[string]any    `json:"ruleSet,omitempty" yaml:"ruleSet,omitempty"`
	Text       string            `json:"schema" yaml:"schema"`
	Deleted    bool              `json:"deleted,omitempty" yaml:"deleted,omitempty"`
}

// schemaReference names a version that a schema imports.
type schemaReference struct {
	Name    string `json:"name" yaml:"name"`
	Subject string `json:"subject" yaml:"subject"`
	Version int32  `json:"version" yaml:"version"`
}

// latest is the REST API's name for a subject's highest version.
const latest = "latest"

// registryFlags adds the flags of the schema commands.
func (a *app) registryFlags(cmd *cobra.Command, c *Registry) *cobra.Command {
	c.KeepAlive = true
	command.VhostFlag(a.APIFlags(cmd, &c.APIClient), &c.APIClient)
	cmd.Flags().Lookup("user").Usage = "name:password; also " + command.UserEnv + ". Not needed on the server's machine"
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
		c.Limit = command.CompletionTimeout
		if len(args) > 0 || c.get(cmd.Context(), "/subjects", &names) != nil {
			return nil, cobra.ShellCompDirectiveDefault
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
	return cmd
}

func subjectPath(subject string) string { return "/subjects/" + url.PathEscape(subject) }

func versionPath[V string | int32](subject string, version V) string {
	return subjectPath(subject) + "/versions/" + url.PathEscape(fmt.Sprint(version))
}

// settingPath returns the path of a subject's "config" or "mode", or of the global one for "".
func settingPath(setting, subject string) string {
	if subject == "" {
		return "/" + setting
	}
	return "/" + setting + "/" + url.PathEscape(subject)
}

// call sends a request and decodes the response into the last argument, unless that is nil.
func (c *Registry) call(ctx context.Context, method, path string, body, into any) error {
	if !c.foreign {
		if c.Tenant != "" && c.Tenant != "/" {
			path = command.WithQuery(path, "tenant", c.Tenant)
		}
		path = "/v1/registry" + path
	}
	ctx, cancel := context.WithTimeout(ctx, c.Limit)
	defer cancel()
	answer, err := c.Send(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	got, err := io.ReadAll(io.LimitReader(answer.Body, command.MaxResponse))
	switch {
	case err != nil:
		return fmt.Errorf("reading the response: %w", err)
	case answer.StatusCode/100 != 2:
		return registryRefusal(answer, got)
	case into == nil:
		return nil
	}
	if err := json.Unmarshal(got, into); err != nil {
		return fmt.Errorf("%s does not respond like a schema registry: %w", c.Base, err)
	}
	return nil
}

func (c *Registry) get(ctx context.Context, path string, into any) error {
	return c.call(ctx, http.MethodGet, path, nil, into)
}

// getOptional is like get, but succeeds if the object does not exist.
func (c *Registry) getOptional(ctx context.Context, path string, into any) error {
	if err := c.get(ctx, path, into); !isNotFound(err) {
		return err
	}
	return nil
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[command.HintedError](err)
	return ok && e.Code == command.ExitNotFound
}

// registryHints maps the API's error codes to advice for the user.
var registryHints = map[int]string{
	40101: "log in with --user name:password",
	40401: "'polylog schema list' shows the existing ones, 'polylog schema register' creates one",
	40402: "'polylog schema list SUBJECT' shows the versions",
	40404: "--permanent deletes it permanently",
	40406: "--permanent deletes it permanently",
	409:   "'polylog schema check' lists the differences, 'polylog schema config SUBJECT --compatibility LEVEL' changes the rule",
}

// registryRefusal converts an error response to an error with a hint and an exit code.
func registryRefusal(answer *http.Response, body []byte) error {
	var f struct {
		Code    int `json:"error_code"`
		Message string
	}
	if json.Unmarshal(body, &f) != nil || f.Message == "" {
		if bytes.HasPrefix(bytes.TrimSpace(body), []byte("<")) {
			body = []byte("a web page, not a schema registry's response")
		}
		return command.RefusedBy(answer, body)
	}
	e := command.Hinted(errors.New(f.Message), registryHints[f.Code], command.ExitRefused)
	if answer.StatusCode == http.StatusNotFound {
		e.Code = command.ExitNotFound
	}
	return e
}

// version returns a version of a subject, by its number or as latest.
func (c *Registry) version(ctx context.Context, subject, version string, deleted bool) (v schemaVersion, err error) {
	err = c.get(ctx, command.WithQuery(versionPath(subject, version), "deleted", strconv.FormatBool(deleted)), &v)
	v.Format = cmp.Or(v.Format, schema.Avro)
	return v, err
}

// schema returns the schema that a record names. The subject selects the context of an id.
func (c *Registry) schema(ctx context.Context, ref schema.Ref, subject string) (v schemaVersion, err error) {
	path := command.WithQuery(fmt.Sprint("/schemas/ids/", ref.ID), "subject", subject)
	if ref.HasGUID {
		path = "/schemas/guids/" + ref.UUID()
	}
	v.ID = ref.ID
	err = c.get(ctx, path, &v)
	return v, err
}

// compile fetches a schema's references and compiles it.
func (c *Registry) compile(ctx context.Context, v *schemaVersion) (*schema.Compiled, error) {
	source, err := c.source(ctx, v, map[versionKey]schema.Source{})
	if err != nil {
		return nil, err
	}
	return schema.Compile(source, schema.Options{Lenient: true})
}

// source returns a schema with its references. fetched holds the versions that were seen before.
func (c *Registry) source(ctx context.Context, v *schemaVersion, fetched map[versionKey]schema.Source) (schema.Source, error) {
	source := schema.Source{Format: cmp.Or(v.Format, schema.Avro), Text: v.Text}
	for _, ref := range v.References {
		key := v.target(ref)
		if _, ok := fetched[key]; !ok {
			if len(fetched) == schema.MaxReferences {
				return source, fmt.Errorf("the schema has more than %d references", schema.MaxReferences)
			}
			fetched[key] = schema.Source{} // ends a cycle
			target, err := c.version(ctx, key.subject, fmt.Sprint(key.version), true)
			if err == nil {
				fetched[key], err = c.source(ctx, &target, fetched)
			}
			if err != nil {
				return source, command.ErrorAbout("reference", ref.Name, err)
			}
		}
		source.References = append(source.References, schema.Reference{Name: ref.Name, Source: fetched[key]})
	}
	return source, nil
}

// versionKey identifies a version of a subject.
type versionKey struct {
	subject string
	version int32
}

func (v *schemaVersion) key() versionKey { return versionKey{v.Subject, v.Version} }

// target returns the version that one of v's references names. A reference without a context is
// in v's context.
func (v *schemaVersion) target(ref schemaReference) versionKey {
	return versionKey{subjects.ParseName(ref.Subject, subjects.ParseName(v.Subject, "").Context).String(), ref.Version}
}
