package definitions

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Access rules are Kafka ACLs, which RabbitMQ does not have. Definitions store them in a
// separate field that RabbitMQ ignores, and permissions list them in an extra field.

// ruleInfo is a rule in definitions.
type ruleInfo struct{ apitypes.Rule }

// definition stores a rule even if it has no effect, unlike Operator.AddRules: Kafka's clients can
// create such rules, so an export may contain them.
func (x *ruleInfo) definition(im *importing) definition {
	what := fmt.Sprintf("access rule for '%s'", x.Principal)
	r, err := accesscontrol.ReadRule(x.Rule)
	if err != nil {
		return definition{what, func(context.Context) error { return err }}
	}
	what += fmt.Sprintf(" (%s)", r)
	return definition{what, func(ctx context.Context) error {
		err := im.to.PutRule(ctx, r)
		if reason := r.CheckEffective(); err == nil && reason != nil {
			im.note(what, importWarning{fmt.Errorf("it is stored, but has no effect: %w", reason)})
		}
		return err
	}}
}

// allRules returns the rules that are not derived from a permission.
func allRules(b *broker.Broker) []ruleInfo {
	var list []ruleInfo
	for _, r := range b.Metadata.OwnRules() {
		list = append(list, ruleInfo{accesscontrol.DescribeRule(r)})
	}
	return list
}

func (x *ruleInfo) describe() string {
	r, _ := accesscontrol.ReadRule(x.Rule) // the import reports an invalid rule
	return fmt.Sprintf("the rule %q", r)
}

func (x *ruleInfo) remove(b *broker.Broker, done func(error)) {
	r, _ := accesscontrol.ReadRule(x.Rule) // it describes a stored rule
	b.Metadata.DeleteRules(shard.NoClient, []access.Rule{r}, done)
}
