package accesscmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) tokenCommand() *cobra.Command {
	return command.Noun("token", "Create, list and delete the tokens with which scripts use the HTTP API", a.tokenCreate(), a.tokenList(),
		a.remove("delete ID...", "Delete tokens", "tokens", "token"))
}

func (a *app) tokenCreate() *cobra.Command {
	var c command.APIClient
	var n apitypes.NewToken
	var lifetime time.Duration
	cmd := &cobra.Command{
		Use: "create USER", Short: "Create a token and print it once", Args: command.Args(1, 1),
		Long: "Create a token with the rights of a user and print it once.\n\n" +
			"Send it as 'Authorization: Bearer TOKEN', or as the user's password. It works over HTTP only.",
		Example: "  polylog token create deploy --lifetime 720h --note 'release pipeline'",
		RunE: func(cmd *cobra.Command, names []string) error {
			n.User = names[0]
			if lifetime != 0 {
				n.Expires = time.Now().Add(lifetime)
			}
			var made apitypes.Token
			if err := c.Ask(cmd.Context(), "POST", c.Path("tokens", "", ""), n, &made); err != nil {
				return err
			}
			return a.Show(made, func(w io.Writer, _ bool) error {
				_, err := fmt.Fprintln(w, made.Secret)
				return err
			})
		},
	}
	cmd.Flags().DurationVar(&lifetime, "lifetime", 0, "how long the token is valid; 0: until it is deleted")
	cmd.Flags().StringVar(&n.Note, "note", "", "what the token is for")
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func (a *app) tokenList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the tokens, without their secrets", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			tokens := []apitypes.Token{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("tokens", "", ""), nil, &tokens); err != nil {
				return err
			}
			return a.Show(tokens, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "ID", "USER", "CREATED", "EXPIRES", "NOTE")
				for _, x := range tokens {
					expires := "never"
					if !x.Expires.IsZero() {
						expires = x.Expires.Format(time.RFC3339)
					}
					t.Row(x.ID, x.User, x.Created.Format(time.RFC3339), expires, x.Note)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}
