package schemacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// schemaFile holds the flags that describe a schema in a file.
type schemaFile struct {
	format     string
	references []string
	normalize  bool
}

func (s *schemaFile) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&s.format, "type", "t", "", "avro, protobuf or json; by default from the file's name: .avsc, .proto or .json")
	f.StringArrayVarP(&s.references, "reference", "r", nil, "an imported schema, NAME=SUBJECT or NAME=SUBJECT@VERSION; can be given several times")
	f.BoolVar(&s.normalize, "normalize", false, "ignore the order of keys, imports and options")
	command.CompleteWords(cmd, "type", "avro", "protobuf", "json")
}

// schemaFormats maps the values of --type, and the extensions of files, to formats.
var schemaFormats = map[string]schema.Format{
	"avro":     schema.Avro,
	".avsc":    schema.Avro,
	"protobuf": schema.Protobuf,
	".proto":   schema.Protobuf,
	"json":     schema.JSON,
	".json":    schema.JSON,
}

// readSchema returns the request for the schema in a file, or on stdin for "-".
func (a *app) readSchema(cmd *cobra.Command, s *schemaFile, name string) (v schemaVersion, err error) {
	if s.format == "" {
		s.format = filepath.Ext(name)
	}
	v.Format = schemaFormats[strings.ToLower(s.format)]
	if v.Format == "" {
		return v, command.Usage(fmt.Errorf("the type of %s is not known: give --type avro, protobuf or json", name), cmd.CommandPath())
	}
	for _, text := range s.references {
		ref := schemaReference{Version: -1}
		ref.Name, ref.Subject, _ = strings.Cut(text, "=")
		if ref.Name == "" || ref.Subject == "" {
			return v, command.Usage(fmt.Errorf("--reference %q is not NAME=SUBJECT or NAME=SUBJECT@VERSION", text), cmd.CommandPath())
		}
		if at := strings.LastIndexByte(ref.Subject, '@'); at > 0 {
			if number, err := strconv.ParseInt(ref.Subject[at+1:], 10, 32); err == nil {
				ref.Subject, ref.Version = ref.Subject[:at], int32(number)
			}
		}
		v.References = append(v.References, ref)
	}
	text, err := a.ReadDocument(cmd.Context(), name)
	v.Text = string(text)
	return v, err
}

// warnOfSchema prints the faults that the registry tolerates in a schema. Its API has no place for them.
func (a *app) warnOfSchema(ctx context.Context, c *Registry, subject string, v schemaVersion) {
	v.Subject = subject
	if compiled, err := c.compile(ctx, &v); err == nil { // the registry's own verdict has been reported
		for _, warning := range compiled.Warnings() {
			fmt.Fprintf(a.Err, "warning: %s\n", warning)
		}
	}
}

func (a *app) schemaRegister() *cobra.Command {
	var c Registry
	var file schemaFile
	cmd := &cobra.Command{
		Use: "register SUBJECT FILE", Short: "Add a schema to a subject, unless the subject has it", Args: command.Args(2, 2),
		Example: "  polylog schema register orders-value order.avsc\n" +
			"  polylog schema register orders-value order.proto --reference address.proto=address",
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := a.readSchema(cmd, &file, args[1])
			if err != nil {
				return err
			}
			path := command.WithQuery(subjectPath(args[0])+"/versions", "normalize", strconv.FormatBool(file.normalize))
			if err := c.call(cmd.Context(), http.MethodPost, path, v, &v); err != nil {
				return fmt.Errorf("%s: %w", args[1], err)
			}
			a.warnOfSchema(cmd.Context(), &c, args[0], v)
			return a.Show(v, func(w io.Writer, _ bool) error {
				_, err := fmt.Fprintf(w, "%s is version %d of %s, with id %d\n", args[1], v.Version, v.Subject, v.ID)
				return err
			})
		},
	}
	file.flags(cmd)
	return a.FormatFlag(a.registryFlags(cmd, &c))
}

func (a *app) schemaCheck() *cobra.Command {
	var c Registry
	var file schemaFile
	cmd := &cobra.Command{
		Use: "check SUBJECT FILE", Short: "Check whether a subject would accept a schema; exit with 5 if not", Args: command.Args(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := a.readSchema(cmd, &file, args[1])
			if err != nil {
				return err
			}
			var result struct {
				Compatible bool     `json:"is_compatible" yaml:"is_compatible"`
				Messages   []string `json:"messages" yaml:"messages"`
			}
			path := command.WithQuery("/compatibility"+subjectPath(args[0])+"/versions?verbose=true",
				"normalize", strconv.FormatBool(file.normalize))
			if err := c.call(cmd.Context(), http.MethodPost, path, v, &result); err != nil {
				return fmt.Errorf("%s: %w", args[1], err)
			}
			a.warnOfSchema(cmd.Context(), &c, args[0], v)
			if _, err := c.version(cmd.Context(), args[0], latest, false); isNotFound(err) {
				fmt.Fprintf(a.Err, "warning: the subject %s does not exist, so any valid schema is compatible\n", args[0])
			}
			err = a.Show(result, func(w io.Writer, _ bool) error {
				lines := result.Messages
				if result.Compatible {
					lines = []string{args[1] + " is compatible with " + args[0]}
				}
				_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
				return err
			})
			if err != nil || result.Compatible {
				return err
			}
			return command.Hinted(errors.New(args[1]+" is not compatible with "+args[0]), "", command.ExitRefused)
		},
	}
	file.flags(cmd)
	return a.FormatFlag(a.registryFlags(cmd, &c))
}
