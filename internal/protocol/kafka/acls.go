package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// DescribeAcls, CreateAcls and DeleteAcls, keys 29, 30 and 31, versions 1-3.
//
// ACLs are the rules of state/access, which all protocols enforce. RabbitMQ permissions for
// the vhost / are listed as ACLs and can be deleted. A regular expression that is neither a
// name nor a prefix is shown, and can be created, as the literal name "regex:<expression>".
// Kafka has no resource type for exchanges, so their rules are neither listed nor deleted.
//
// Every ACL that Kafka stores is stored, with its host as it was written, except a denial that
// could not be enforced. Hosts are compared as addresses, in filters too.

const regexPrefix = "regex:"

// aclTypes are the types of resources that have rules, by Kafka's number.
var aclTypes = map[kmsg.ACLResourceType]access.Type{
	kmsg.ACLResourceTypeTopic:           access.Topic,
	kmsg.ACLResourceTypeGroup:           access.Group,
	kmsg.ACLResourceTypeCluster:         access.Cluster,
	kmsg.ACLResourceTypeTransactionalId: access.TransactionalID,
	kmsg.ACLResourceTypeDelegationToken: access.DelegationToken,
	kmsg.ACLResourceTypeUser:            access.KafkaUser,
}

// aclResource is a rule's resource in Kafka's terms.
type aclResource struct {
	kind    kmsg.ACLResourceType
	pattern kmsg.ACLResourcePatternType
	name    string
}

func resourceOf(r access.Rule) (a aclResource) {
	for kind, t := range aclTypes {
		if t == r.Type {
			a.kind = kind
		}
	}
	a.name = r.Name
	switch r.Matching {
	case access.Prefixed:
		a.pattern = kmsg.ACLResourcePatternTypePrefixed
	case access.ByRegex:
		a.pattern, a.name = kmsg.ACLResourcePatternTypeLiteral, regexPrefix+r.Name
	default:
		a.pattern = kmsg.ACLResourcePatternTypeLiteral
	}
	return a
}

func permissionType(r access.Rule) kmsg.ACLPermissionType {
	if r.Deny {
		return kmsg.ACLPermissionTypeDeny
	}
	return kmsg.ACLPermissionTypeAllow
}

// principalOf returns a rule's principal as type:name.
func principalOf(r access.Rule) string {
	return cmp.Or(r.PrincipalType, access.UserPrincipal) + ":" + r.Principal
}

// parsePrincipal is the inverse of principalOf.
func parsePrincipal(text string) (kind, name string, ok bool) {
	kind, name, ok = strings.Cut(text, ":")
	if kind == access.UserPrincipal {
		return "", name, ok
	}
	return kind, name, ok && kind != ""
}

// RuleOf converts an ACL to a rule. Errors: those of access.Rule.Check.
func RuleOf(a *kmsg.CreateACLsRequestCreation) (r access.Rule, err error) {
	kind, name, ok := parsePrincipal(a.Principal)
	if !ok {
		return r, fmt.Errorf("%w: a principal has the form User:name", access.ErrInvalidRule)
	}
	r = access.Rule{
		PrincipalType: kind, Principal: name, Host: a.Host,
		Type: aclTypes[a.ResourceType], Matching: access.Matching(a.ResourcePatternType), Name: a.ResourceName,
		Operation: access.Operation(a.Operation), Deny: a.PermissionType == kmsg.ACLPermissionTypeDeny,
	}
	if !r.Deny && a.PermissionType != kmsg.ACLPermissionTypeAllow {
		return r, fmt.Errorf("%w: a rule allows or denies", access.ErrInvalidRule)
	}
	if expression, ok := strings.CutPrefix(r.Name, regexPrefix); ok && r.Matching == access.Literal {
		r.Matching, r.Name = access.ByRegex, expression
	} else if r.Matching == access.ByRegex {
		return r, fmt.Errorf("%w: there is no pattern type %d", access.ErrInvalidRule, a.ResourcePatternType)
	}
	return r, r.Check()
}

func createACLs(c *call, req *kmsg.CreateACLsRequest) {
	resp := kmsg.NewPtrCreateACLsResponse()
	resp.Results = make([]kmsg.CreateACLsResponseResult, len(req.Creations))
	allowed := c.allows(access.Admin, access.Cluster, "")
	var rules []access.Rule
	var results []*kmsg.CreateACLsResponseResult
	for i := range req.Creations {
		result := &resp.Results[i]
		rule, err := RuleOf(&req.Creations[i])
		switch {
		case !allowed:
			result.ErrorCode = errClusterAuthorizationFailed
		case err != nil:
			result.ErrorCode, result.ErrorMessage = controllerCode(err), messageOf(err)
		default:
			rules, results = append(rules, rule), append(results, result)
			c.changes(rule.String())
		}
	}
	if len(rules) == 0 {
		c.reply(resp)
		return
	}
	c.server.opts.Broker.Metadata.PutRules(c.session, rules, func(err error) {
		for _, r := range results {
			r.ErrorCode, r.ErrorMessage = controllerCode(err), messageOf(err)
		}
		c.reply(resp)
	})
}

// findACLs returns the rules that match a filter, in order. A filter with a principal or a
// resource name is answered from an index.
func (c *call) findACLs(f *kmsg.DeleteACLsRequestFilter) []access.Rule {
	q := access.RuleQuery{Name: orEmpty(f.ResourceName), Covering: f.ResourcePatternType == kmsg.ACLResourcePatternTypeMatch}
	q.PrincipalType, q.Principal, _ = parsePrincipal(orEmpty(f.Principal))
	rights := c.server.opts.Broker.Metadata.AccessSnapshot()
	list := rights.FindRules(q)
	if expression, ok := strings.CutPrefix(q.Name, regexPrefix); ok && !q.Covering {
		q.Name = expression
		list = append(list, rights.FindRules(q)...)
	}
	return slices.DeleteFunc(list, func(r access.Rule) bool { return r.Type == access.Exchange || !matches(f, r) })
}

// matches reports whether a rule matches a filter.
func matches(f *kmsg.DeleteACLsRequestFilter, r access.Rule) bool {
	is := resourceOf(r)
	if f.ResourceType != kmsg.ACLResourceTypeAny && f.ResourceType != is.kind ||
		f.Operation != kmsg.ACLOperationAny && f.Operation != kmsg.ACLOperation(r.Operation) ||
		f.PermissionType != kmsg.ACLPermissionTypeAny && f.PermissionType != permissionType(r) ||
		f.Principal != nil && *f.Principal != principalOf(r) ||
		f.Host != nil && access.CanonicalHost(*f.Host) != access.CanonicalHost(r.Host) {
		return false
	}
	switch f.ResourcePatternType {
	case kmsg.ACLResourcePatternTypeMatch:
		return f.ResourceName == nil || r.Covers(*f.ResourceName)
	case kmsg.ACLResourcePatternTypeAny, is.pattern:
		return f.ResourceName == nil || *f.ResourceName == is.name
	default:
		return false
	}
}

// checkFilter rejects a filter with unknown values.
func checkFilter(f *kmsg.DeleteACLsRequestFilter) error {
	if f.ResourceType == kmsg.ACLResourceTypeUnknown || f.ResourcePatternType == kmsg.ACLResourcePatternTypeUnknown ||
		f.Operation == kmsg.ACLOperationUnknown || f.PermissionType == kmsg.ACLPermissionTypeUnknown {
		return fmt.Errorf("%w: the filter has a part that is unknown", access.ErrInvalidRule)
	}
	return nil
}

func describeACLs(c *call, req *kmsg.DescribeACLsRequest) {
	resp := kmsg.NewPtrDescribeACLsResponse()
	f := kmsg.DeleteACLsRequestFilter{
		ResourceType: req.ResourceType, ResourceName: req.ResourceName, ResourcePatternType: req.ResourcePatternType,
		Principal: req.Principal, Host: req.Host, Operation: req.Operation, PermissionType: req.PermissionType,
	}
	if !c.allows(access.Describe, access.Cluster, "") {
		resp.ErrorCode = errClusterAuthorizationFailed
		c.reply(resp)
		return
	}
	if err := checkFilter(&f); err != nil {
		resp.ErrorCode, resp.ErrorMessage = errInvalidRequest, messageOf(err)
		c.reply(resp)
		return
	}
	at := map[aclResource]int{}
	for _, r := range c.findACLs(&f) {
		is := resourceOf(r)
		i, known := at[is]
		if !known {
			i = len(resp.Resources)
			at[is] = i
			x := kmsg.NewDescribeACLsResponseResource()
			x.ResourceType, x.ResourceName, x.ResourcePatternType = is.kind, is.name, is.pattern
			resp.Resources = append(resp.Resources, x)
		}
		x := kmsg.NewDescribeACLsResponseResourceACL()
		x.Principal, x.Host, x.Operation, x.PermissionType = principalOf(r), r.Host, kmsg.ACLOperation(r.Operation), permissionType(r)
		resp.Resources[i].ACLs = append(resp.Resources[i].ACLs, x)
	}
	c.reply(resp)
}

func deleteACLs(c *call, req *kmsg.DeleteACLsRequest) {
	resp := kmsg.NewPtrDeleteACLsResponse()
	allowed := c.allows(access.Admin, access.Cluster, "")
	var gone []access.Rule
	for i := range req.Filters {
		f := &req.Filters[i]
		result := kmsg.NewDeleteACLsResponseResult()
		err := checkFilter(f)
		switch {
		case !allowed:
			result.ErrorCode = errClusterAuthorizationFailed
		case err != nil:
			result.ErrorCode, result.ErrorMessage = errInvalidRequest, messageOf(err)
		default:
			for _, r := range c.findACLs(f) {
				gone = append(gone, r)
				c.changes(r.String())
				result.MatchingACLs = append(result.MatchingACLs, deletedACL(r))
			}
		}
		resp.Results = append(resp.Results, result)
	}
	if len(gone) == 0 {
		c.reply(resp)
		return
	}
	c.server.opts.Broker.Metadata.DeleteRules(c.session, gone, func(err error) {
		for i := range resp.Results {
			if r := &resp.Results[i]; err != nil && r.ErrorCode == errNone {
				r.ErrorCode, r.ErrorMessage, r.MatchingACLs = controllerCode(err), messageOf(err), nil
			}
		}
		c.reply(resp)
	})
}

func deletedACL(r access.Rule) kmsg.DeleteACLsResponseResultMatchingACL {
	is, x := resourceOf(r), kmsg.NewDeleteACLsResponseResultMatchingACL()
	x.ResourceType, x.ResourceName, x.ResourcePatternType = is.kind, is.name, is.pattern
	x.Principal, x.Host, x.Operation, x.PermissionType = principalOf(r), r.Host, kmsg.ACLOperation(r.Operation), permissionType(r)
	return x
}
