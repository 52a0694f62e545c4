package accesscmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) accessKeyCommand() *cobra.Command {
	return command.Noun("access-key", "Create, list and delete access keys for AWS clients", a.accessKeyCreate(), a.accessKeyList(),
		a.remove("delete ID...", "Delete access keys", "access-keys", "access key"))
}

func (a *app) accessKeyCreate() *cobra.Command {
	var c command.APIClient
	var n apitypes.NewAccessKey
	var given bool
	cmd := &cobra.Command{
		Use: "create USER", Short: "Create an access key, and show its secret once", Args: command.Args(1, 1),
		Long: "Create an access key for a user, and show its secret once, as environment variables for AWS clients.\n\n" +
			"Once any access key exists, every request to the AWS APIs must be signed.",
		Example: "  polylog access-key create app >> .env\n  polylog access-key create app --id 123456789012 --vhost 123456789012",
		RunE: func(cmd *cobra.Command, names []string) error {
			n.User = names[0]
			if given {
				secret, err := a.ReadPassword(cmd.Context())
				if err != nil {
					return command.Usage(err, cmd.CommandPath())
				}
				n.Secret = secret
			}
			var made apitypes.NewAccessKey
			if err := c.Ask(cmd.Context(), "POST", c.Path("access-keys", "", ""), n, &made); err != nil {
				return err
			}
			return a.Show(made, func(w io.Writer, _ bool) error {
				_, err := fmt.Fprintf(w, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", made.ID, made.Secret)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&n.ID, "id", "", "the id; generated if not given")
	cmd.Flags().BoolVar(&given, "secret", false, "read the secret from the first line of stdin; otherwise it is generated")
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func (a *app) accessKeyList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the access keys, without their secrets", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			keys := []apitypes.AccessKey{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("access-keys", "", ""), nil, &keys); err != nil {
				return err
			}
			return a.Show(keys, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, strings.Fields("ID USER VHOST CREATED")...)
				for _, k := range keys {
					t.Row(k.ID, k.User, k.Tenant, k.Created.Format(time.RFC3339))
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}
