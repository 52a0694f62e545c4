package selfcmd

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

func (a *app) profileCommand() *cobra.Command {
	cmd := command.Noun("profile", "Save addresses, logins and TLS settings under a name",
		a.profileCreate(), a.profileList(), a.profileUse(), a.profileClear(), a.profileDelete())
	cmd.Long = "A profile holds the addresses, login and TLS settings of one server or cluster.\n\n" +
		"Commands use the current profile, or the one that --profile or " + command.ProfileEnv + " names. Flags override its\n" +
		"values, and so do environment variables unless --profile is given.\n\nProfiles are stored in ~/.config/polylog/profiles.yaml, which only you can read."
	return cmd
}

// changeProfiles applies a change to the file of profiles, and prints the change's report once
// the file is saved.
func (a *app) changeProfiles(change func(*command.ProfileFile) (report string, err error)) error {
	file, err := a.LoadProfiles()
	if err != nil {
		return err
	}
	report, err := change(file)
	if err == nil {
		err = file.Save()
	}
	if err == nil {
		_, err = fmt.Fprintln(a.Out, report)
	}
	return err
}

func (a *app) profileCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a profile and switch to it, or change a profile", Args: command.Args(1, 1),
		Long: "Create a profile and make it the current one, or change the given settings of an existing profile.\n\n" +
			"An empty value removes a setting. If --user has no password, the password is read from stdin.",
		Example: "  polylog profile create prod --brokers mq.example.com:9093 --http mq.example.com:15671 --tls --user ops",
		RunE: func(cmd *cobra.Command, names []string) error {
			given, err := a.givenSettings(cmd)
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			return a.changeProfiles(func(file *command.ProfileFile) (string, error) {
				name, next, report := names[0], command.Profile{}, "changed"
				old, exists := file.Profiles[name]
				if !exists {
					file.Current, report = name, "created; it is now the current profile"
				}
				maps.Copy(next, old)
				maps.Copy(next, given)
				maps.DeleteFunc(next, func(key, value string) bool { return value == "" || key == "tls" && value == "false" })
				if file.Profiles == nil {
					file.Profiles = map[string]command.Profile{}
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
func (a *app) givenSettings(cmd *cobra.Command) (command.Profile, error) {
	given := command.Profile{}
	for key := range command.ProfileSettings {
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
			password, err = a.ReadPassword(cmd.Context())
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

func (a *app) profileList() *cobra.Command {
	return a.FormatFlag(&cobra.Command{
		Use: "list", Short: "List the profiles, without their passwords", Args: command.Args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			file, err := a.LoadProfiles()
			if err != nil {
				return err
			}
			lines := []profileLine{}
			for _, name := range slices.Sorted(maps.Keys(file.Profiles)) {
				p := file.Profiles[name]
				user, _, _ := strings.Cut(p["user"], ":")
				lines = append(lines, profileLine{
					name, name == file.Current, p["brokers"], p["http"], user, p["tls"] == "true" || p["tls-ca"]+p["tls-cert"] != "",
				})
			}
			return a.Show(lines, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "NAME", "CURRENT", "BROKERS", "HTTP", "USER", "TLS")
				for _, l := range lines {
					t.Row(l.Name, command.TextIf("yes", l.Current), l.Brokers, l.HTTP, l.User, command.TextIf("yes", l.TLS))
				}
				return t.Flush()
			})
		},
	})
}

func (a *app) profileUse() *cobra.Command {
	return &cobra.Command{
		Use: "use NAME", Short: "Make a profile the current one", Args: command.Args(1, 1), ValidArgsFunction: a.CompleteProfiles,
		RunE: func(_ *cobra.Command, names []string) error {
			return a.changeProfiles(func(file *command.ProfileFile) (string, error) {
				_, err := file.Find(names[0])
				file.Current = names[0]
				return "profile " + names[0] + " is now the current profile", err
			})
		},
	}
}

func (a *app) profileClear() *cobra.Command {
	return &cobra.Command{
		Use: "clear", Short: "Stop using the current profile, without deleting it", Args: command.Args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			return a.changeProfiles(func(file *command.ProfileFile) (string, error) {
				file.Current = ""
				return "there is no current profile now", nil
			})
		},
	}
}

func (a *app) profileDelete() *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a profile", Args: command.Args(1, 1), ValidArgsFunction: a.CompleteProfiles,
		RunE: func(_ *cobra.Command, names []string) error {
			return a.changeProfiles(func(file *command.ProfileFile) (string, error) {
				_, err := file.Find(names[0])
				delete(file.Profiles, names[0])
				if file.Current == names[0] {
					file.Current = ""
				}
				return "profile " + names[0] + " deleted", err
			})
		},
	}
}
