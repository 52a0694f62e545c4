package connect

import (
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
)

// Section is the table of settings of a connector, or of one of its converters, transforms or predicates.
type Section struct {
	// Prefix starts the names of the settings, which the table has without it. It is "" for the connector.
	Prefix string
	// Table is nil if the configuration names no class, or an unknown one, for the section.
	Table []plugin.Setting
}

// Sections returns the tables that apply to a configuration, the connector's own first. It neither checks
// the configuration nor blocks.
func (s *Service) Sections(config rest.Config) (all []Section) {
	for _, p := range s.layOut(config).parts {
		all = append(all, Section{p.prefix, p.table})
	}
	return all
}
