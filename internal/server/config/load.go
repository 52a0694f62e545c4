package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// Loaded is the effective configuration, with the origin of each value.
type Loaded struct {
	Config
	// Warnings lists unknown POLYLOG_ variables. They are not errors, because other software
	// may have set them.
	Warnings []string

	origins map[string]string
}

// Value is one effective setting.
type Value struct {
	Key    string
	Value  any
	Origin string // "default", "file polylog.yaml", "env POLYLOG_…", "flag --…"
	Doc    string
}

// Values lists every setting in the table's order.
func (l *Loaded) Values() []Value {
	vs := make([]Value, 0, len(settings))
	for _, s := range settings {
		origin := l.origins[s.key]
		if origin == "" {
			origin = "default"
		}
		vs = append(vs, Value{s.key, load(s.field(&l.Config)), origin, s.doc})
	}
	return vs
}

// Load gathers the settings: defaults, then the file (--config or POLYLOG_CONFIG), then environ
// ("NAME=value"), then the flags that were given. The error lists all problems, each with its
// source and, for an unknown name, the name that was probably meant.
func Load(flags *pflag.FlagSet, environ []string) (*Loaded, error) {
	l := &Loaded{Config: Default(), origins: map[string]string{}}
	var errs []error
	if path := filePath(flags, environ); path != "" {
		errs = append(errs, l.fromFile(path))
	}
	errs = append(errs, l.fromEnv(environ), l.fromFlags(flags))
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	l.Registry.ListenGiven = l.origins["registry.listen"] != ""
	l.SQL.ListenGiven = l.origins["sql.listen"] != ""
	if err := l.check(); err != nil {
		return nil, err
	}
	return l, nil
}

// filePath returns the file that the flag or else the environment names.
func filePath(flags *pflag.FlagSet, environ []string) string {
	if f := flags.Lookup(flagFile); f != nil && f.Value.String() != "" {
		return f.Value.String()
	}
	for _, kv := range environ {
		if path, ok := strings.CutPrefix(kv, envFile+"="); ok {
			return path
		}
	}
	return ""
}

// The type given is a setting's value from one source.
type given struct {
	key    string
	value  any    // nil for none
	origin string // where it comes from, for config print
	place  string // the origin with the line number, for errors
}

func (l *Loaded) fromEnv(environ []string) error {
	values := map[string]given{} // by key; the later value wins
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		if !strings.HasPrefix(name, envPrefix) || name == envFile || name == EnvFirstUser {
			continue
		}
		key := keyBy(envName, name)
		if key != "" {
			values[key] = given{key, value, "env " + name, "env " + name}
		} else if near := nearest(name, envName); near != "" {
			l.Warnings = append(l.Warnings, fmt.Sprintf("the variable %s sets nothing; did you mean %s?", name, near))
		}
	}
	return l.take(slices.Collect(maps.Values(values)))
}

func (l *Loaded) fromFlags(flags *pflag.FlagSet) error {
	var values []given
	flags.Visit(func(f *pflag.Flag) { // visits only the flags that were set
		if key := keyBy(flagName, f.Name); key != "" {
			values = append(values, given{key, f.Value.String(), "flag --" + f.Name, "flag --" + f.Name})
		}
	})
	return l.take(values)
}

// take applies all values from one source.
func (l *Loaded) take(values []given) error {
	slices.SortFunc(values, func(a, b given) int { return strings.Compare(a.key, b.key) })
	var errs []error
	for _, v := range values {
		if err := l.set(v.key, v.value); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", v.place, err))
			continue
		}
		l.origins[v.key] = v.origin
	}
	return errors.Join(errs...)
}

// set gives one setting a value.
func (l *Loaded) set(key string, value any) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	if value == nil {
		return fmt.Errorf("%s has no value; write \"\" for an empty one", key)
	}
	s := find(key)
	field := s.field(&l.Config)
	err := store(field, value)
	if err == nil && s.check != nil {
		err = s.check(load(field))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	return nil
}

// check validates settings that depend on each other.
func (l *Loaded) check() error {
	errs := []error{l.Tier.check(), l.Restore.check()}
	for _, p := range l.protocols() {
		errs = append(errs, p.check())
	}
	if l.RequireLogin && l.Insecure {
		errs = append(errs, errors.New("require-login: insecure waives every login; turn it off, with --insecure=false if the container image has set it"))
	}
	c := &l.Cluster
	if c.Join != "" && c.Seeds != "" {
		errs = append(errs, errors.New("cluster.join: a node joins by an invitation or by cluster.seeds, not by both"))
	}
	if c.Seeds != "" && c.SecretFile == "" {
		errs = append(errs, errors.New("cluster.seeds: nodes authenticate each other with a shared secret; name its file with --cluster-secret-file"))
	}
	if c.Replace != 0 && c.Join == "" && c.Seeds == "" {
		errs = append(errs, errors.New("cluster.replace: only a joining node can replace another; invite it with --cluster-join"))
	}
	if l.Disk.WarnFree > 0 && l.Disk.RefuseFree > l.Disk.WarnFree {
		errs = append(errs, fmt.Errorf("disk.refuse-free: %s is more than disk.warn-free (%s): the warning would come too late",
			l.Disk.RefuseFree, l.Disk.WarnFree))
	}
	return errors.Join(errs...)
}

// checkTLS refuses a TLS listener without its certificate or key. It also refuses TLS files
// without a TLS listener, since the operator would wrongly believe that connections are
// encrypted.
func (e *Endpoint) checkTLS(protocol string) error {
	t := &e.TLS
	if !e.UsesTLS() {
		return errors.Join(idle(protocol, "tls-cert", t.Cert), idle(protocol, "tls-key", t.Key), idle(protocol, "tls-client-ca", t.ClientCA))
	}
	return errors.Join(needed(protocol, "tls-cert", t.Cert), needed(protocol, "tls-key", t.Key))
}

// needed returns an error if a required TLS setting has no value.
func needed(protocol, name, value string) error {
	if value != "" {
		return nil
	}
	return fmt.Errorf("%s.%s: a listener with TLS needs it; name the file with --%[1]s-%[2]s", protocol, name)
}

// idle returns an error if a TLS setting is set although there is no TLS listener.
func idle(protocol, name, value string) error {
	if value == "" {
		return nil
	}
	return fmt.Errorf("%s.%s: %[1]s has no TLS listener; give it an address with --%[1]s-tls-listen", protocol, name)
}
