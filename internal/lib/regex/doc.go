// Package regex matches the regular expressions of RabbitMQ's policies and
// permissions against names.
//
// RabbitMQ uses Perl-compatible expressions, and many in practice start with a
// look-ahead, such as ^(?!amq\.). Go's regexp lacks look-around and back references.
// Expressions without look-around are left to it; otherwise each look-around is
// compiled separately and evaluated where the match reaches it.
//
// Replicated state depends on the results, which rules out backtracking libraries: they
// need a time limit, so members could disagree. Here a match visits each instruction
// and position once and stops after a fixed number of steps. As in RabbitMQ, exceeding
// the limit counts as no match.
package regex
