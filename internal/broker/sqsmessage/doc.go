// Package sqsmessage maps the messages of SQS and SNS to records and back
// (docs/reference/mapping.md), and checks their text and attributes by Amazon's rules.
//
// It lies below the protocols because a message that any protocol publishes to an SNS topic is
// filtered by its attributes, and may be wrapped in SNS's envelope.
package sqsmessage
