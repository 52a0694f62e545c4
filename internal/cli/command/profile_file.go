package command

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

// ProfileEnv is the environment variable of --profile.
const ProfileEnv = "POLYLOG_PROFILE"

// ProfileSettings maps the flags that a profile can set to their environment variables.
var ProfileSettings = map[string]string{
	"brokers": brokersEnv, "http": HTTPEnv, "user": UserEnv,
	"tls": tlsEnv, "tls-ca": tlsCAEnv, "tls-cert": tlsCertEnv, "tls-key": tlsKeyEnv,
}

// Profile holds values of the flags in ProfileSettings, by flag name.
type Profile map[string]string

// ProfileFile is the content of the file of profiles.
type ProfileFile struct {
	// Current names the profile that applies without --profile. It may be empty.
	Current  string             `yaml:"current,omitempty"`
	Profiles map[string]Profile `yaml:"profiles"`

	path string // "" if the user has no home folder
}

// Home returns the user's home folder, or "". Windows names it in USERPROFILE.
func (a *Invocation) Home() string { return a.Getenv("HOME", a.Getenv("USERPROFILE", "")) }

// LoadProfiles reads the user's profiles. A missing file holds none. A file that other users may
// access is refused, because it holds passwords.
func (a *Invocation) LoadProfiles() (*ProfileFile, error) {
	file := &ProfileFile{}
	if dir := a.Getenv("XDG_CONFIG_HOME", ""); dir != "" {
		file.path = filepath.Join(dir, "polylog", "profiles.yaml")
	} else if home := a.Home(); home != "" {
		file.path = filepath.Join(home, ".config", "polylog", "profiles.yaml")
	}
	info, err := os.Stat(file.path)
	if err != nil { // includes an inaccessible home folder, common for services and containers
		return file, nil //nolint:nilerr // there are no profiles
	}
	// Windows has no such bits. There, the file inherits the access rules of the user's own folder.
	if info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows" {
		return nil, HintedError{
			fmt.Errorf("other users can access %s, which may hold passwords", file.path),
			"run: chmod 600 " + file.path,
			ExitUsage,
		}
	}
	text, err := os.ReadFile(file.path)
	if err == nil {
		err = file.parse(text)
	}
	if err != nil {
		return nil, HintedError{fmt.Errorf("reading %s: %w", file.path, err), "correct or delete the file", ExitUsage}
	}
	return file, nil
}

func (f *ProfileFile) parse(text []byte) error {
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for name, p := range f.Profiles {
		for key := range p {
			if ProfileSettings[key] == "" {
				return fmt.Errorf("profile %s has the unknown setting %s", name, key)
			}
		}
	}
	return nil
}

// Save replaces the file atomically. Only its owner can read it.
func (f *ProfileFile) Save() error {
	if f.path == "" {
		return HintedError{errors.New("there is no folder for profiles"), "set HOME or XDG_CONFIG_HOME", ExitUsage}
	}
	text, err := yaml.Marshal(f)
	if err == nil {
		err = ReplacePrivateFile(f.path, text)
	}
	if err != nil {
		return fmt.Errorf("saving the profiles: %w", err)
	}
	return nil
}

// ReplacePrivateFile replaces a file atomically by one that only its owner can read. It creates missing folders.
func ReplacePrivateFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	temp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*") // with mode 0600
	if err != nil {
		return err
	}
	_, err = temp.Write(content)
	err = errors.Join(err, temp.Sync(), temp.Close())
	if err == nil {
		err = os.Rename(temp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return nil
}

// Find returns the named profile, or an error with a hint.
func (f *ProfileFile) Find(name string) (Profile, error) {
	p, ok := f.Profiles[name]
	if !ok {
		return nil, HintedError{
			fmt.Errorf("there is no profile %s", name),
			"'polylog profile list' shows the existing ones, 'polylog profile create' creates one",
			ExitNotFound,
		}
	}
	return p, nil
}

// ApplyProfile gives the profile's values to the connection flags that neither the command line
// nor the environment has set. A profile that is named on the command line overrides the
// environment. ApplyProfile does nothing for commands without --profile.
func (a *Invocation) ApplyProfile(cmd *cobra.Command) error {
	flags := cmd.Flags()
	if flags.Lookup("profile") == nil {
		return nil
	}
	file, err := a.LoadProfiles()
	if err != nil {
		return err
	}
	named := flags.Lookup("profile").Value.String()
	name := cmp.Or(named, file.Current)
	if name == "" {
		return nil
	}
	p, err := file.Find(name)
	if err != nil {
		return err
	}
	hasAddress := p["brokers"] == "" && p["http"] == "" // a profile without addresses applies to the default addresses
	overridesEnv, namesServer := flags.Changed("profile") && named != "", !hasAddress
	given := func(key string) bool {
		byProfile := p[key] != "" || namesServer && (key == "brokers" || key == "http")
		return flags.Changed(key) || a.Getenv(ProfileSettings[key], "") != "" && (!overridesEnv || !byProfile)
	}
	for _, key := range []string{"brokers", "http"} {
		f := flags.Lookup(key)
		if f == nil {
			continue
		}
		// The current profile's password is not sent to another server.
		if named == "" && given(key) && p[key] != "" && f.Value.String() != p[key] && f.Value.String() != "["+p[key]+"]" {
			return nil
		}
		hasAddress = hasAddress || given(key) || p[key] != ""
	}
	if !hasAddress { // the default address would be a different server than the profile's
		missing := "brokers"
		if p[missing] != "" {
			missing = "http"
		}
		return HintedError{
			fmt.Errorf("profile %s has no address for this command", name),
			fmt.Sprintf("add one: polylog profile create %s --%s HOST:PORT", name, missing),
			ExitUsage,
		}
	}
	plaintext := flags.Changed("tls") && flags.Lookup("tls").Value.String() == "false"
	for key, value := range p {
		if flags.Lookup(key) == nil || given(key) || plaintext && strings.HasPrefix(key, "tls") {
			continue
		}
		if err := flags.Set(key, value); err != nil {
			return fmt.Errorf("profile %s: %w", name, err)
		}
	}
	return nil
}

// CompleteProfiles offers the names of profiles.
func (a *Invocation) CompleteProfiles(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	if file, err := a.LoadProfiles(); err == nil {
		names = slices.Sorted(maps.Keys(file.Profiles))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
