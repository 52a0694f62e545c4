// Package httpsink is the connector that sends the records of topics and the messages of queues to an
// HTTP endpoint, at least once (ADR 61).
//
// The endpoint's answer decides what happens to a request's records:
//
//	answer                            topic                    queue
//	2xx                               done                     acknowledged
//	timeout, 408, 5xx                 sent again               a failed attempt, by the queue's rules
//	no connection, 3xx, 401, 403,     sent again               returned without counting
//	404, 425, 429, and 409 after a
//	request without an answer
//	any other                         errors.tolerance         dead-lettered
//
// The third row is an outage, which says nothing about the records: an expired token must not empty a
// topic into its dead letters. A refused batch is halved until the record at fault is found.
//
// Records are sent in sequences: those of a partition, or the messages of a queue that have one key. A
// sequence has one request in flight. Nothing fences a deposed task, so every request has an id by
// which the endpoint can drop a repeat.
package httpsink
