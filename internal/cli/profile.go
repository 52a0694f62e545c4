package cli

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

func (a *App) profileCommand() *cobra.Command {
	cmd := noun("profile", "Save addresses, logins and TLS settings under a name",
		a.profileCreate(), a.profileList(), a.profileUse(), a.profileClear(), a.profileDelete())
	cmd.Long = "A profile holds the addresses, login and TLS settings of one server or cluster.\n\n" +
		"Commands use the current profile, or the one that --profile or " + profileEnv + " names. Flags override its\n" +
		"values, and so do environment variables unless --profile is given.\n\nProfiles are stored in ~/.config/polylog/profiles.yaml, which only you can read."
	return cmd
}

// changeProfiles applies a change to the file of profiles, and prints the change's report once
// the file is saved.
func (a *App) changeProfiles(change func(*profileFile) (report string, err error)) error {
	file, err := a.loadProfiles()
	if err != nil {
		return err
	}
	report, err := change(file)
	if err == nil {
		err = file.save()
	}
	if err == nil {
		_, err = fmt.Fprintln(a.Out, report)
	}
	return err
}

func (a *App) profileCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a profile and switch to it, or change a profile", Args: arguments(1, 1),
		Long: "Create a profile and make it the current one, or change the given settings of an existing profile.\n\n" +
			"An empty value removes a setting. If --user has no password, the password is read from stdin.",
		Example: "  polylog profile create prod --brokers mq.example.com:9093 --http mq.example.com:15671 --tls --user ops",
		RunE: func(cmd *cobra.Command, names []string) error {
			given, err := a.givenSettings(cmd)
			if err != nil {
				return usageError{err, cmd.CommandPath()}
			}
			return a.changeProfiles(func(file *profileFile) (string, error) {
				name, next, report := names[0], profile{}, "changed"
				old, exists := file.Profiles[name]
				if !exists {
					file.Current, report = name, "created; it is now the current profile"
				}
				maps.Copy(next, old)
				maps.Copy(next, given)
				maps.DeleteFunc(next, func(key, value string) bool { return value == "" || key == "tls" && value == "false" })
				if file.Profiles == nil {
					file.Profiles = map[string]profile{}
				}
				file.Profiles[name] = next
				return "profile " + name + " " + report, nil
			})
		},
	}
	f := cmd.Flags()
	f.StringP("brokers", "b", "", "Kafka addresses of the server, host:port, separated by commas")
	f.String("http", "", "HTTP address of the server")
	f.StringP("user", "u", "", "name, or name:password")
	f.Bool("tls", false, "use TLS; the other --tls flags imply it")
	f.String("tls-ca", "", "PEM file of the certificate authorities to trust instead of the system's")
	f.String("tls-cert", "", "PEM file of the client certificate")
	f.String("tls-key", "", "PEM file of the client certificate's key")
	return cmd
}

// givenSettings returns the flags of 'profile create' in the form in which they are stored: with
// absolute paths, and with the user's password.
func (a *App) givenSettings(cmd *cobra.Command) (profile, error) {
	given := profile{}
	for key := range profileSettings {
		if !cmd.Flags().Changed(key) {
			continue
		}
		value, err := cmd.Flags().Lookup(key).Value.String(), error(nil)
		switch {
		case value == "":
		case strings.HasPrefix(key, "tls-"):
			value, err = filepath.Abs(value)
		case key == "user" && !strings.Contains(value, ":"):
			var password string
			password, err = a.password(cmd.Context())
			value += ":" + password
		}
		if err != nil {
			return nil, err
		}
		given[key] = value
	}
	return given, nil
}

// profileLine is a profile without its password.
type profileLine struct {
	Name    string `json:"name" yaml:"name"`
	Current bool   `json:"current" yaml:"current"`
	Brokers string `json:"brokers" yaml:"brokers"`
	HTTP    string `json:"http" yaml:"http"`
	User    string `json:"user" yaml:"user"`
	TLS     bool   `json:"tls" yaml:"tls"`
}

func (a *App) profileList() *cobra.Command {
	return a.formatFlag(&cobra.Command{
		Use: "list", Short: "List the profiles, without their passwords", Args: arguments(0, 0),
		RunE: func(*cobra.Command, []string) error {
			file, err := a.loadProfiles()
			if err != nil {
				return err
			}
			lines := []profileLine{}
			for _, name := range slices.Sorted(maps.Keys(file.Profiles)) {
				p := file.Profiles[name]
				user, _, _ := strings.Cut(p["user"], ":")
				lines = append(lines, profileLine{name, name == file.Current, p["brokers"], p["http"], user, p["tls"] == "true" || p["tls-ca"]+p["tls-cert"] != ""})
			}
			return a.show(lines, func(w io.Writer, _ bool) error {
				t := newTable(w, "NAME", "CURRENT", "BROKERS", "HTTP", "USER", "TLS")
				for _, l := range lines {
					t.row(l.Name, yes("yes", l.Current), l.Brokers, l.HTTP, l.User, yes("yes", l.TLS))
				}
				return t.flush()
			})
		},
	})
}

func (a *App) profileUse() *cobra.Command {
	return &cobra.Command{
		Use: "use NAME", Short: "Make a profile the current one", Args: arguments(1, 1), ValidArgsFunction: a.completeProfiles,
		RunE: func(_ *cobra.Command, names []string) error {
			return a.changeProfiles(func(file *profileFile) (string, error) {
				_, err := file.find(names[0])
				file.Current = names[0]
				return "profile " + names[0] + " is now the current profile", err
			})
		},
	}
}

func (a *App) profileClear() *cobra.Command {
	return &cobra.Command{
		Use: "clear", Short: "Stop using the current profile, without deleting it", Args: arguments(0, 0),
		RunE: func(*cobra.Command, []string) error {
			return a.changeProfiles(func(file *profileFile) (string, error) {
				file.Current = ""
				return "there is no current profile now", nil
			})
		},
	}
}

func (a *App) profileDelete() *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a profile", Args: arguments(1, 1), ValidArgsFunction: a.completeProfiles,
		RunE: func(_ *cobra.Command, names []string) error {
			return a.changeProfiles(func(file *profileFile) (string, error) {
				_, err := file.find(names[0])
				if delete(file.Profiles, names[0]); file.Current == names[0] {
					file.Current = ""
				}
				return "profile " + names[0] + " deleted", err
			})
		},
	}
}

func (a *App) completeProfiles(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	if file, err := a.loadProfiles(); err == nil {
		names = slices.Sorted(maps.Keys(file.Profiles))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
