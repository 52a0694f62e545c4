// Package failover measures how long applications wait while one node of a cluster stays sick.
//
// A case starts three nodes and all clients, injects one fault, and keeps it in force until every client
// has been served again. Each kind of client has two flows of numbered messages, which cross:
//
//	producer that began at the sick node    ->  consumer that began at a healthy node
//	producer that began at a healthy node   ->  consumer that began at the sick node
//
// A producer waits from its first attempt to send a message until the acknowledgement. A consumer waits from that
// acknowledgement until it has the message. So a stuck producer does not count against its consumer, and the consumer
// at the sick node always has messages to wait for. The sick node leads every flow's partition, unless it is a gateway.
//
// Without flags, the test cuts the metadata's leader from its peers, which needs no privileges. `make failover` runs
// every fault in the lab.
package failover
