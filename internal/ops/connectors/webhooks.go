package connectors

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/connect/webhook"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

// These are all that a request without a valid signature learns.
var (
	errNoWebhook = ops.Errorf(ops.NotFound, "there is no such webhook")
	errUnsigned  = ops.Errorf(ops.Unauthenticated, "the signature is missing or wrong, or its time is more than five minutes off")
)

// ReceiveWebhook writes a request's body to the target of a webhook source, as Ingest does. It needs no
// login, but the request's signature, and the connector's owner needs write permission. An empty tenant
// means the default one.
//
// Without a valid signature the error is NotFound or Unauthenticated. With one, it is Invalid if the target
// refuses the record, and otherwise Overloaded or Unavailable, so that the sender tries again.
func ReceiveWebhook(ctx context.Context, n ops.Node, tenant, name string, header http.Header, body []byte) (apitypes.Produced, error) {
	service := n.Connectors()
	c, err := service.Get(shard.TenantKey(tenant), name)
	if err != nil {
		return apitypes.Produced{}, errNoWebhook
	}
	hook, is := service.Instantiate(c).(*webhook.Hook)
	if !is {
		return apitypes.Produced{}, errNoWebhook
	}
	r, id, err := hook.Receive(header, body, n.Broker().Now())
	if err != nil {
		service.Count(c, connect.Unsigned)
		return apitypes.Produced{}, errUnsigned
	}
	written, err := writeAsOwner(ctx, n, c, hook.Target(), r, id)
	switch kind := ops.KindOf(err); {
	case err == nil && written.Records[0].Duplicate:
		service.Count(c, connect.Repeated)
	case err == nil:
		service.Count(c, connect.Written)
	case kind == ops.Invalid:
		service.Count(c, connect.Refused)
	case kind != ops.Overloaded:
		err = ops.Errorf(ops.Unavailable, "the webhook '%s' cannot write: %w", name, err)
	}
	return written, err
}

// checkWebhookTarget refuses a webhook source whose target would refuse every request, because its records have no key.
func (c *Operator) checkWebhookTarget(config rest.Config) error {
	b := c.o.Node().Broker()
	class, t := c.Class(config["connector.class"]), b.Metadata.TopicOf(c.tenant, strings.TrimSpace(config[webhook.TargetSetting]))
	if class == nil || !class.Receives || t == nil {
		return nil
	}
	if !ops.NeedsKey(b.QueueOf(t.Partitions[0])) && !t.Settings.Compact {
		return nil
	}
	return fmt.Errorf("%q needs a key in each record, and a webhook's records have none: "+
		"choose a target that is not a FIFO queue, a Kinesis stream or a compacted topic", t.Name)
}

func writeAsOwner(
	ctx context.Context, n ops.Node, c *connect.Connector, target string, r record.Record, id string,
) (apitypes.Produced, error) {
	if c.State() != rest.Running {
		return apitypes.Produced{}, fmt.Errorf("its state is %s", strings.ToLower(c.State()))
	}
	owner, err := n.Connectors().Owner(c)
	if err != nil {
		return apitypes.Produced{}, err
	}
	o, err := ops.NewOperator(n, owner, c.Tenant())
	if err != nil {
		return apitypes.Produced{}, err
	}
	if id != "" { // senders choose their ids, so one webhook's must not suppress another's
		id = fmt.Sprintf("webhook %d %s", c.ID(), id)
	}
	return o.Ingest(ctx, target, []ops.IngestRecord{{Record: r}}, id)
}
