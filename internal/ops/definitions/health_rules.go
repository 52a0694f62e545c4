package definitions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
)

// healthRuleInfo is an expectation or a permanent mute in definitions.
type healthRuleInfo struct {
	Vhost  string `json:"vhost,omitempty"`
	Kind   string `json:"kind"`
	Name   string `json:"name,omitempty"`
	Stream string `json:"stream,omitempty"`
	Mute   string `json:"mute,omitempty"`
	MaxLag string `json:"max_lag,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// healthRules omits the rules for mirrors, nodes and the cluster from the export of one vhost.
func (e *exporting) healthRules() (list []healthRuleInfo) {
	for _, r := range ops.HealthRules(e.broker) {
		if !r.Temporary() && (e.whole || slices.Contains(e.vhosts, r.Object.Vhost)) {
			list = append(list, describeHealthRule(e.named(cmp.Or(r.Object.Vhost, metadata.DefaultTenant)), &r))
		}
	}
	return list
}

func describeHealthRule(vhost string, r *health.Rule) healthRuleInfo {
	d := r.Describe()
	return healthRuleInfo{vhost, d.Kind, d.Name, d.Stream, d.Mute, d.MaxLag, d.Reason}
}

func (x *healthRuleInfo) asked() apitypes.HealthRule {
	return apitypes.HealthRule{Kind: x.Kind, Name: x.Name, Stream: x.Stream, Mute: x.Mute, MaxLag: x.MaxLag, Reason: x.Reason}
}

func (x *healthRuleInfo) describe() string {
	return fmt.Sprintf("%s in vhost '%s'", x.asked(), x.Vhost)
}

func (x *healthRuleInfo) remove(b *broker.Broker, done func(error)) {
	r, err := ops.ReadHealthRule(x.Vhost, new(x.asked()), time.Time{})
	if err != nil {
		done(err)
		return
	}
	b.Metadata.DeleteParameter(shard.NoClient, ops.HealthRuleKey(&r), done)
}

func (x *healthRuleInfo) definition(im *importing) definition {
	vhost, asked := im.home(x.Vhost), x.asked()
	return definition{fmt.Sprintf("%s in vhost '%s'", strings.TrimPrefix(asked.String(), "the "), vhost), func(ctx context.Context) error {
		r, err := ops.ReadHealthRule(vhost, &asked, time.Time{})
		if err != nil {
			return err
		}
		return im.to.PutHealthRule(ctx, &r)
	}}
}
