package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/draft"
	"github.com/polylog-mq/polylog/internal/ops/routing"
)

// This file imports SNS topics and subscriptions in SNS's own terms, for files that people write. An
// export has them among the exchanges and bindings, whose arguments hold all their attributes.

type snsTopicInfo struct {
	Name       string `json:"name"`
	Vhost      string `json:"vhost"`
	Attributes texts  `json:"attributes"`
	Tags       texts  `json:"tags"`
}

type subscriptionInfo struct {
	Topic      string `json:"topic"`
	Queue      string `json:"queue"`
	Vhost      string `json:"vhost"`
	Attributes texts  `json:"attributes"`
}

func (x *snsTopicInfo) spec() *sns.TopicSpec {
	return routing.SNSTopicSpec(x.Vhost, x.Name, apitypes.NewSNSTopic{Attributes: x.Attributes, Tags: x.Tags})
}

func (x *snsTopicInfo) definition(im *importing) definition {
	x.Vhost = im.vhostOf(x.Vhost)
	return definition{called("SNS topic", x.Name, x.Vhost), func(ctx context.Context) error {
		spec := x.spec()
		spec.Trusts = im.trusts
		_, err := im.to.CreateSNSTopic(ctx, spec)
		return im.topicResult(x.Vhost, x.Name, err)
	}}
}

func (x *subscriptionInfo) definition(im *importing) definition {
	x.Vhost = im.vhostOf(x.Vhost)
	return definition{
		called(fmt.Sprintf("subscription of queue '%s' to SNS topic", x.Queue), x.Topic, x.Vhost),
		func(ctx context.Context) error {
			err := im.to.Subscribe(ctx, x.Vhost, x.Topic, x.Queue, x.Attributes)
			if errors.Is(err, draft.ErrNoSNSTopic) {
				return fmt.Errorf("%w '%s'; list it under 'sns_topics'", err, x.Topic)
			}
			return kept(err)
		},
	}
}

// trust records that the file has asked for the routes of a policy or an exchange. Denials exist only in the default vhost.
func (im *importing) trust(vhost string, r metadata.Referrer) {
	if shard.TenantKey(vhost) == "" {
		im.trusted.Store(r, true)
	}
}

// trusts is a metadata.Trust.
func (im *importing) trusts(r metadata.Referrer) bool {
	_, ok := im.trusted.Load(r)
	return ok || im.alsoTrusts != nil && im.alsoTrusts(r)
}

func (p *Policy) referrer() metadata.Referrer {
	return metadata.PolicyReferrer(p.Name, p.Pattern, cmp.Or(p.ApplyTo, "all"), func(key string) string {
		setting, _ := p.Definition[key].(string)
		return setting
	})
}

func (x *Exchange) referrer() metadata.Referrer {
	alternate, _ := x.Arguments["alternate-exchange"].(string)
	return metadata.Referrer{Kind: metadata.ByExchange, Name: x.Name, Route: alternate}
}

// topicResult returns what the import reports for the creation of an SNS topic. A refused topic's bindings are left
// out, since a denied user may own an exchange of that name.
func (im *importing) topicResult(vhost, name string, err error) error {
	m := im.broker.Metadata
	if errors.Is(err, broker.ErrInvalidArgument) || err != nil && m.Frozen().Exposes(vhost, name) {
		im.refusedTopics.Store(objectID{vhost, name}, true)
		return err
	}
	return kept(err)
}

// binds reports whether one of a binding's exchanges satisfies f.
func (x *Binding) binds(f func(exchange objectID) bool) bool {
	return f(objectID{x.Vhost, x.Source}) || x.Kind == "exchange" && f(objectID{x.Vhost, x.Destination})
}
