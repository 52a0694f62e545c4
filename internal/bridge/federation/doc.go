// Package federation fetches messages from upstream AMQP servers for the local
// exchanges and queues that a policy selects. It interoperates with RabbitMQ's plugin:
// either end can be RabbitMQ.
//
// A federated exchange has its own queue at the upstream (exchange.go). Its local
// bindings are mirrored there, so only matching messages cross the network. A federated
// queue consumes from the upstream queue of the same name while local consumers are
// idle (queue.go). A change of the upstream keeps an exchange's backlog (backlog.go),
// or reports it (ledger.go).
//
// Links (links.go) reads parameters (config.go) and policies, and keeps one link per
// exchange or queue and upstream. A link runs only while the users who have defined it
// may do what it does (authors.go).
package federation
