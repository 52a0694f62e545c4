package sqsmessage

import (
	"encoding/json"
	"strings"
)

const (
	// DefaultAccount is the account of the default tenant.
	DefaultAccount = "000000000000"
	// DefaultRegion is the region of requests that name none.
	DefaultRegion = "us-east-1"
)

// TenantOf returns an account's tenant, which has the same name except for the default account.
func TenantOf(account string) string {
	if account == DefaultAccount {
		return ""
	}
	return account
}

// AccountOf returns the account of a tenant. Both "" and "/" name the default tenant.
func AccountOf(tenant string) string {
	if tenant == "" || tenant == "/" {
		return DefaultAccount
	}
	return tenant
}

// QueueARN returns an SQS queue's ARN.
func QueueARN(region, tenant, name string) string {
	return "arn:aws:sqs:" + region + ":" + AccountOf(tenant) + ":" + name
}

// TopicARN returns an SNS topic's ARN. A subscription's ARN adds a colon and its id.
func TopicARN(region, tenant, name string) string {
	return "arn:aws:sns:" + region + ":" + AccountOf(tenant) + ":" + name
}

// ParseARN returns the tenant and the resource that an ARN of a service, such as "sqs", names.
// The region is ignored.
func ParseARN(service, text string) (tenant, resource string, ok bool) {
	parts := strings.SplitN(text, ":", 6)
	if len(parts) != 6 || parts[0] != "arn" || parts[2] != service || parts[4] == "" || parts[5] == "" {
		return "", "", false
	}
	return TenantOf(parts[4]), parts[5], true
}

// ParseRedriveTarget returns the dead-letter queue in an SNS subscription's RedrivePolicy. ok is false unless the
// policy has the ARN of a queue.
func ParseRedriveTarget(policy string) (tenant, queue string, ok bool) {
	var p struct {
		Target string `json:"deadLetterTargetArn"`
	}
	if policy == "" || json.Unmarshal([]byte(policy), &p) != nil {
		return "", "", false
	}
	return ParseARN("sqs", p.Target)
}
