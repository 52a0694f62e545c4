package connect

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
)

// This file decides whether a converter uses the built-in registry or the one at its schema.registry.url. The
// same id means different schemas in the two, so the choice is stored, and an outage never changes it.

// registryURL returns the unresolved URL of a converter that uses a registry, or "".
func (l *layout) registryURL(config rest.Config, side string) string {
	name := side + ".converter." + convert.RegistryURLName
	if row := l.setting(name); row == nil || !row.Conditional {
		return ""
	}
	return strings.TrimSpace(config[name])
}

// chooseRegistries sets u.outsideRegistries. A connector keeps its choice for as long as it keeps its URL.
func (s *Service) chooseRegistries(ctx context.Context, u *setup, tenant string, config rest.Config) {
	old := &spec{}
	if c, _ := s.find(tenant, config[nameName]); c != nil { // Put reports the error
		old = c.spec
	}
	ctx, cancel := context.WithTimeout(ctx, validateTimeout)
	defer cancel()
	for _, side := range converterSides {
		address := u.registryURL(config, side)
		if address == "" {
			continue
		}
		p, wasOutside := u.partAt(side+".converter."), slices.Contains(old.OutsideRegistries, side)
		setting, same := p.prefix+convert.RegistryURLName, address == s.layOut(old.Config).registryURL(old.Config, side)
		if same && !wasOutside && old.Deleted == 0 {
			u.warn(setting, "has no effect: the connector keeps the built-in registry, unless you change this URL, or delete the connector and create it again")
			continue
		}
		err := p.unresolved
		if err == nil {
			err = convert.Probe(ctx, p.config, u.host, s.broker.ClusterID())
		}
		switch {
		case err == nil:
			u.outsideRegistries = append(u.outsideRegistries, side)
		case wasOutside && same:
			u.outsideRegistries = append(u.outsideRegistries, side)
			u.warn(setting, "names the connector's registry, which cannot be used now: %s", u.redact(err.Error()))
		case wasOutside || errors.Is(err, convert.ErrLogin):
			u.refuse(setting, "%s. To use the built-in registry, remove this setting", u.redact(err.Error()))
		default:
			u.warn(setting, "has no effect, and the built-in registry is used: %s", u.redact(err.Error()))
		}
	}
}

// registryProblem returns why this node cannot resolve the settings of a connector's outside registries.
func (u *setup) registryProblem(sides []string) error {
	for _, side := range sides {
		if p := u.partAt(side + ".converter."); p != nil && p.unresolved != nil {
			return plugin.Temporary(p.unresolved)
		}
	}
	return nil
}

// showRegistries adds a fact for each converter that has a registry's URL.
func (s *Service) showRegistries(st *rest.Status, c *Connector) {
	l := s.layOut(c.spec.Config)
	for _, side := range converterSides {
		if slices.Contains(c.spec.OutsideRegistries, side) {
			addFact(st, plugin.Fact{Name: side + "_schema_registry", Text: "the one at schema.registry.url"})
		} else if l.registryURL(c.spec.Config, side) != "" {
			addFact(st, plugin.Fact{Name: side + "_schema_registry", Text: "the built-in one: schema.registry.url is not used"})
		}
	}
}
