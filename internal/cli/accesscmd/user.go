package accesscmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) vhostCommand() *cobra.Command {
	return command.Noun("vhost", "Create, list and delete vhosts", a.vhostCreate(), a.vhostList(),
		a.remove("delete NAME...", "Delete vhosts and everything in them", "tenants", "vhost"),
		a.protect("protect NAME...", "Protect vhosts from deletion", "PUT", "protected"),
		a.protect("unprotect NAME...", "Remove the deletion protection of vhosts", "DELETE", "no longer protected"))
}

// protect returns the command 'vhost protect' or 'vhost unprotect'.
func (a *app) protect(use, short, method, done string) *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: use, Short: short, Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := c.Ask(cmd.Context(), method, c.Path("tenants", name, "protection"), nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "vhost %s is %s\n", name, done)
			}
			return nil
		},
	}
	return a.APIFlags(cmd, &c)
}

func (a *app) vhostCreate() *cobra.Command {
	var c command.APIClient
	var t apitypes.Tenant
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a vhost, or change its description and tags", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			t.Name = names[0]
			if err := c.Ask(cmd.Context(), "PUT", c.Path("tenants", t.Name, ""), t, nil); err != nil {
				return err
			}
			fmt.Fprint(a.Out, c.Declared("vhost", t.Name, "changed"))
			return nil
		},
	}
	cmd.Flags().StringVar(&t.Description, "description", "", "a description of the vhost")
	cmd.Flags().StringVar(&t.QueueType, "queue-type", "", "the type of queues that are declared without one: classic, quorum or stream")
	cmd.Flags().StringVar(&t.Tags, "tags", "", "tags, separated by commas")
	return a.APIFlags(cmd, &c)
}

func (a *app) vhostList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all vhosts", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			tenants := []apitypes.Tenant{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("tenants", "", ""), nil, &tenants); err != nil {
				return err
			}
			return a.Show(tenants, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "NAME", "DESCRIPTION", "TAGS", "QUEUE-TYPE", "PROTECTED")
				for _, v := range tenants {
					t.Row(v.Name, v.Description, v.Tags, v.QueueType, command.TextIf("yes", v.Protected))
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// remove returns a command that deletes objects by name.
func (a *app) remove(use, short, noun, what string) *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: use, Short: short, Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := c.Ask(cmd.Context(), "DELETE", c.Path(noun, name, ""), nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "%s %s deleted\n", what, name)
			}
			return nil
		},
	}
	return a.APIFlags(cmd, &c)
}

func (a *app) userCommand() *cobra.Command {
	return command.Noun("user", "Create, list and delete users", a.userCreate(), a.userList(),
		a.remove("delete NAME...", "Delete users with their permissions", "users", "user"))
}

func (a *app) userCreate() *cobra.Command {
	var c command.APIClient
	var n apitypes.NewUser
	var keep bool
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a user, or change a user's password and tags", Args: command.Args(1, 1),
		Long: "Create a user, or change a user's password and tags.\n\nThe password is read from the first line of stdin. " +
			"An existing user keeps its tags\nunless --tag is given; --tag '' removes them.",
		Example: "  echo secret | polylog user create app\n" +
			"  polylog permission set app --configure '^app-' --write '.*' --read '.*'",
		RunE: func(cmd *cobra.Command, names []string) error {
			if !keep {
				password, err := a.ReadPassword(cmd.Context())
				if err != nil {
					return command.Usage(err, cmd.CommandPath())
				}
				n.Password = &password
			}
			if err := c.Ask(cmd.Context(), "PUT", c.Path("users", names[0], ""), n, nil); err != nil {
				return err
			}
			fmt.Fprint(a.Out, c.Declared("user", names[0], "changed"))
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&n.Tags, "tag", nil, "a tag, such as administrator; can be given several times")
	cmd.Flags().BoolVar(&keep, "keep-password", false, "keep the current password instead of reading one")
	return a.APIFlags(cmd, &c)
}

func (a *app) userList() *cobra.Command {
	return a.users("list", "List all users", func(w io.Writer, users []apitypes.User) error {
		t := command.NewTable(w, "NAME", "TAGS", "VHOSTS", "LOGIN")
		for _, u := range users {
			var vhosts []string
			for _, p := range u.Permissions {
				vhosts = append(vhosts, p.Tenant)
			}
			t.Row(u.Name, strings.Join(u.Tags, ","), strings.Join(vhosts, ","), u.Login)
		}
		return t.Flush()
	})
}

// users returns a command that fetches all users and prints them.
func (a *app) users(use, short string, people func(io.Writer, []apitypes.User) error) *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: use, Short: short, Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			users := []apitypes.User{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("users", "", ""), nil, &users); err != nil {
				return err
			}
			return a.Show(users, func(w io.Writer, _ bool) error { return people(w, users) })
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func (a *app) permissionClear() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "clear USER", Short: "Remove a user's permissions in a vhost", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := c.Ask(cmd.Context(), "DELETE", c.Path("users", names[0], "permission"), nil, nil); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "permissions of user %s cleared in vhost %s\n", names[0], c.Tenant)
			return nil
		},
	}
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}
