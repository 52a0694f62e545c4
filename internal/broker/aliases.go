package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Aliases of package shard.

type (
	Answer            = shard.Answer
	Append            = shard.Append
	Ends              = shard.Ends
	Bundle            = shard.Bundle
	Client            = shard.Client
	Health            = shard.Health
	Interest          = shard.Interest
	Memory            = shard.Memory
	Partition         = shard.Partition
	PartitionProducer = shard.PartitionProducer
	Result            = shard.Result
	Conditions        = shard.Conditions
	TimeOffset        = shard.TimeOffset
	Topic             = shard.Topic
	Waiter            = shard.Waiter
)

// Aliases of package shares.

type (
	ShareOffset  = sharegroups.Offset
	ShareRefusal = sharegroups.Refusal
	SharePart    = sharegroups.Part
	ShareRequest = sharegroups.Request
	ShareSession = sharegroups.Session
)

// The protocols that keep notes on topics.
const (
	SQSAttributes     = shard.SQSAttributes
	KinesisAttributes = shard.KinesisAttributes
)

// Aliases of package dispatch.

type (
	ClaimSpec       = queues.ClaimSpec
	Claimed         = queues.Claimed
	Consumer        = queues.Consumer
	ConsumerSpec    = queues.ConsumerSpec
	Delivery        = queues.Delivery
	Drain           = queues.Drain
	Draining        = queues.Draining
	BatchInfo       = queues.BatchInfo
	LeaseID         = queues.LeaseID
	TimedLease      = queues.TimedLease
	Publish         = queues.Publish
	Queue           = queues.Queue
	QueueDefinition = queues.QueueDefinition
	QueueRetry      = queues.QueueRetry
	QueueSettings   = queues.QueueSettings
	QueueStats      = queues.QueueStats
	Reader          = queues.Reader
	ReceiveSpec     = queues.ReceiveSpec
	Router          = queues.Router
	Routes          = queues.Routes
	Scheduled       = queues.Scheduled
	Session         = queues.Session
	Span            = queues.Span
	Outcome         = queues.Outcome
)

// The verdicts on a delivery, the policies of overflow, and what a Claim makes of the
// count of returns.
const (
	Accept         = queues.Accept
	Release        = queues.Release
	ReleaseCounted = queues.ReleaseCounted
	Reject         = queues.Reject

	DropHead                = queues.DropHead
	RejectPublish           = queues.RejectPublish
	RejectPublishDeadLetter = queues.RejectPublishDeadLetter

	Drained    = queues.Drained
	DrainRuns  = queues.DrainRuns
	DrainStuck = queues.DrainStuck

	CountUp   = queues.CountUp
	CountKeep = queues.CountKeep
)

// DefaultQueueSettings returns the settings of a queue declared without
// options.
func DefaultQueueSettings() QueueSettings { return queues.DefaultQueueSettings() }

// Aliases of package cursors.

type (
	CursorDelivery = redisgroups.Delivery
	CursorGroup    = redisgroups.Group
	CursorPlace    = redisgroups.Place
	CursorStream   = redisgroups.Stream
	CursorView     = redisgroups.View
)

// Aliases of package coordinator.

type (
	GroupPartition = coordinator.GroupPartition
	GroupWait      = coordinator.GroupWait
)

// Aliases of package metadata.

type (
	AlterTopic      = metadata.AlterTopic
	Binding         = metadata.Binding
	Config          = metadata.Config
	ConfigChange    = metadata.ConfigChange
	ConfigOp        = metadata.ConfigOp
	Exchange        = metadata.Exchange
	ExchangeSpec    = metadata.ExchangeSpec
	GrowTopic       = metadata.GrowTopic
	NewTopic        = metadata.NewTopic
	Parameter       = metadata.Parameter
	ParameterKey    = metadata.ParameterKey
	Policy          = metadata.Policy
	QueueChange     = metadata.QueueChange
	QueueLimitError = metadata.QueueLimitError
	TenantInfo      = metadata.TenantInfo
	TopicRef        = metadata.TopicRef
	TopicResult     = metadata.TopicResult
	User            = metadata.User
	UserSpec        = metadata.UserSpec

	// Table is the body of an AMQP field table: arguments and headers.
	Table = route.Table
)

// The operations of Kafka's IncrementalAlterConfigs.
const (
	ConfigSet      = metadata.ConfigSet
	ConfigDelete   = metadata.ConfigDelete
	ConfigAppend   = metadata.ConfigAppend
	ConfigSubtract = metadata.ConfigSubtract
)

// DefaultTenant is the tenant of Kafka's clients and of AMQP's vhost "/"; "" stands for
// it too.
const DefaultTenant = metadata.DefaultTenant

// ParseAge reads an age as RabbitMQ writes it ("7D", "90m"), in ms; see
// route.ParseAge.
func ParseAge(s string) (ms int64, ok bool) { return route.ParseAge(s) }

// Death records that a record was dead-lettered from a queue; see deadletter.Death.
type Death = deadletter.Death

// Deaths returns a record's history of dead-lettering, nil if it has none.
func Deaths(r *record.Record) ([]Death, error) { return deadletter.Deaths(r) }

// The headers of a record that the broker itself reads and writes
// (docs/protocol/mapping.md); see package deadletter.
const (
	HeaderDeaths      = deadletter.HeaderDeaths
	HeaderOrigin      = deadletter.HeaderOrigin
	HeaderExchange    = deadletter.HeaderExchange
	HeaderRoutingKey  = deadletter.HeaderRoutingKey
	HeaderProperties  = deadletter.HeaderProperties
	HeaderBlindCopies = deadletter.HeaderBlindCopies
)
