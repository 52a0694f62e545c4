package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Level is a compatibility level.
type Level string

// The levels. A transitive level checks all live versions, the others only the latest.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD" // the new schema reads old data
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD" // old schemas read new data
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

// Levels lists all levels.
func Levels() []Level {
	return []Level{None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive}
}

// Config is the configuration of a subject, of a context or of the whole registry. A field that
// is not set is inherited. Its JSON form is both stored and served.
type Config struct {
	Level Level `json:"compatibilityLevel,omitempty"`
	// Policy is STRICT, or LENIENT to let JSON Schemas add and remove optional properties.
	Policy schema.Policy `json:"compatibilityPolicy,omitempty"`
	// Group names a metadata property. Only versions that agree on it are compared.
	Group     string `json:"compatibilityGroup,omitempty"`
	Normalize *bool  `json:"normalize,omitempty"`
	// Alias is the subject that this one stands for. It is not inherited.
	Alias string `json:"alias,omitempty"`

	// A new version's own metadata and rules take precedence over the defaults, and the
	// overrides take precedence over both.
	DefaultMetadata  json.RawMessage `json:"defaultMetadata,omitempty"`
	OverrideMetadata json.RawMessage `json:"overrideMetadata,omitempty"`
	DefaultRuleSet   json.RawMessage `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet  json.RawMessage `json:"overrideRuleSet,omitempty"`
}

// over returns a copy of c in which every unset field is taken from base.
func (c Config) over(base Config) Config {
	pick := func(own, inherited json.RawMessage) json.RawMessage {
		if absent(own) {
			return inherited
		}
		return own
	}
	return Config{
		Level: cmp.Or(c.Level, base.Level), Policy: cmp.Or(c.Policy, base.Policy), Group: cmp.Or(c.Group, base.Group),
		Normalize: cmp.Or(c.Normalize, base.Normalize), Alias: cmp.Or(c.Alias, base.Alias),
		DefaultMetadata: pick(c.DefaultMetadata, base.DefaultMetadata), OverrideMetadata: pick(c.OverrideMetadata, base.OverrideMetadata),
		DefaultRuleSet: pick(c.DefaultRuleSet, base.DefaultRuleSet), OverrideRuleSet: pick(c.OverrideRuleSet, base.OverrideRuleSet),
	}
}

// encode validates a configuration and returns its stored form.
func (c Config) encode(context string) (string, error) {
	c.Level, c.Policy = Level(strings.ToUpper(string(c.Level))), schema.Policy(strings.ToUpper(string(c.Policy)))
	if c.Level != "" && !slices.Contains(Levels(), c.Level) {
		return "", fmt.Errorf("%w: the compatibility level must be one of %v", ErrInvalidConfig, Levels())
	}
	if c.Policy != "" && c.Policy != schema.Strict && c.Policy != schema.Lenient {
		return "", fmt.Errorf("%w: the compatibility policy must be %s or %s", ErrInvalidConfig, schema.Strict, schema.Lenient)
	}
	if err := subject.ParseName(c.Alias, context).Check(); err != nil {
		return "", err
	}
	_, metadataErr := mergeMetadata(c.DefaultMetadata, c.OverrideMetadata)
	_, rulesErr := mergeRuleSets(c.DefaultRuleSet, c.OverrideRuleSet)
	stored, err := json.Marshal(c)
	if err = cmp.Or(metadataErr, rulesErr, err); err != nil {
		return "", fmt.Errorf("%w: %w", ErrInvalidConfig, err)
	}
	if len(stored) > maxSettingLen {
		return "", fmt.Errorf("%w: it has more than %d bytes", ErrInvalidConfig, maxSettingLen)
	}
	if string(stored) == "{}" {
		return "", nil
	}
	return string(stored), nil
}

// OwnConfig returns the configuration that is set on a name itself. Error: ErrNoConfig.
func OwnConfig(view *subject.Registry, name subject.Name) (Config, error) {
	var c Config
	stored := view.Subject(name).Config
	if stored == "" {
		return c, fmt.Errorf("'%s' has %w", name, ErrNoConfig)
	}
	if err := json.Unmarshal([]byte(stored), &c); err != nil {
		return c, fmt.Errorf("decoding the configuration of '%s': %w", name, err)
	}
	return c, nil
}

// EffectiveConfig returns the configuration that applies to a name. Its Level is always set.
func EffectiveConfig(view *subject.Registry, name subject.Name) Config {
	c, _ := OwnConfig(view, name) // without one, everything is inherited
	for _, scope := range name.Scopes() {
		inherited, _ := OwnConfig(view, scope)
		inherited.Alias = ""
		c = c.over(inherited)
	}
	return c.over(Config{Level: Backward})
}

// Resolve returns the subject that a name is an alias for, or else the name itself. An alias of
// an alias is not followed. It never blocks.
func (t Tenant) Resolve(name subject.Name) subject.Name {
	if view := t.Local(); name.Subject != "" && view.Subject(name).Config != "" {
		if c, err := OwnConfig(view, name); err == nil && c.Alias != "" {
			return subject.ParseName(c.Alias, name.Context)
		}
	}
	return name
}

// UpdateConfig changes the fields that are set in update. If dropAlias is set, it also removes
// the alias. Errors: ErrInvalidConfig, ErrInvalidSubject, ErrNotPermitted, ErrFull.
func (t Tenant) UpdateConfig(ctx context.Context, name subject.Name, update Config, dropAlias bool) error {
	_, err := t.change(ctx, func(view *subject.Registry) (*subject.Command, error) {
		own, _ := OwnConfig(view, name) // there may be none yet
		if dropAlias {
			own.Alias = ""
		}
		stored, err := update.over(own).encode(name.Context)
		if err != nil || stored == view.Subject(name).Config {
			return nil, cmp.Or(err, name.Check(), view.CheckWritable(name))
		}
		return &subject.Command{Name: name, Reads: reads(view, name), Change: &subject.SetConfig{Config: stored}}, nil
	})
	return err
}

// DeleteConfig removes a name's own configuration and returns the one that applied before.
// Errors: ErrUnknownSubject if a subject has none, ErrNotPermitted.
func (t Tenant) DeleteConfig(ctx context.Context, name subject.Name) (before Config, err error) {
	_, err = t.change(ctx, func(view *subject.Registry) (*subject.Command, error) {
		before = EffectiveConfig(view, name)
		if view.Subject(name).Config == "" {
			return nil, nothingToDelete(name, "configuration")
		}
		return &subject.Command{Name: name, Reads: reads(view, name), Change: &subject.SetConfig{}}, nil
	})
	return before, err
}

// SetMode sets a name's mode; see subject.SetMode. Errors: ErrInvalidMode, ErrInvalidSubject,
// ErrNotPermitted, ErrFull.
func (t Tenant) SetMode(ctx context.Context, name subject.Name, mode subject.Mode, force bool) error {
	if mode == "" {
		return fmt.Errorf("%w: none is given", subject.ErrInvalidMode)
	}
	_, err := t.change(ctx, func(*subject.Registry) (*subject.Command, error) {
		return &subject.Command{Name: name, Change: &subject.SetMode{Mode: mode, Force: force}}, nil
	})
	return err
}

// DeleteMode removes a name's own mode and returns the one that applied before. Error:
// ErrUnknownSubject if a subject has none.
func (t Tenant) DeleteMode(ctx context.Context, name subject.Name) (before subject.Mode, err error) {
	_, err = t.change(ctx, func(view *subject.Registry) (*subject.Command, error) {
		before = view.Mode(name)
		if view.Subject(name).Mode == "" {
			return nil, nothingToDelete(name, "mode")
		}
		return &subject.Command{Name: name, Reads: reads(view, name), Change: &subject.SetMode{}}, nil
	})
	return before, err
}

// nothingToDelete returns the error for deleting a setting that a subject does not have. For a
// context, or for the global settings, it returns nil.
func nothingToDelete(name subject.Name, setting string) error {
	if name.Subject == "" {
		return nil
	}
	return fmt.Errorf("%w: '%s' has no %s of its own", subject.ErrUnknownSubject, name, setting)
}

// reads returns the revisions of the given names.
func reads(view *subject.Registry, names ...subject.Name) (list []subject.Read) {
	slices.SortFunc(names, subject.Name.Compare)
	for _, name := range slices.Compact(names) {
		list = append(list, subject.Read{Name: name, Revision: view.Subject(name).Revision})
	}
	return list
}
