package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) tokenCommand() *cobra.Command {
	return noun("token", "Create, list and delete the tokens with which scripts use the HTTP API", a.tokenCreate(), a.tokenList(),
		a.remove("delete ID...", "Delete tokens", "tokens", "token"))
}

func (a *App) tokenCreate() *cobra.Command {
	var c adminClient
	var n apitypes.NewToken
	var lifetime time.Duration
	cmd := &cobra.Command{
		Use: "create USER", Short: "Create a token and print it once", Args: arguments(1, 1),
		Long: "Create a token with the rights of a user and print it once.\n\n" +
			"Send it as 'Authorization: Bearer TOKEN', or as the user's password. It works over HTTP only.",
		Example: "  polylog token create deploy --lifetime 720h --note 'release pipeline'",
		RunE: func(cmd *cobra.Command, names []string) error {
			if n.User = names[0]; lifetime != 0 {
				n.Expires = time.Now().Add(lifetime)
			}
			var made apitypes.Token
			if err := c.ask(cmd.Context(), "POST", c.path("tokens", "", ""), n, &made); err != nil {
				return err
			}
			return a.show(made, func(w io.Writer, _ bool) error {
				_, err := fmt.Fprintln(w, made.Secret)
				return err
			})
		},
	}
	cmd.Flags().DurationVar(&lifetime, "lifetime", 0, "how long the token is valid; 0: until it is deleted")
	cmd.Flags().StringVar(&n.Note, "note", "", "what the token is for")
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func (a *App) tokenList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the tokens, without their secrets", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			tokens := []apitypes.Token{}
			if err := c.ask(cmd.Context(), "GET", c.path("tokens", "", ""), nil, &tokens); err != nil {
				return err
			}
			return a.show(tokens, func(w io.Writer, _ bool) error {
				t := newTable(w, "ID", "USER", "CREATED", "EXPIRES", "NOTE")
				for _, x := range tokens {
					expires := "never"
					if !x.Expires.IsZero() {
						expires = x.Expires.Format(time.RFC3339)
					}
					t.row(x.ID, x.User, x.Created.Format(time.RFC3339), expires, x.Note)
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}
