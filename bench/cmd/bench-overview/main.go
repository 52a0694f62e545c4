// Command bench-overview draws docs/images/performance.svg, the manual's plot, from the published
// results. It measures nothing.
package main

import (
	"os"

	"github.com/polylog-mq/polylog/bench/report"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	quorum = "rabbitmq, quorum"
	always = "redis always"
)

// picks has the strong and the weak lines of each protocol.
var picks = []report.Pick{
	{Label: "Kafka: produce large batches", Report: "kafka", Line: "produce, 6 connections, 64 x 1 KB, 5 in flight", Peer: "kafka"},
	{Label: "Kafka: single records, 64 producers", Report: "kafka", Line: "produce, 64 connections, one at a time, 100 B", Peer: "kafka"},
	{Label: "Kafka: single records, one producer", Report: "kafka", Line: "produce, 1 connection, one at a time, 100 B", Peer: "kafka"},
	{Label: "Kafka: consume recent records", Report: "kafka", Line: "fetch the tail, 6 connections, 1 MiB", Peer: "kafka"},
	{Label: "Kafka: a group after its first pause", Report: "kafka", Line: "catch up after a group's first pause", Peer: "kafka"},
	{Label: "Kafka: producers during that pause", Report: "kafka", Line: "produce during a group's first pause, 650 x 100 B", Peer: "kafka"},
	{Label: "Kafka: first lagging consumer", Report: "kafka", Line: "catch up from level 0, first lagging consumer", Peer: "kafka"},
	{Label: "Kafka: later lagging consumers", Report: "kafka", Line: "catch up from level 0, later lagging consumers", Peer: "kafka"},
	{Label: "Kafka: second pass over old records", Report: "kafka", Line: "second pass over 1.5 GB", Peer: "kafka"},
	{Label: "Kafka: fan-out to ten groups", Report: "kafka", Line: "fan-out to 10 groups, 64 x 1 KB", Peer: "kafka"},
	{Label: "Kafka, three nodes with TLS: single records", Report: "production-kafka", Line: "produce, 64 connections, one at a time, 100 B", Peer: "kafka"},
	{Label: "RabbitMQ quorum queues: publish and consume 1 KB", Report: "amqp", Line: "publish and consume, 2 and 2, 1000 B", Peer: quorum, PeerSyncs: true},
	{Label: "RabbitMQ quorum queues: publish 16 KB", Report: "amqp", Line: "publish, 2 connections, 16000 B", Peer: quorum, PeerSyncs: true},
	{Label: "RabbitMQ quorum queues: publish one at a time", Report: "amqp", Line: "publish, one at a time, 100 B", Peer: quorum, PeerSyncs: true},
	{Label: "Redis: XADD, redis-benchmark, pipelines of 16", Report: "redis", Line: "XADD, redis-benchmark, pipeline 16", Peer: always, PeerSyncs: true},
	{Label: "Redis: XADD without a pipeline", Report: "redis", Line: "XADD, redis-benchmark, pipeline 1", Peer: always, PeerSyncs: true},
	{Label: "Redis: XREADGROUP and XACK, one at a time", Report: "redis", Line: "XREADGROUP and XACK, 1 at a time", Peer: always, PeerSyncs: true},
	{Label: "ElasticMQ: send, receive and delete in tens", Report: "sqs", Line: "cycle in tens", Peer: "elasticmq"},
	{Label: "ElasticMQ: send, receive and delete singly", Report: "sqs", Line: "cycle", Peer: "elasticmq"},
	{Label: "kinesalite: single records", Report: "kinesis", Line: "PutRecord, 32 connections", Peer: "kinesalite"},
}

func main() {
	svg, err := report.Overview("results", picks)
	runner.ExitOn(err)
	runner.ExitOn(os.WriteFile("../docs/images/performance.svg", []byte(svg), 0o644))
}
