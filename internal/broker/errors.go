package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// The errors that operations return, often wrapped with details: match with errors.Is. Errors
// of lower layers are re-exported here, so that a protocol's error table needs only this
// package. "Kafka" names the code that Kafka's own brokers use.
var (
	// ErrNotLeader: this node does not lead the shard, nothing happened, ask
	// the leader. Kafka: NOT_LEADER_OR_FOLLOWER (groups: NOT_COORDINATOR,
	// metadata: NOT_CONTROLLER).
	ErrNotLeader = replica.ErrNotLeader
	// ErrUnknownFate: leadership was lost, or the node is stopping, while the
	// operation was under way; it may yet take effect. Kafka:
	// NOT_LEADER_OR_FOLLOWER, AMQP: close the channel, HTTP: 5xx.
	ErrUnknownFate = replica.ErrUnknown
	// ErrBusy: too many bytes are in flight; nothing happened, try again.
	// Kafka: THROTTLING_QUOTA_EXCEEDED for metadata, REQUEST_TIMED_OUT for
	// data.
	ErrBusy = replica.ErrBusy
	// ErrClosed: the broker is stopping; nothing happened. Kafka:
	// NOT_LEADER_OR_FOLLOWER.
	ErrClosed = replica.ErrStopped
	// ErrDiskFull: produces are refused until space is freed; reads, settles,
	// deletes and commits still work. Kafka: KAFKA_STORAGE_ERROR.
	ErrDiskFull = shard.ErrDiskFull
	// ErrNoRoom: a record is so large that the disk might have no room for it,
	// though it is not full; nothing happened. Kafka: KAFKA_STORAGE_ERROR.
	ErrNoRoom = replica.ErrNoRoom
	// ErrMemoryLow: as ErrDiskFull, until the process uses less of the
	// machine's memory. Kafka: REQUEST_TIMED_OUT, as for ErrBusy.
	ErrMemoryLow = shard.ErrMemoryLow
	// ErrItemsFull: Redis values, DynamoDB items and MQTT state have reached their limit; writes
	// that delete or shrink one still work.
	ErrItemsFull = items.ErrFull
	// ErrReplyTooLarge: a gateway cannot fetch so much of a shard's state at once.
	ErrReplyTooLarge = shard.ErrReplyTooLarge
	// ErrStorage: the store failed (an I/O error); the node must be restarted.
	// Kafka: KAFKA_STORAGE_ERROR.
	ErrStorage = shard.ErrStorage
	// ErrDamaged: stored bytes do not match their checksum. Kafka:
	// KAFKA_STORAGE_ERROR.
	ErrDamaged = store.ErrDamaged
	// ErrMalformed: a stored batch is intact, but its producer has encoded its records wrongly. Kafka:
	// CORRUPT_MESSAGE.
	ErrMalformed = shard.ErrMalformed
	// ErrBucket: tiered records cannot be read at the moment; the reader keeps its position and
	// tries again. Kafka: KAFKA_STORAGE_ERROR.
	ErrBucket = store.ErrBucket
	// ErrCold: tiered records are being loaded. Only a reader that has asked not to wait gets
	// it, and no client does; see shard.Interest.
	ErrCold = store.ErrCold

	// ErrUnknownTopic: no topic of this name. Kafka: UNKNOWN_TOPIC_OR_PARTITION.
	ErrUnknownTopic = topic.ErrUnknownTopic
	// ErrUnknownTopicID: no topic with this uuid. Kafka: UNKNOWN_TOPIC_ID.
	ErrUnknownTopicID = metadata.ErrUnknownTopicID
	// ErrUnknownPartition: the partition was deleted, or its shard has not
	// heard of it yet. Kafka: UNKNOWN_TOPIC_OR_PARTITION.
	ErrUnknownPartition = topic.ErrUnknownPartition
	// ErrTopicExists. Kafka: TOPIC_ALREADY_EXISTS.
	ErrTopicExists = topic.ErrTopicExists
	// ErrInvalidTopic: not a name a topic can have. Kafka: INVALID_TOPIC_EXCEPTION.
	ErrInvalidTopic = topic.ErrInvalidName
	// ErrInvalidPartitions: a count out of range. Kafka: INVALID_PARTITIONS.
	ErrInvalidPartitions = topic.ErrInvalidPartitions
	// ErrInvalidReplication: more replicas than nodes. Kafka:
	// INVALID_REPLICATION_FACTOR.
	ErrInvalidReplication = metadata.ErrInvalidReplication
	// ErrInvalidConfig: a setting that does not exist or a value out of range.
	// Kafka: INVALID_CONFIG.
	ErrInvalidConfig = topic.ErrInvalidConfig
	// ErrPolicy: a limit of the cluster (number of topics or partitions) would
	// be exceeded. Kafka: POLICY_VIOLATION.
	ErrPolicy = topic.ErrTooMany
	// ErrInvalidParameter: an invalid parameter name or value. ErrUnknownParameter: the
	// parameter to delete does not exist.
	ErrInvalidParameter = parameter.ErrInvalid
	ErrUnknownParameter = parameter.ErrUnknown

	// ErrCorruptBatch: size, magic or checksum wrong. Kafka: CORRUPT_MESSAGE.
	ErrCorruptBatch = record.ErrCorrupt
	// ErrInvalidRecord: a well-formed batch that breaks a rule. Kafka:
	// INVALID_RECORD.
	ErrInvalidRecord = record.ErrInvalid
	// ErrTooLarge: larger than max.message.bytes. Kafka: MESSAGE_TOO_LARGE.
	ErrTooLarge = topic.ErrTooLarge
	// ErrListTooLarge: larger than segment.bytes. Kafka: RECORD_LIST_TOO_LARGE.
	ErrListTooLarge = topic.ErrListTooLarge
	// ErrInvalidTimestamp: outside message.timestamp.{before,after}.max.ms.
	// Kafka: INVALID_TIMESTAMP.
	ErrInvalidTimestamp = topic.ErrInvalidTimestamp

	// ErrOutOfOrderSequence: a gap in a producer's sequence. Kafka:
	// OUT_OF_ORDER_SEQUENCE_NUMBER.
	ErrOutOfOrderSequence = dedup.ErrOutOfOrder
	// ErrProducerEpoch: an epoch older than the one known. Kafka:
	// INVALID_PRODUCER_EPOCH on produce.
	ErrProducerEpoch = dedup.ErrFenced
	// ErrUnknownQueue: no queue of this name, or it was deleted. AMQP: 404.
	ErrUnknownQueue = route.ErrUnknownQueue
	// ErrExclusive: the queue has an exclusive consumer, or exclusive access was requested for
	// a queue that has consumers. AMQP: 403.
	ErrExclusive = queues.ErrExclusive
	// ErrConsumerTimeout: a session held a record longer than the queue allows,
	// and has lost its leases in that queue. AMQP: 406 PRECONDITION_FAILED.
	ErrConsumerTimeout = queues.ErrConsumerTimeout
	// ErrSettled: the record was already settled.
	ErrSettled = queues.ErrSettled
	// ErrLeaseOver: the lease has expired. SQS: the receipt handle has expired.
	ErrLeaseOver = queues.ErrLeaseOver
	// ErrLeaseLost: the record has since been leased to another receiver, or
	// this lease never existed.
	ErrLeaseLost = queues.ErrLeaseLost
	// ErrTooLong: the lease would exceed its maximum total duration.
	ErrTooLong = queues.ErrTooLong
	// ErrAnnotationsFull: an outcome was applied without its annotations, for which the shard has no room.
	ErrAnnotationsFull = queues.ErrAnnotationsFull
	// ErrRejected: a queue is full and refuses the publish. AMQP: basic.nack. Kafka: POLICY_VIOLATION.
	ErrRejected = shard.ErrRejected

	// ErrIDOrder: an entry id that is not above that of the last record.
	ErrIDOrder = shard.ErrIDOrder
	// ErrNoMoreIDs: a client has explicitly used the highest possible entry id, so no further
	// id can be generated.
	ErrNoMoreIDs = shard.ErrNoMoreIDs

	// ErrResharded: the Kinesis shard was closed by a split or merge, and its partition no
	// longer accepts records for it; nothing happened.
	ErrResharded = shard.ErrResharded
	// ErrResting: the partition has no open Kinesis shard. Kafka: POLICY_VIOLATION.
	ErrResting = shard.ErrResting

	// ErrMirrored: the topic is a read-only copy of another cluster's. Kafka: POLICY_VIOLATION.
	ErrMirrored = topic.ErrMirrored
	// ErrPromoting: the topic is a mirror that is about to open; nothing happened, try again.
	// Kafka: NOT_ENOUGH_REPLICAS.
	ErrPromoting = topic.ErrPromoting

	// ErrOffsetOutOfRange: below the log start offset or above the high watermark. Kafka:
	// OFFSET_OUT_OF_RANGE.
	ErrOffsetOutOfRange = topic.ErrOffsetOutOfRange

	// ErrUnknownTenant: no tenant of this name. AMQP: 530 NOT_ALLOWED.
	ErrUnknownTenant = route.ErrUnknownTenant
	// ErrDefaultTenant refuses to delete the default tenant.
	ErrDefaultTenant = route.ErrDefaultTenant
	// ErrProtected refuses to delete a tenant that ProtectTenant has protected.
	ErrProtected = metadata.ErrProtected
	// ErrUnknownExchange: no exchange of this name. AMQP: 404.
	ErrUnknownExchange = route.ErrUnknownExchange
	// ErrUnknownSubscription: the SNS subscription has been deleted.
	ErrUnknownSubscription = route.ErrUnknownBinding
	// ErrUnknownExchangeType. AMQP: 406 PRECONDITION_FAILED.
	ErrUnknownExchangeType = route.ErrUnknownType
	// ErrInternalExchange: clients may not publish to it. AMQP: 403.
	ErrInternalExchange = route.ErrInternal
	// ErrReserved: a name, or an exchange, that clients may not change. AMQP: 403
	// ACCESS_REFUSED.
	ErrReserved = route.ErrReserved
	// ErrInvalidArgument: an argument that is malformed or out of range. AMQP:
	// 406 PRECONDITION_FAILED.
	ErrInvalidArgument = route.ErrInvalidArgument
	// ErrNotEquivalent: redeclared with different properties; always a *NotEquivalentError.
	// AMQP: 406 PRECONDITION_FAILED.
	ErrNotEquivalent = route.ErrNotEquivalent
	// ErrLocked: the queue belongs to another session. AMQP: 405 RESOURCE_LOCKED.
	ErrLocked = route.ErrLocked
	// ErrInUse: the queue has consumers, or the exchange has bindings. AMQP: 406
	// PRECONDITION_FAILED.
	ErrInUse = route.ErrInUse
	// ErrNotEmpty: the queue has messages. AMQP: 406 PRECONDITION_FAILED.
	ErrNotEmpty = queues.ErrNotEmpty
	// ErrUnknownPolicy: no policy of this name.
	ErrUnknownPolicy = route.ErrUnknownPolicy
	// ErrChanged: the definition has changed since the caller read it.
	ErrChanged = metadata.ErrChanged
	// ErrInvalidName: not a name that a tenant or an exchange can have.
	ErrInvalidName = route.ErrInvalidName
	// ErrUnknownUser: no user of this name.
	ErrUnknownUser = access.ErrUnknownUser
	// ErrInvalidUser: an invalid name, hash or tags.
	ErrInvalidUser = access.ErrInvalidUser
	// ErrInvalidPattern: not a valid regular expression.
	ErrInvalidPattern = access.ErrInvalidPattern
	// ErrInvalidRule: an invalid access rule. Kafka: INVALID_REQUEST.
	ErrInvalidRule = access.ErrInvalidRule
	// ErrUnknownKey: no access key of this id.
	ErrUnknownKey = access.ErrUnknownKey
	// ErrUnknownToken: no token of this id.
	ErrUnknownToken = access.ErrUnknownToken
	// ErrInvalidQuota: an invalid quota. Kafka: INVALID_REQUEST.
	ErrInvalidQuota = access.ErrInvalidQuota
	// ErrNotQueue: a topic that was not declared as a queue. AMQP: 406.
	ErrNotQueue = shard.ErrNotQueue
	// ErrNotScheduled: the record is not, or no longer, scheduled for that time.
	ErrNotScheduled = shard.ErrNotScheduled

	// ErrRebalancing answers a JoinGroup or SyncGroup whose member has sent
	// another one since, and every member that must rejoin because of a
	// rebalance. Kafka: REBALANCE_IN_PROGRESS.
	ErrRebalancing = group.ErrRebalanceInProgress
	// ErrNotEnlisted refuses a transactional batch for a partition that was not added to the
	// transaction, and a non-transactional batch from a producer with an open transaction
	// there. Kafka: INVALID_TXN_STATE.
	ErrNotEnlisted = topic.ErrNotEnlisted
	// ErrStillOpen means that the producer's previous transaction is still open in the
	// partition. Kafka: CONCURRENT_TRANSACTIONS.
	ErrStillOpen = topic.ErrStillOpen
)

type (
	// NotEquivalentError says in which field a declaration differs from the
	// existing one, in RabbitMQ's words.
	NotEquivalentError = route.NotEquivalentError
	// NotFoundError says, in RabbitMQ's words, which queue or exchange does not
	// exist. It wraps ErrUnknownQueue or ErrUnknownExchange.
	NotFoundError = route.NotFoundError
	// UnknownSettingsError names the settings that a policy cannot have. It wraps
	// ErrInvalidArgument.
	UnknownSettingsError = route.UnknownSettingsError
)
