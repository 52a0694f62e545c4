package definitions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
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
			d := r.Describe()
			list = append(list, healthRuleInfo{e.named(cmp.Or(r.Object.Vhost, metadata.DefaultTenant)), d.Kind, d.Name, d.Stream, d.Mute, d.MaxLag, d.Reason})
		}
	}
	return list
}

func (x *healthRuleInfo) definition(im *importing) definition {
	vhost := im.home(x.Vhost)
	asked := apitypes.HealthRule{Kind: x.Kind, Name: x.Name, Stream: x.Stream, Mute: x.Mute, MaxLag: x.MaxLag, Reason: x.Reason}
	return definition{fmt.Sprintf("%s in vhost '%s'", strings.TrimPrefix(asked.String(), "the "), vhost), func(ctx context.Context) error {
		r, err := ops.ReadHealthRule(vhost, &asked, time.Time{})
		if err != nil {
			return err
		}
		return im.to.PutHealthRule(ctx, &r)
	}}
}
