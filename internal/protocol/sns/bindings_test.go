package sns

import (
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func TestOrderOfBindingsDoesNotChooseTheForm(t *testing.T) {
	filtered := func(raw, policy string) route.Table {
		return route.Table(nil).WithSNSAttributes(map[string]string{
			route.RawMessageDelivery: raw, route.FilterPolicy: policy, route.FilterPolicyScope: route.ScopeMessageBody,
		})
	}
	bindings := []*metadata.Binding{
		{Source: "t", Destination: "q", Key: "z", Arguments: filtered("true", `{"n":[1]}`)},
		{Source: "t", Destination: "q", Key: "a", Arguments: filtered("false", `{"n":[1,2]}`)},
		{Source: "t", Destination: "u", ToExchange: true},
		{Source: "t", Destination: "v", ToExchange: true},
		{Source: "u", Destination: "q", Arguments: filtered("false", `{"n":[3]}`)},
		{Source: "v", Destination: "q", Arguments: filtered("false", `{"n":[3]}`)},
	}
	for _, order := range []string{"forwards", "backwards"} {
		c := newClient(t)
		arn := c.topic("t")
		c.topic("u")
		c.topic("v")
		c.queue("q")
		for _, b := range bindings {
			if err := c.bind(b); err != nil {
				t.Fatal(err)
			}
		}
		for _, body := range []string{`{"n":1}`, `{"n":2}`, `{"n":3}`} {
			c.ok("Publish", arn, "Message="+body)
		}
		got := c.bodies("q")
		if len(got) != 3 || got[0] != `{"n":1}` || !strings.Contains(got[1], topicPrefix+"t") || !strings.Contains(got[2], topicPrefix+"u") {
			t.Errorf("bound %s, the queue holds %.130q", order, got)
		}
		slices.Reverse(bindings)
	}
}
