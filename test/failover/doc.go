// Package failover measures how long applications wait while one node of a cluster stays sick.
//
// A case starts three nodes and all clients, injects one fault, and keeps it in force until every client
// has been served again. Each kind of client has two flows of numbered messages, which cross:
//
//	producer that began at the sick node    ->  consumer that began at a healthy node
//	producer that began at a healthy node   ->  consumer that began at the sick node
//
// A producer waits from when a message is due until its acknowledgement. A consumer waits from that acknowledgement
// until it has the message. So a stuck producer does not count against its consumer, and a consumer at the sick node
// waits for a producer that is elsewhere. The sick node leads every flow's partition, unless it is a gateway.
//
// Kafka's clients are given the address of one node. The others connect through a load balancer that follows the
// Helm chart's readiness probe.
//
// `make failover` runs every fault in the lab. `make failover-cut` only cuts the metadata's leader from its peers,
// through proxies, which needs no privileges.
package failover
