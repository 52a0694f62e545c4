package schemacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/linediff"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// app is the receiver of this package's commands.
type app struct{ *command.Invocation }

// Command returns 'polylog schema'.
func Command(inv *command.Invocation) *cobra.Command {
	a := &app{inv}
	return command.Noun("schema", "Register, check and move Avro, Protobuf and JSON schemas",
		a.schemaList(), a.schemaGet(), a.schemaRegister(), a.schemaCheck(), a.schemaDiff(), a.schemaDelete(),
		a.schemaConfig(), a.schemaImport(), a.schemaExport())
}

func (a *app) schemaList() *cobra.Command {
	var c Registry
	var deleted bool
	cmd := &cobra.Command{
		Use: "list [SUBJECT]", Short: "List the subjects with their latest versions, or the versions of one subject", Args: command.Args(0, 1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			versions := []schemaVersion{}
			if len(args) == 0 {
				err = c.get(cmd.Context(), command.WithQuery("/schemas?latestOnly=true", "deleted", strconv.FormatBool(deleted)), &versions)
			} else {
				versions, err = c.versions(cmd.Context(), args[0], deleted)
			}
			if err != nil {
				return err
			}
			return a.Show(versions, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "SUBJECT", "VERSION", "ID", "TYPE", "STATE")
				for i := range versions {
					v := &versions[i]
					t.Row(v.Subject, v.Version, v.ID, v.Format, command.TextIf("deleted", v.Deleted))
				}
				return t.Flush()
			})
		},
	}
	cmd.Flags().BoolVar(&deleted, "deleted", false, "include soft-deleted versions")
	return a.FormatFlag(a.registryFlags(cmd, &c))
}

// versions returns the versions of a subject, in order.
func (c *Registry) versions(ctx context.Context, subject string, deleted bool) (versions []schemaVersion, err error) {
	var numbers, live []int32
	path := subjectPath(subject) + "/versions"
	if err := c.get(ctx, command.WithQuery(path, "deleted", strconv.FormatBool(deleted)), &numbers); err != nil {
		return nil, err
	}
	if err := c.getOptional(ctx, path, &live); err != nil { // not every registry marks deleted versions
		return nil, err
	}
	slices.Sort(numbers)
	for _, number := range numbers {
		v, err := c.version(ctx, subject, fmt.Sprint(number), true)
		if err != nil {
			return nil, err
		}
		v.Deleted = !slices.Contains(live, number)
		versions = append(versions, v)
	}
	return versions, nil
}

func (a *app) schemaGet() *cobra.Command {
	var c Registry
	var id int32
	cmd := &cobra.Command{
		Use: "get SUBJECT [VERSION] | --id ID", Short: "Print a schema; by default a subject's latest version", Args: command.Args(0, 2),
		Example: "  polylog schema get orders-value > order.avsc\n  polylog schema get --id 7 -o json",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var v schemaVersion
			switch {
			case (len(args) > 0) == (id != 0):
				return command.Usage(errors.New("give either a subject or --id"), cmd.CommandPath())
			case id != 0:
				v, err = c.schema(cmd.Context(), schema.Ref{ID: id}, "")
			default:
				v, err = c.version(cmd.Context(), args[0], append(args, latest)[1], len(args) == 2 && args[1] != latest)
			}
			if err != nil {
				return err
			}
			return a.Show(v, func(w io.Writer, _ bool) error {
				_, err := fmt.Fprintln(w, linediff.Indent(v.Text))
				return err
			})
		},
	}
	cmd.Flags().Int32Var(&id, "id", 0, "the id that records carry")
	return a.FormatFlag(a.registryFlags(cmd, &c))
}

func (a *app) schemaDiff() *cobra.Command {
	var c Registry
	cmd := &cobra.Command{
		Use: "diff SUBJECT [OLD [NEW]]", Short: "Compare two versions; by default the latest two", Args: command.Args(1, 3),
		Example: "  polylog schema diff orders-value\n  polylog schema diff orders-value 1 3",
		RunE: func(cmd *cobra.Command, args []string) error {
			numbers := slices.Concat(args[1:], []string{latest})
			if len(args) == 1 {
				var live []int32
				if err := c.get(cmd.Context(), subjectPath(args[0])+"/versions", &live); err != nil {
					return err
				}
				if len(live) < 2 {
					return fmt.Errorf("subject %s has only one version", args[0])
				}
				numbers = []string{fmt.Sprint(live[len(live)-2]), latest}
			}
			var texts [2]string
			var out strings.Builder
			for i, mark := range []string{"---", "+++"} {
				v, err := c.version(cmd.Context(), args[0], numbers[i], numbers[i] != latest)
				if err != nil {
					return err
				}
				fmt.Fprintf(&out, "%s %s version %d, id %d\n", mark, v.Subject, v.Version, v.ID)
				for _, ref := range v.References {
					texts[i] += fmt.Sprintf("reference %s: %s version %d\n", ref.Name, ref.Subject, ref.Version)
				}
				texts[i] += linediff.Indent(v.Text)
			}
			for _, line := range linediff.Compare(texts[0], texts[1]) {
				fmt.Fprintln(&out, line.Mark+line.Text)
			}
			_, err := io.WriteString(a.Out, out.String())
			return err
		},
	}
	return a.registryFlags(cmd, &c)
}

func (a *app) schemaDelete() *cobra.Command {
	var c Registry
	var permanent bool
	cmd := &cobra.Command{
		Use: "delete SUBJECT [VERSION]", Short: "Delete a subject, or one version", Args: command.Args(1, 2),
		Long: "Delete a subject, or one version.\n\n" +
			"Records that carry the id stay readable, until the same command is run again with --permanent.",
		RunE: func(cmd *cobra.Command, args []string) error {
			path, what := subjectPath(args[0]), "subject "+args[0]
			if len(args) == 2 {
				if args[1] == "" { // its path would name the whole subject
					return command.Usage(errors.New("the version is empty; is a variable not set?"), cmd.CommandPath())
				}
				path, what = versionPath(args[0], args[1]), "version "+args[1]+" of "+args[0]
			}
			if err := c.call(cmd.Context(), http.MethodDelete,
				command.WithQuery(path, "permanent", strconv.FormatBool(permanent)), nil, nil); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "%s deleted%s\n", what, command.TextIf(" permanently", permanent))
			return err
		},
	}
	cmd.Flags().BoolVar(&permanent, "permanent", false, "remove what was deleted before; records that carry its id can no longer be decoded")
	return a.registryFlags(cmd, &c)
}

// schemaSettings are the flags of schema config.
type schemaSettings struct {
	level, policy, mode, alias string
	normalize, reset           bool
}

func (a *app) schemaConfig() *cobra.Command {
	var c Registry
	var s schemaSettings
	cmd := &cobra.Command{
		Use:     "config [SUBJECT]",
		Short:   "Show or change the settings of a subject, or the global ones",
		Args:    cobra.MatchAll(command.Args(0, 1), noEmptySubject),
		Example: "  polylog schema config orders-value --compatibility FULL_TRANSITIVE\n  polylog schema config --mode READONLY",
		RunE: func(cmd *cobra.Command, args []string) error {
			subject, settings := append(args, "")[0], map[string]any{}
			if err := s.apply(cmd, &c, subject); err != nil {
				return err
			}
			for _, setting := range []string{"config", "mode"} {
				if err := c.get(cmd.Context(), settingPath(setting, subject)+"?defaultToGlobal=true", &settings); err != nil {
					return err
				}
			}
			return a.Show(settings, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "SETTING", "VALUE")
				for _, name := range slices.Sorted(maps.Keys(settings)) {
					t.Row(name, settings[name])
				}
				return t.Flush()
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.level, "compatibility", "", "NONE, BACKWARD, FORWARD or FULL; with _TRANSITIVE, all versions are checked instead of the latest")
	f.StringVar(&s.policy, "policy", "", "STRICT, or LENIENT to let JSON Schemas add and remove optional properties")
	f.StringVar(&s.mode, "mode", "", "READWRITE, READONLY or READONLY_OVERRIDE")
	f.StringVar(&s.alias, "alias", "", "the subject that this one stands for; empty for none")
	f.BoolVar(&s.normalize, "normalize", false, "ignore the order of keys, imports and options when comparing texts")
	f.BoolVar(&s.reset, "reset", false, "first remove all settings, so that they are inherited")
	command.CompleteWords(cmd, "compatibility", "NONE", "BACKWARD", "BACKWARD_TRANSITIVE",
		"FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE")
	return a.FormatFlag(a.registryFlags(cmd, &c))
}

// noEmptySubject keeps an unset shell variable from selecting the global settings.
func noEmptySubject(cmd *cobra.Command, args []string) error {
	return command.Args(len(args), -1)(cmd, args)
}

// apply makes the changes that the flags ask for.
func (s *schemaSettings) apply(cmd *cobra.Command, c *Registry, subject string) error {
	ctx, update := cmd.Context(), map[string]any{}
	for _, setting := range []string{"mode", "config"} {
		if !s.reset {
			break
		}
		if err := c.call(ctx, http.MethodDelete, settingPath(setting, subject), nil, nil); err != nil && !isNotFound(err) {
			return err
		}
	}
	for _, f := range []struct {
		flag, field string
		value       any
	}{
		{"compatibility", "compatibility", s.level},
		{"policy", "compatibilityPolicy", s.policy},
		{"alias", "alias", s.alias},
		{"normalize", "normalize", s.normalize},
	} {
		if cmd.Flags().Changed(f.flag) {
			update[f.field] = f.value
		}
	}
	// A read-only subject refuses a new configuration, so its mode is lifted first and set last.
	lifts := strings.EqualFold(s.mode, "READWRITE")
	if lifts {
		if err := c.setMode(ctx, subject, s.mode); err != nil {
			return err
		}
	}
	if len(update) > 0 {
		if err := c.call(ctx, http.MethodPut, settingPath("config", subject), update, nil); err != nil {
			return err
		}
	}
	if s.mode == "" || lifts {
		return nil
	}
	return c.setMode(ctx, subject, s.mode)
}

// setMode sets a subject's mode, or removes it if mode is empty.
func (c *Registry) setMode(ctx context.Context, subject, mode string) error {
	if mode == "" {
		return c.call(ctx, http.MethodDelete, settingPath("mode", subject), nil, nil)
	}
	return c.call(ctx, http.MethodPut, settingPath("mode", subject)+"?force=true", map[string]string{"mode": mode}, nil)
}
