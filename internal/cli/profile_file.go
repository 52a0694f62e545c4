package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

const profileEnv = "POLYLOG_PROFILE"

// profileSettings maps the flags that a profile can set to their environment variables.
var profileSettings = map[string]string{
	"brokers": brokersEnv, "http": httpEnv, "user": userEnv,
	"tls": tlsEnv, "tls-ca": tlsCAEnv, "tls-cert": tlsCertEnv, "tls-key": tlsKeyEnv,
}

// profile holds values of the flags in profileSettings, by flag name.
type profile map[string]string

// profileFile is the content of the file of profiles.
type profileFile struct {
	// Current names the profile that applies without --profile. It may be empty.
	Current  string             `yaml:"current,omitempty"`
	Profiles map[string]profile `yaml:"profiles"`

	path string // "" if the user has no home folder
}

// loadProfiles reads the user's profiles. A missing file holds none. A file that other users may
// access is refused, because it holds passwords.
func (a *App) loadProfiles() (*profileFile, error) {
	file := &profileFile{}
	if dir := a.env("XDG_CONFIG_HOME", ""); dir != "" {
		file.path = filepath.Join(dir, "polylog", "profiles.yaml")
	} else if home := a.env("HOME", ""); home != "" {
		file.path = filepath.Join(home, ".config", "polylog", "profiles.yaml")
	}
	info, err := os.Stat(file.path)
	if err != nil { // includes an inaccessible home folder, common for services and containers
		return file, nil //nolint:nilerr // there are no profiles
	}
	if info.Mode().Perm()&0o077 != 0 {
		return nil, hinted{fmt.Errorf("other users can access %s, which may hold passwords", file.path), "run: chmod 600 " + file.path, exitUsage}
	}
	text, err := os.ReadFile(file.path)
	if err == nil {
		err = file.parse(text)
	}
	if err != nil {
		return nil, hinted{fmt.Errorf("reading %s: %w", file.path, err), "correct or delete the file", exitUsage}
	}
	return file, nil
}

func (f *profileFile) parse(text []byte) error {
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for name, p := range f.Profiles {
		for key := range p {
			if profileSettings[key] == "" {
				return fmt.Errorf("profile %s has the unknown setting %s", name, key)
			}
		}
	}
	return nil
}

// save replaces the file atomically. Only its owner can read it.
func (f *profileFile) save() error {
	if f.path == "" {
		return hinted{errors.New("there is no folder for profiles"), "set HOME or XDG_CONFIG_HOME", exitUsage}
	}
	text, err := yaml.Marshal(f)
	if err == nil {
		err = replacePrivateFile(f.path, text)
	}
	if err != nil {
		return fmt.Errorf("saving the profiles: %w", err)
	}
	return nil
}

func replacePrivateFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	temp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*") // with mode 0600
	if err != nil {
		return err
	}
	_, err = temp.Write(content)
	if err = errors.Join(err, temp.Sync(), temp.Close()); err == nil {
		err = os.Rename(temp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return nil
}

// find returns the named profile, or an error with a hint.
func (f *profileFile) find(name string) (profile, error) {
	p, ok := f.Profiles[name]
	if !ok {
		return nil, hinted{fmt.Errorf("there is no profile %s", name), "'polylog profile list' shows the existing ones, 'polylog profile create' creates one", exitNotFound}
	}
	return p, nil
}

// applyProfile gives the profile's values to the connection flags that neither the command line
// nor the environment has set. A profile that is named on the command line overrides the
// environment. applyProfile does nothing for commands without --profile.
func (a *App) applyProfile(cmd *cobra.Command) error {
	flags := cmd.Flags()
	if flags.Lookup("profile") == nil {
		return nil
	}
	file, err := a.loadProfiles()
	if err != nil {
		return err
	}
	named := flags.Lookup("profile").Value.String()
	name := cmp.Or(named, file.Current)
	if name == "" {
		return nil
	}
	p, err := file.find(name)
	if err != nil {
		return err
	}
	hasAddress := p["brokers"] == "" && p["http"] == "" // a profile without addresses applies to the default addresses
	overridesEnv, namesServer := flags.Changed("profile") && named != "", !hasAddress
	given := func(key string) bool {
		byProfile := p[key] != "" || namesServer && (key == "brokers" || key == "http")
		return flags.Changed(key) || a.env(profileSettings[key], "") != "" && (!overridesEnv || !byProfile)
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
		return hinted{fmt.Errorf("profile %s has no address for this command", name), fmt.Sprintf("add one: polylog profile create %s --%s HOST:PORT", name, missing), exitUsage}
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
