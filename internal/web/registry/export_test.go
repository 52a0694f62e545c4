package registry

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/registry"
)

// Rights returns the right of every route, by its method and path.
func Rights() map[string]registry.Right {
	rights := map[string]registry.Right{}
	for _, r := range allRoutes() {
		rights[r.method+" /"+strings.Join(r.path, "/")] = r.right
	}
	return rights
}
