package ops

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// SetClusterName names the cluster. It is a Conflict to rename a cluster that has federated exchanges.
func (d *Definer) SetClusterName(ctx context.Context, name string) error {
	value, err := json.Marshal(name)
	if err != nil {
		return fmt.Errorf("encoding the cluster's name: %w", err)
	}
	_, err = d.PutGlobalParameter(ctx, metadata.ClusterNameParameter, value)
	return err
}

// checkRename refuses a value for a parameter, or its deletion if value is nil, that renames a cluster with federated
// exchanges. The queues at their upstreams are named after the cluster, so their messages would be lost.
func (d *Definer) checkRename(ctx context.Context, k metadata.ParameterKey, value []byte) error {
	m := d.broker.Metadata
	if k.Component != parameter.Global || k.Name != metadata.ClusterNameParameter || m.ClusterNameFor(value) == m.ClusterName() {
		return nil
	}
	vhost, exchange, err := federation.FirstExchange(ctx, d.broker)
	if err != nil || exchange == "" {
		return err
	}
	return Errorf(Conflict, "renaming the cluster would lose the messages that wait upstream for the federated exchange '%s' in vhost '%s': "+
		"let the upstreams' queues drain, and remove the federation policies until the cluster has its new name", exchange, vhost)
}
