// Package kafka is a mirror's source for any server that speaks Kafka's protocol, version 0.11 or
// later. It only reads. The library kgo supplies connections, logins and the routing of requests;
// its consumer is not used, because that decompresses batches and hides transaction markers.
//
// Each call runs on a goroutine of its own. Kafka answers the requests of a connection in order, so a
// fetch that waits would delay the others: each Source therefore has its own connections.
package kafka
