package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) vhostCommand() *cobra.Command {
	return noun("vhost", "Create, list and delete vhosts", a.vhostCreate(), a.vhostList(),
		a.remove("delete NAME...", "Delete vhosts and everything in them", "tenants", "vhost"),
		a.protect("protect NAME...", "Protect vhosts from deletion", "PUT", "protected"),
		a.protect("unprotect NAME...", "Remove the deletion protection of vhosts", "DELETE", "no longer protected"))
}

// protect returns the command 'vhost protect' or 'vhost unprotect'.
func (a *App) protect(use, short, method, done string) *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: use, Short: short, Args: arguments(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := c.ask(cmd.Context(), method, c.path("tenants", name, "protection"), nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "vhost %s is %s\n", name, done)
			}
			return nil
		},
	}
	return a.adminFlags(cmd, &c)
}

func (a *App) vhostCreate() *cobra.Command {
	var c adminClient
	var t apitypes.Tenant
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a vhost, or change its description and tags", Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			t.Name = names[0]
			if err := c.ask(cmd.Context(), "PUT", c.path("tenants", t.Name, ""), t, nil); err != nil {
				return err
			}
			fmt.Fprint(a.Out, c.declared("vhost", t.Name, "changed"))
			return nil
		},
	}
	cmd.Flags().StringVar(&t.Description, "description", "", "a description of the vhost")
	cmd.Flags().StringVar(&t.QueueType, "queue-type", "", "the type of queues that are declared without one: classic, quorum or stream")
	cmd.Flags().StringVar(&t.Tags, "tags", "", "tags, separated by commas")
	return a.adminFlags(cmd, &c)
}

func (a *App) vhostList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all vhosts", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			tenants := []apitypes.Tenant{}
			if err := c.ask(cmd.Context(), "GET", c.path("tenants", "", ""), nil, &tenants); err != nil {
				return err
			}
			return a.show(tenants, func(w io.Writer, _ bool) error {
				t := newTable(w, "NAME", "DESCRIPTION", "TAGS", "QUEUE-TYPE", "PROTECTED")
				for _, v := range tenants {
					t.row(v.Name, v.Description, v.Tags, v.QueueType, yes("yes", v.Protected))
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

// remove returns a command that deletes objects by name.
func (a *App) remove(use, short, noun, what string) *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: use, Short: short, Args: arguments(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := c.ask(cmd.Context(), "DELETE", c.path(noun, name, ""), nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "%s %s deleted\n", what, name)
			}
			return nil
		},
	}
	return a.adminFlags(cmd, &c)
}

func (a *App) userCommand() *cobra.Command {
	return noun("user", "Create, list and delete users", a.userCreate(), a.userList(),
		a.remove("delete NAME...", "Delete users with their permissions", "users", "user"))
}

func (a *App) userCreate() *cobra.Command {
	var c adminClient
	var n apitypes.NewUser
	var keep bool
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a user, or change a user's password and tags", Args: arguments(1, 1),
		Long: "Create a user, or change a user's password and tags.\n\nThe password is read from the first line of stdin. " +
			"An existing user keeps its tags\nunless --tag is given; --tag '' removes them.",
		Example: "  echo secret | polylog user create app\n" +
			"  polylog permission set app --configure '^app-' --write '.*' --read '.*'",
		RunE: func(cmd *cobra.Command, names []string) error {
			if !keep {
				password, err := a.password(cmd.Context())
				if err != nil {
					return usageError{err, cmd.CommandPath()}
				}
				n.Password = &password
			}
			if err := c.ask(cmd.Context(), "PUT", c.path("users", names[0], ""), n, nil); err != nil {
				return err
			}
			fmt.Fprint(a.Out, c.declared("user", names[0], "changed"))
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&n.Tags, "tag", nil, "a tag, such as administrator; can be given several times")
	cmd.Flags().BoolVar(&keep, "keep-password", false, "keep the current password instead of reading one")
	return a.adminFlags(cmd, &c)
}

// password reads the first line of stdin, with echo disabled on a terminal.
func (a *App) password(ctx context.Context) (string, error) {
	if f, ok := a.In.(*os.File); ok && terminal(f) {
		fmt.Fprint(a.Err, "password: ")
		defer a.unseen(f)()
	}
	line, err := bufio.NewReader(textfile.NewReader(until{ctx, a.In})).ReadString('\n')
	line = strings.TrimRight(line, "\r\n")
	switch {
	case !utf8.ValidString(line):
		return "", errors.New("the password is not UTF-8, which clients use: convert the input")
	case line != "" && ctx.Err() == nil:
		return line, nil
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("reading the password: %w", err)
	}
	return "", errors.New("the input has no password")
}

// unseen disables the terminal's echo, if the system has stty, until the returned function is
// called.
func (a *App) unseen(f *os.File) (seen func()) {
	stty := func(echo string) error {
		cmd := exec.Command("stty", echo) //nolint:gosec,noctx // one of two words, and echo must be restored even after a cancellation
		cmd.Stdin = f
		return cmd.Run()
	}
	if stty("-echo") != nil {
		return func() {}
	}
	return func() {
		_ = stty("echo")    // best effort
		fmt.Fprintln(a.Err) // Enter was not echoed
	}
}

func (a *App) userList() *cobra.Command {
	return a.users("list", "List all users", func(w io.Writer, users []apitypes.User) error {
		t := newTable(w, "NAME", "TAGS", "VHOSTS", "LOGIN")
		for _, u := range users {
			var vhosts []string
			for _, p := range u.Permissions {
				vhosts = append(vhosts, p.Tenant)
			}
			t.row(u.Name, strings.Join(u.Tags, ","), strings.Join(vhosts, ","), u.Login)
		}
		return t.flush()
	})
}

// users returns a command that fetches all users and prints them.
func (a *App) users(use, short string, people func(io.Writer, []apitypes.User) error) *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: use, Short: short, Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			users := []apitypes.User{}
			if err := c.ask(cmd.Context(), "GET", c.path("users", "", ""), nil, &users); err != nil {
				return err
			}
			return a.show(users, func(w io.Writer, _ bool) error { return people(w, users) })
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func (a *App) permissionClear() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "clear USER", Short: "Remove a user's permissions in a vhost", Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := c.ask(cmd.Context(), "DELETE", c.path("users", names[0], "permission"), nil, nil); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "permissions of user %s cleared in vhost %s\n", names[0], c.tenant)
			return nil
		},
	}
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}
