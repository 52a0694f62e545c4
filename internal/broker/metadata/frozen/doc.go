// Package frozen holds the indirect protections of a denial on a topic's name: those by which it also covers the SNS
// topic of that name, and the routes that could lead to it (ADRs 62, 66 and 67).
//
// They are released, so they stay, but they are never extended: a rule for an exchange needs none of them (ADR 73).
// They are the only reason why a request can fail because of another user's denial, and no other package asks whether
// there is one. docs/reference/topic-denials.md describes them for users.
//
// A denial on a topic's name always covers requests of SNS. It covers other requests once the exchange has SNS
// attributes, because AMQP applications often give an exchange the name of a queue. An SNS topic with attributes is
// restricted while any user has such a denial. One without attributes is then unprotected, and SNS refuses it.
package frozen
