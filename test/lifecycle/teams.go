//go:build linux

package lifecycle

import (
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
)

// teams has the prefixes of the names that each team owns, and of those that it may only read. Both
// teams own the temporary objects.
var teams = []struct{ name, owns, alsoReads string }{
	{shopTeam, "orders|payments|clicks|stock|sales|revenue|takings|chained_takings|page_views|notices", ""},
	{dispatchTeam, "mail|packing|amq.topic|mqtt-subscription-courier", "|notices"},
}

// createTeams follows docs/guide/teams.md. It gives the rights as permissions.
func (w *world) createTeams() {
	n := w.nodes[0]
	for _, t := range teams {
		n.run("user create %s --tag management", t.name)
		n.run("permission set %s --configure ^(%s) --write ^(%[2]s) --read ^(%[2]s%s)", t.name, t.owns+"|"+temporaryPrefix, t.alsoReads)
		n.run("access-key create %s --secret --id %[1]s", t.name)
	}
}

// checkTeams returns an error unless each team is refused an object of the other.
func (n *node) checkTeams() error {
	client := n.redis()
	defer client.Close()
	if err := client.XLen(n.w.Context(), "mail").Err(); !redis.HasErrorPrefix(err, "NOPERM") {
		return fmt.Errorf("the shop team is not refused the queue mail at %s: %w", n, err)
	}
	err := n.withChannel(n.w.Context(), func(channel *amqp.Channel) error { return channel.QueueBind("payments", "", "notices", false, nil) })
	if refusal, ok := errors.AsType[*amqp.Error](err); !ok || refusal.Code != amqp.AccessRefused {
		return fmt.Errorf("the dispatch team is not refused the topic payments at %s: %w", n, err)
	}
	return nil
}
