package console

import (
	"maps"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/routing"
)

// snsType is the value of the form for a new exchange that asks for an SNS topic.
const snsType = "sns"

// subscriptionRow is a subscription on an exchange's page.
type subscriptionRow struct {
	apitypes.Subscription
	// Fields fills the form that changes it.
	Fields map[string]string
}

// snsPart is what an exchange's page shows if the exchange is an SNS topic.
type snsPart struct {
	apitypes.SNSTopic
	Rows []subscriptionRow
}

// snsPartOf returns nil if the exchange is not an SNS topic.
func (q *request) snsPartOf(name string) *snsPart {
	t, err := routing.For(q.ops).SNSTopic(name)
	if err != nil {
		return nil
	}
	p := &snsPart{SNSTopic: t}
	for _, s := range t.Subscriptions {
		fields := map[string]string{
			"subscription": s.ID, "queue": s.Queue, "raw": strconv.FormatBool(s.Raw()), "filter": s.Filter(), "scope": apitypes.ScopeAttributes,
		}
		if s.FiltersBody() {
			fields["scope"] = apitypes.ScopeBody
		}
		p.Rows = append(p.Rows, subscriptionRow{s, fields})
	}
	return p
}

func (q *request) doneWithSNSTopic(err error, format string, args ...any) (*view, error) {
	if err != nil {
		return nil, err
	}
	return q.done("exchange", []string{"name", q.FormValue("name")}, format, args...)
}

// alterSNSTopic sets or removes one attribute or tag.
func alterSNSTopic(q *request) (*view, error) {
	key, value, remove := strings.TrimSpace(q.FormValue("key")), q.FormValue("value"), q.FormValue("do") == "remove"
	var change apitypes.SNSTopicChange
	switch isTag := q.FormValue("kind") == "tag"; {
	case isTag && remove:
		change.Untag = []string{key}
	case isTag:
		change.Tags = map[string]string{key: value}
	case remove:
		change.Attributes = map[string]string{key: ""}
	default:
		change.Attributes = map[string]string{key: value}
	}
	return q.doneWithSNSTopic(routing.For(q.ops).AlterSNSTopic(q.Context(), q.FormValue("name"), change), "%s was changed.", key)
}

// subscriptionAttributes reads the form of a subscription. An empty filter removes the filter.
func (q *request) subscriptionAttributes() map[string]string {
	set := map[string]string{apitypes.RawMessageDelivery: q.FormValue("raw"), apitypes.FilterPolicy: "", apitypes.FilterPolicyScope: ""}
	if filter := strings.TrimSpace(q.FormValue("filter")); filter != "" {
		set[apitypes.FilterPolicy], set[apitypes.FilterPolicyScope] = strings.ReplaceAll(filter, "\r\n", "\n"), q.FormValue("scope")
	}
	return set
}

func subscribe(q *request) (*view, error) {
	n := apitypes.NewSubscription{Queue: q.queueField("queue"), Attributes: q.subscriptionAttributes()}
	maps.DeleteFunc(n.Attributes, func(_, value string) bool { return value == "" })
	_, err := routing.For(q.ops).Subscribe(q.Context(), q.FormValue("name"), n)
	return q.doneWithSNSTopic(err, "The queue %s is subscribed.", n.Queue)
}

func alterSubscription(q *request) (*view, error) {
	change := apitypes.SubscriptionChange{Attributes: q.subscriptionAttributes()}
	err := routing.For(q.ops).AlterSubscription(q.Context(), q.FormValue("name"), q.FormValue("subscription"), change)
	return q.doneWithSNSTopic(err, "The subscription was changed.")
}

func unsubscribe(q *request) (*view, error) {
	return q.doneWithSNSTopic(
		routing.For(q.ops).Unsubscribe(q.Context(), q.FormValue("name"), q.FormValue("subscription")),
		"The subscription was deleted.",
	)
}
