package registry

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// inherits reports whether a request for a setting asks for the effective value, which may be
// inherited, instead of only the value set on the subject itself.
func (c *call) inherits() bool { return c.subject == subject.Name{} || c.flag("defaultToGlobal") }

func getConfig(c *call) (registry.Config, error) {
	if c.inherits() {
		return registry.EffectiveConfig(c.tenant.Local(), c.subject), nil
	}
	return registry.Read(c.tenant, func(view *subject.Registry) (registry.Config, error) {
		return registry.OwnConfig(view, c.subject)
	})
}

// configUpdate is the body of PUT /config and of its response. In this body the compatibility
// level has the JSON name "compatibility", which differs from its name in registry.Config.
type configUpdate struct {
	registry.Config
	Compatibility registry.Level `json:"compatibility,omitempty"`
	// Alias points to "" to remove the alias.
	Alias *string `json:"alias,omitempty"`
}

func putConfig(c *call) (body configUpdate, err error) {
	if err := c.decode(&body); err != nil {
		return body, err
	}
	update := body.Config
	update.Level = cmp.Or(body.Compatibility, update.Level)
	if body.Alias != nil {
		update.Alias = *body.Alias
	}
	return body, c.tenant.UpdateConfig(c.Context(), c.subject, update, body.Alias != nil)
}

func deleteConfig(c *call) (registry.Config, error) {
	return c.tenant.DeleteConfig(c.Context(), c.subject)
}

// modeBody is the body of all requests and responses about modes.
type modeBody struct {
	Mode subject.Mode `json:"mode"`
}

func getMode(c *call) (modeBody, error) {
	if c.inherits() {
		return modeBody{c.tenant.Local().Mode(c.subject)}, nil
	}
	return registry.Read(c.tenant, func(view *subject.Registry) (body modeBody, err error) {
		body.Mode = view.Subject(c.subject).Mode
		if body.Mode == "" {
			err = fmt.Errorf("'%s' has %w", c.subject, registry.ErrNoMode)
		}
		return body, err
	})
}

func putMode(c *call) (body modeBody, err error) {
	if err := c.decode(&body); err != nil {
		return body, err
	}
	body.Mode = subject.Mode(strings.ToUpper(string(body.Mode)))
	if err := c.authorizeMode(body.Mode); err != nil {
		return body, err
	}
	return body, c.tenant.SetMode(c.Context(), c.subject, body.Mode, c.flag("force"))
}

func deleteMode(c *call) (body modeBody, err error) {
	if err := c.authorizeMode(""); err != nil {
		return body, err
	}
	body.Mode, err = c.tenant.DeleteMode(c.Context(), c.subject)
	return body, err
}

// authorizeMode lets only an administrator start or end an import.
func (c *call) authorizeMode(next subject.Mode) error {
	if next == subject.Import || c.tenant.Local().Mode(c.subject) == subject.Import {
		return c.tenant.Authorize(c.who, registry.RightAdmin, c.subject)
	}
	return nil
}
