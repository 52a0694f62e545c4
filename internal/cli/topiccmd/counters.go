package topiccmd

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// accountTimeout is how long a description waits for counters, which it can do without.
const accountTimeout = 3 * time.Second

// counters is the part of a topic's or share group's description that Kafka's protocol does not carry.
type counters struct {
	Account *apitypes.Account
	AsQueue *apitypes.Backlog
	Expiry  *apitypes.Expiry
}

// askCounters returns the zero value if the HTTP address may belong to another server, or does not answer.
func (a *app) askCounters(cmd *cobra.Command, base, collection, name string) counters {
	r := redisGroups{api: command.APIClient{
		Base: base, Tenant: "/", User: cmp.Or(a.User, a.Getenv(command.UserEnv, "")), TLS: a.TLS,
		Limit: min(a.Timeout, accountTimeout), TimeoutFlag: cmd.Flags().Lookup("timeout"), Progress: a.NewStatusLine(),
	}}
	var described counters
	if !r.sameServer(cmd, a.Brokers) || r.api.Ask(cmd.Context(), "GET", r.api.Path(collection, name, ""), nil, &described) != nil {
		return counters{}
	}
	return described
}
