package storage

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// maxNamedSecrets is the number of objects that the warning about stored passwords names.
const maxNamedSecrets = 20

// storedSecretsWarning names the objects that have a password in their definition, if there are any.
func storedSecretsWarning(n ops.Node) []string {
	var names []string
	add := func(kind, tenant, name string) {
		name = fmt.Sprintf("%s %q", kind, name)
		if route.TenantName(tenant) != metadata.DefaultTenant {
			name += fmt.Sprintf(" in vhost %q", tenant)
		}
		names = append(names, name)
	}
	if connectors := n.Connectors(); connectors != nil {
		for _, c := range connectors.All() {
			if connectors.StoresSecret(c) {
				add("connector", c.Tenant(), c.Name())
			}
		}
	}
	for _, j := range n.Broker().Metadata.Jobs().Jobs.All() {
		if j.Kind != mirror.KindName {
			continue
		}
		if spec, err := mirror.SpecOf(j); err == nil && spec.StoresSecret() {
			add("mirror", j.Tenant, j.Name)
		}
	}
	for _, j := range mirrors.InactiveJobs(n.Broker()) {
		if j.HasSecret {
			add("inactive connector", j.Vhost, j.Name)
		}
	}
	for _, p := range n.Broker().Metadata.Parameters() {
		if p.Component != shovel.Component && p.Component != federation.Upstream {
			continue
		}
		if stored, _ := link.Passwords(p.Value); stored {
			add(p.Component, p.Tenant, p.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	if more := len(names) - maxNamedSecrets; more > 0 {
		names = append(names[:maxNamedSecrets], fmt.Sprintf("and %d more", more))
	}
	return []string{
		"the bucket has the passwords of " + strings.Join(names, ", ") + " in clear: replace them with references, or set backup.key-file",
	}
}
