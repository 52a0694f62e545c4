package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	protocol "github.com/polylog-mq/polylog/internal/protocol/kafka"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Rules implements source.Source. It leaves out the ACLs that CreateAcls would refuse here.
func (s *Source) Rules(done func([]access.Rule, error)) {
	call(s, "reading the source's ACLs", done, func(ctx context.Context) (rules []access.Rule, _ error) {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		resp, err := req.RequestWith(ctx, s.client)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if errors.Is(err, kerr.SecurityDisabled) {
			return nil, errors.New("the source has no authorizer, and so no ACLs to copy")
		}
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			for _, a := range r.ACLs {
				rule, err := protocol.RuleOf(&kmsg.CreateACLsRequestCreation{
					ResourceType: r.ResourceType, ResourceName: r.ResourceName, ResourcePatternType: r.ResourcePatternType,
					Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType,
				})
				if err == nil {
					rules = append(rules, rule)
				}
			}
		}
		return rules, nil
	})
}
