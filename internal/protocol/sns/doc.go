// Package sns implements Amazon SNS for subscriptions of SQS queues (docs/reference/sns.md).
//
// A topic is a fanout exchange and a subscription is a binding (ADR 62). The broker checks
// attributes and messages, filters, wraps and deduplicates. This package translates requests and
// errors, and checks permissions: service.go lists the operations with the permission of each.
package sns
