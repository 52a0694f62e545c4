package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/secret"
	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/duration"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// mirrorFlags holds the flags of 'mirror create'.
type mirrorFlags struct {
	mirror                             apitypes.NewMirror
	user, ca, cert, key                string
	tls                                bool
	registry, registryUser, registryCA string
	retention, rate                    string
	interval                           time.Duration
}

func (m *mirrorFlags) register(f *pflag.FlagSet) {
	f.StringSliceVar(&m.mirror.From, "from", nil, "the source's bootstrap servers as host:port, or the HTTP URLs of another Polylog")
	f.StringVar(&m.mirror.Topics, "topics", ".*", "a regular expression for the whole names of the topics to copy")
	f.StringVar(&m.mirror.Groups, "groups", ".*", "the same for the groups whose offsets are copied; '' for none")
	f.BoolVar(&m.mirror.FillGroups, "fill-groups", false, "give groups that are in use here the source's offsets for the partitions in which they have none")
	f.BoolVar(&m.mirror.ACLs, "acls", false, "also copy the source's ACLs; needs --acl-users")
	f.StringVar(&m.mirror.ACLUsers, "acl-users", "", "a regular expression for the users here to whom copied ACLs may grant rights; '.*' for all")
	f.StringVar(&m.user, "from-user", "", "name:password at the source, where the password may be a reference like ${env:NAME}; also "+command.FromUserEnv)
	f.StringVar(&m.mirror.Mechanism, "from-mechanism", "", "PLAIN (the default with a user), SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM")
	f.BoolVar(&m.tls, "from-tls", false, "connect to the source with TLS")
	f.StringVar(&m.ca, "from-ca", "", "PEM file of the source's certificate authorities; implies --from-tls")
	f.StringVar(&m.cert, "from-cert", "", "PEM file of a client certificate for the source; implies --from-tls")
	f.StringVar(&m.key, "from-key", "", "PEM file of that certificate's key, or a reference to a secret")
	f.StringVar(&m.registry, "registry", "", "the URL of the source's schema registry, to copy its schemas with their ids")
	f.StringVar(&m.registryUser, "registry-user", "", "name:password for that registry; also "+command.RegistryUserEnv)
	f.StringVar(&m.registryCA, "registry-ca", "", "PEM file of that registry's certificate authorities")
	f.StringVar(&m.retention, "retention", "", "keep records for this long, such as 30d, or 'forever'; default: as long as the source")
	f.StringVar(&m.rate, "max-rate", "", "the most that each node fetches in a second, such as 20MiB")
	f.DurationVar(&m.interval, "interval", 0, "how often topics are listed and offsets are copied (default 5s)")
	f.BoolVar(&m.mirror.Replace, "replace", false, "replace the whole definition of an existing mirror, which keeps its topics")
	f.BoolVar(&m.mirror.DryRun, "dry-run", false, "check the source and show what would be copied")
}

func (a *app) mirrorCreate() *cobra.Command {
	var c command.APIClient
	var flags mirrorFlags
	cmd := &cobra.Command{
		Use: "create NAME --from HOST:PORT", Short: "Start to copy another cluster", Args: command.Args(1, 1),
		Long: "Copy topics with the same offsets, their settings and the offsets of groups, and keep following the source.\n" +
			"The source is only read. Clients can read the copies at once, and write to them after 'mirror promote'.",
		Example: "  polylog mirror create old --from kafka1:9092 --topics 'orders.*' --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := a.newMirror(cmd.Context(), &flags)
			if err != nil {
				return command.Hinted(err, "see 'polylog mirror create --help'", command.ExitUsage)
			}
			var plan apitypes.MirrorPlan
			if err := c.Ask(cmd.Context(), "PUT", c.Path("mirrors", args[0], ""), m, &plan); err != nil {
				return err
			}
			return a.Show(plan, func(w io.Writer, _ bool) error { return showMirrorPlan(w, args[0], m, &plan) })
		},
	}
	flags.register(cmd.Flags())
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// newMirror turns the flags into a request, with the content of the files that they name.
func (a *app) newMirror(ctx context.Context, f *mirrorFlags) (_ *apitypes.NewMirror, err error) {
	m := &f.mirror
	if len(m.From) == 0 {
		return nil, errors.New("--from must name the source")
	}
	read := func(name string) string {
		var text []byte
		if name != "" && err == nil {
			text, err = a.ReadDocument(ctx, name)
		}
		return string(text)
	}
	m.User, m.Password, _ = strings.Cut(cmp.Or(f.user, a.Getenv(command.FromUserEnv, "")), ":")
	if f.tls || f.ca+f.cert+f.key != "" {
		m.TLS = &apitypes.MirrorTLS{CA: read(f.ca), Cert: read(f.cert), Key: f.key}
		if !secret.IsReference(f.key) {
			m.TLS.Key = read(f.key)
		}
	}
	if f.registry != "" {
		m.Registry = &apitypes.MirrorRegistry{URL: f.registry, TLS: &apitypes.MirrorTLS{CA: read(f.registryCA)}}
		m.Registry.User, m.Registry.Password, _ = strings.Cut(cmp.Or(f.registryUser, a.Getenv(command.RegistryUserEnv, "")), ":")
	}
	if err != nil {
		return nil, err
	}
	m.IntervalMs = f.interval.Milliseconds()
	if m.IntervalMs == 0 && f.interval != 0 {
		return nil, fmt.Errorf("--interval must be at least %v", mirror.MinInterval)
	}
	if f.rate != "" {
		rate, err := config.ParseSize(f.rate)
		m.BytesPerSecond = int64(rate)
		if err != nil {
			return nil, fmt.Errorf("--max-rate: %w", err)
		}
	}
	switch retention, err := duration.Parse(f.retention); {
	case f.retention == "":
	case f.retention == "forever":
		m.RetentionMs = -1
	case err != nil || retention < time.Millisecond:
		return nil, fmt.Errorf("--retention %q is neither a positive duration, such as 30d, nor 'forever'", f.retention)
	default:
		m.RetentionMs = retention.Milliseconds()
	}
	return m, nil
}

func showMirrorPlan(w io.Writer, name string, m *apitypes.NewMirror, plan *apitypes.MirrorPlan) error {
	if len(plan.Topics) > 0 {
		t := command.NewTable(w, "TOPIC", "PARTITIONS", "RECORDS")
		for _, x := range plan.Topics {
			t.Row(x.Name, x.Partitions, x.Records)
		}
		if err := t.Flush(); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	what := []string{command.Plural(len(plan.Topics), "topic"), "the offsets of " + command.Plural(plan.Groups, "group")}
	if m.Registry != nil {
		what = append(what, command.Plural(plan.Subjects, "subject"))
	}
	if m.ACLs {
		what = append(what, command.Plural(plan.ACLs, "ACL"))
	}
	outcome := "created; it copies"
	switch {
	case m.DryRun:
		outcome = "would copy"
	case m.Replace:
		outcome = "replaced; it copies"
	}
	t := command.NewTable(w, "mirror", fmt.Sprintf("%s %s %s", name, outcome, strings.Join(what, ", ")))
	if len(plan.Topics)+len(plan.Skipped) == 0 {
		t.Row("warning", "no topic matches --topics, or the source hides its topics from a user who may not describe them")
	}
	for _, warning := range plan.Warnings {
		t.Row("warning", warning)
	}
	showHeldBack(t, plan.HeldBack)
	return flushWithSkipped(t, plan.Skipped)
}
