package kafka

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DescribeClientQuotas, key 48, and AlterClientQuotas, key 49, versions 0-1.
//
// Quotas apply to users, client ids, pairs of both, or addresses, by name or as a default.
// producer_byte_rate, consumer_byte_rate and request_percentage are enforced.
//
//  Known gaps: controller_mutation_rate and connection_creation_rate are stored and shown but
// not enforced.

func describeClientQuotas(c *call, req *kmsg.DescribeClientQuotasRequest) {
	resp := kmsg.NewPtrDescribeClientQuotasResponse()
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	if !c.allows(access.DescribeConfigs, access.Cluster, "") {
		resp.ErrorCode, resp.Entries = errClusterAuthorizationFailed, nil
		c.reply(resp)
		return
	}
	if err := checkComponents(req.Components); err != nil {
		resp.ErrorCode, resp.ErrorMessage, resp.Entries = errInvalidRequest, messageOf(err), nil
		c.reply(resp)
		return
	}
	for _, q := range c.server.opts.Broker.Metadata.UserSnapshot().Quotas() {
		if !asked(req, q) {
			continue
		}
		e := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, s := range q.For {
			x := kmsg.NewDescribeClientQuotasResponseEntryEntity()
			x.Type = s.Kind
			if !s.Default {
				x.Name = &s.Name
			}
			e.Entity = append(e.Entity, x)
		}
		for _, l := range q.Limits {
			x := kmsg.NewDescribeClientQuotasResponseEntryValue()
			x.Key, x.Value = l.Name, l.Value
			e.Values = append(e.Values, x)
		}
		resp.Entries = append(resp.Entries, e)
	}
	c.reply(resp)
}

func checkComponents(list []kmsg.DescribeClientQuotasRequestComponent) error {
	for i, x := range list {
		switch {
		case x.EntityType != access.QuotaUser && x.EntityType != access.QuotaClient && x.EntityType != access.QuotaIP:
			return fmt.Errorf("%w: there are no quotas for '%s'", broker.ErrInvalidQuota, x.EntityType)
		case slices.ContainsFunc(list[:i], func(o kmsg.DescribeClientQuotasRequestComponent) bool { return o.EntityType == x.EntityType }):
			return fmt.Errorf("%w: the filter names '%s' twice", broker.ErrInvalidQuota, x.EntityType)
		case x.MatchType < kmsg.QuotasMatchTypeExact || x.MatchType > kmsg.QuotasMatchTypeAny ||
			(x.MatchType == kmsg.QuotasMatchTypeExact) != (x.Match != nil):
			return fmt.Errorf("%w: a filter is for a name, the default, or any", broker.ErrInvalidQuota)
		}
	}
	return nil
}

// asked reports whether a quota matches the request's filter.
func asked(req *kmsg.DescribeClientQuotasRequest, q *access.Quota) bool {
	for _, x := range req.Components {
		i := slices.IndexFunc(q.For, func(s access.Subject) bool { return s.Kind == x.EntityType })
		if i < 0 || x.MatchType == kmsg.QuotasMatchTypeDefault && !q.For[i].Default ||
			x.Match != nil && (q.For[i].Default || q.For[i].Name != *x.Match) {
			return false
		}
	}
	return !req.Strict || len(req.Components) == len(q.For)
}

func alterClientQuotas(c *call, req *kmsg.AlterClientQuotasRequest) {
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	allowed := c.allows(access.AlterConfigs, access.Cluster, "")
	for i := range req.Entries {
		e := kmsg.NewAlterClientQuotasResponseEntry()
		for _, x := range req.Entries[i].Entity {
			out := kmsg.NewAlterClientQuotasResponseEntryEntity()
			out.Type, out.Name = x.Type, x.Name
			e.Entity = append(e.Entity, out)
		}
		if !allowed {
			e.ErrorCode = errClusterAuthorizationFailed
		}
		resp.Entries = append(resp.Entries, e)
	}
	c.alterQuotas(req, resp, 0)
}

// alterQuotas changes the quotas from the i-th on, one after the other, and answers.
func (c *call) alterQuotas(req *kmsg.AlterClientQuotasRequest, resp *kmsg.AlterClientQuotasResponse, i int) {
	for ; i < len(req.Entries); i++ {
		if resp.Entries[i].ErrorCode != errNone {
			continue
		}
		var of []access.Subject
		for _, x := range req.Entries[i].Entity {
			s := access.Subject{Kind: x.Type, Default: x.Name == nil}
			if x.Name != nil {
				s.Name = *x.Name
			}
			of = append(of, s)
		}
		slices.SortFunc(of, func(a, b access.Subject) int { return cmp.Compare(a.Kind, b.Kind) })
		var changes []access.LimitChange
		for _, op := range req.Entries[i].Ops {
			changes = append(changes, access.LimitChange{Name: op.Key, Value: op.Value, Remove: op.Remove})
		}
		done := func(err error) {
			resp.Entries[i].ErrorCode, resp.Entries[i].ErrorMessage = controllerCode(err), messageOf(err)
		}
		if err := access.CheckQuota(of, changes); err != nil || req.ValidateOnly {
			done(err)
			continue
		}
		c.changes(fmt.Sprintf("quota of %+v: %+v", of, changes))
		c.server.opts.Broker.Metadata.ChangeQuota(c.session, of, changes, func(err error) {
			done(err)
			c.alterQuotas(req, resp, i+1)
		})
		return
	}
	c.reply(resp)
}
