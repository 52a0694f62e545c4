package guardtest

import "github.com/polylog-mq/polylog/internal/protocol/aws"

// Steps that several rows share.
const (
	hasTopic    = `PUT /v1/topics/$ {"partitions":1}; `
	hasRecord   = hasTopic + `POST /v1/topics/$/records [{"value":"v"}]; `
	hasGroup    = hasRecord + commitOffset + "; "
	hasQueue    = `PUT /v1/queues/$ {"durable":true}; `
	hasMessage  = hasQueue + `POST /v1/queues/$/messages m; `
	hasExchange = `amqp exchange.declare exchange.declare-ok; `
	// After a first delivery, the next ones need no commit.
	hasDelivered = hasMessage + `POST /v1/queues/$/messages m; amqp get basic.get-ok; `

	commitOffset = `kafka OffsetCommit {"Version":7,"Group":"$","Topics":[{"Topic":"$","Partitions":[{"Offset":1}]}]}`
	produceTo    = `kafka Produce {"Version":9,"TimeoutMillis":9000,"Topics":[{"Topic":"$","Partitions":[{"Records":`
	idempotently = produceTo + `<idempotent>}]}],"Acks":-1}`
	hasProducer  = hasTopic + `kafka InitProducerID {"Version":3}; `
	initTxn      = `kafka InitProducerID {"Version":3,"TransactionalID":"$","TransactionTimeoutMillis":600000}`
	ofTxn        = ` {"Version":3,"TransactionalID":"$","ProducerID":<ProducerID>`
	addPartition = `kafka AddPartitionsToTxn` + ofTxn + `,"Topics":[{"Topic":"$","Partitions":[0]}]}`
	addOffsets   = `kafka AddOffsetsToTxn` + ofTxn + `,"Group":"$"}`
	hasTxn       = hasTopic + initTxn + "; " + addPartition + "; "
	commitTxn    = `kafka EndTxn` + ofTxn + `,"Commit":true}`
	ofMember     = ` {"Version":1,"GroupID":"$","MemberID":"$",`
	joinShare    = `kafka ShareGroupHeartbeat` + ofMember + `"SubscribedTopicNames":["$"]}`
	fetchShare   = `kafka ShareFetch` + ofMember + `"MaxRecords":1,"MaxBytes":9999,"Topics":[{"TopicID":<id>,"Partitions":[{}]}]`
	hasShare     = hasTopic + joinShare + "; " + fetchShare + `}; POST /v1/topics/$/records [{"value":"v"}]; `
	acquire      = fetchShare + `,"ShareSessionEpoch":1}`
	acceptShare  = ofMember + `"ShareSessionEpoch":2,"Topics":[{"TopicID":<id>,"Partitions":[{"AcknowledgementBatches":[{"AcknowledgeTypes":[1]}]}]}]}`
	seekShare    = `kafka AlterShareGroupOffsets {"GroupID":"$","Topics":[{"Topic":"$","Partitions":[{"StartOffset":1}]}]}`
	retention    = ` {"Resources":[{"ResourceType":"TOPIC","ResourceName":"$","Configs":[{"Name":"retention.ms","Value":"9999999"}]}]}`
	anACL        = `[{"ResourceType":"TOPIC","ResourceName":"$","ResourcePatternType":"LITERAL","Principal":"User:$","Host":"*","Operation":"READ","PermissionType":"ALLOW"}]}`
	createACL    = `kafka CreateACLs {"Version":2,"Creations":` + anACL
	deleteACL    = `kafka DeleteACLs {"Version":2,"Filters":` + anACL

	hasSQS      = `sqs:CreateQueue {"QueueName":"$"}; `
	hasSent     = hasSQS + `sqs:SendMessage {"QueueUrl":"$","MessageBody":"m"}; `
	hasReceived = hasSent + `sqs:ReceiveMessage {"QueueUrl":"$","VisibilityTimeout":600}; `
	deleteSQS   = `sqs:DeleteMessage {"QueueUrl":"$","ReceiptHandle":"<ReceiptHandle>"}`
	deleteBatch = `sqs:DeleteMessageBatch {"QueueUrl":"$","Entries":[{"Id":"a","ReceiptHandle":"<ReceiptHandle>"}]}`
	hasFIFO     = `sqs:CreateQueue {"QueueName":"$.fifo","Attributes":{"FifoQueue":"true"}}; `
	sendFIFO    = `sqs:SendMessage {"QueueUrl":"$.fifo","MessageBody":"m","MessageGroupId":"g","MessageDeduplicationId":"d"}`
	receiveFIFO = `sqs:ReceiveMessage {"QueueUrl":"$.fifo","ReceiveRequestAttemptId":"a"}`
	hasSNS      = `sns:CreateTopic {"Name":"$"}; `
	subscribed  = hasSQS + hasSNS + `sns:Subscribe {"TopicArn":"<TopicArn>","Protocol":"sqs","Endpoint":"arn:aws:sqs:us-east-1:` + aws.DefaultAccount + `:$"}`
	newKinesis  = `kinesis:CreateStream {"StreamName":"$","ShardCount":1}`
	newTable    = `dynamodb:CreateTable {"TableName":"$","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"k","KeyType":"HASH"}],` +
		`"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"S"}]}`
	putItem    = `dynamodb:PutItem {"TableName":"$","Item":{"k":{"S":"a"}}}`
	deleteItem = `dynamodb:DeleteItem {"TableName":"$","Key":{"k":{"S":"a"}}}`

	hasEntry   = `redis XADD $ 1-1 f v, XGROUP CREATE $ g 0; `
	hasPending = hasEntry + `redis XREADGROUP GROUP g c STREAMS $ >; `

	// A repeat of registerSchema is a lookup of a committed id, which needs no majority (ADR 44).
	registerSchema = `POST /subjects/$/versions {"schema":"\"string\""}`
)

// confirmations lists requests whose reply says that a change is durable. A row consists of steps, and the
// last is the request. $ is a name of the row's own, and <Field> a value from an earlier answer.
var confirmations = []string{
	hasTopic + produceTo + `<batch>}]}],"Acks":1}`,
	hasProducer + idempotently,
	hasRecord + commitOffset,
	hasGroup + `kafka OffsetDelete {"Group":"$","Topics":[{"Topic":"$","Partitions":[{}]}]}`,
	hasGroup + `kafka DeleteGroups {"Groups":["$"]}`,
	hasTopic + `kafka ConsumerGroupHeartbeat {"Version":1,"Group":"$","MemberID":"$","RebalanceTimeoutMillis":9000,"SubscribedTopicNames":["$"],"Topics":[]}`,
	initTxn,
	hasTopic + initTxn + "; " + addPartition,
	hasTxn + addOffsets,
	hasTxn + addOffsets + `; kafka TxnOffsetCommit` + ofTxn + `,"Group":"$","Topics":[{"Topic":"$","Partitions":[{}]}]}`,
	hasTxn + produceTo + `<transactional>}]}],"Acks":-1,"TransactionID":"$"}`,
	hasTxn + commitTxn,
	hasTxn + `kafka EndTxn` + ofTxn + `}`,
	hasTxn + `kafka WriteTxnMarkers {"Version":1,"Markers":[{"ProducerID":<ProducerID>,"Topics":[{"Topic":"$","Partitions":[0]}]}]}`,
	hasTopic + joinShare,
	hasShare + acquire,
	hasShare + acquire + `; kafka ShareAcknowledge` + acceptShare,
	hasShare + acquire + `; kafka ShareFetch` + acceptShare,
	hasRecord + seekShare,
	hasRecord + seekShare + `; kafka DeleteShareGroupOffsets {"GroupID":"$","Topics":[{"Topic":"$"}]}`,
	`kafka CreateTopics {"Version":4,"Topics":[{"Topic":"$","NumPartitions":1,"ReplicationFactor":-1}]}`,
	`kafka CreateTopics {"Version":4,"TimeoutMillis":0,"Topics":[{"Topic":"$","NumPartitions":1,"ReplicationFactor":-1}]}`,
	hasTopic + `kafka CreatePartitions {"Topics":[{"Topic":"$","Count":2}]}`,
	hasTopic + `kafka DeleteTopics {"Version":4,"TopicNames":["$"]}`,
	hasRecord + `kafka DeleteRecords {"Topics":[{"Topic":"$","Partitions":[{"Offset":1}]}]}`,
	hasTopic + `kafka AlterConfigs` + retention,
	hasTopic + `kafka IncrementalAlterConfigs` + retention,
	createACL,
	createACL + "; " + deleteACL,
	`kafka AlterClientQuotas {"Entries":[{"Entity":[{"Type":"user","Name":"$"}],"Ops":[{"Key":"producer_byte_rate","Value":1000}]}]}`,

	hasQueue + `amqp confirm.select publish basic.ack`,
	hasQueue + `amqp tx.select publish tx.commit tx.commit-ok`,
	hasMessage + `amqp tx.select get basic.get-ok; amqp ack tx.commit tx.commit-ok`,
	hasMessage + `amqp tx.select get basic.get-ok; amqp reject tx.commit tx.commit-ok`,
	hasMessage + `amqp queue.purge queue.purge-ok`,
	`amqp queue.declare queue.declare-ok`,
	hasQueue + `amqp queue.delete queue.delete-ok`,
	hasQueue + `amqp queue.bind queue.bind-ok`,
	hasQueue + `amqp queue.bind queue.bind-ok; amqp queue.unbind queue.unbind-ok`,
	`amqp exchange.declare exchange.declare-ok`,
	hasExchange + `amqp exchange.delete exchange.delete-ok`,
	hasExchange + `amqp exchange.bind exchange.bind-ok`,
	hasExchange + `amqp exchange.bind exchange.bind-ok; amqp exchange.unbind exchange.unbind-ok`,
	hasQueue + `stomp SEND|destination:/amq/queue/$`,
	hasQueue + `stomp SEND|destination:/amq/queue/$ DISCONNECT`,
	hasQueue + `stomp BEGIN|transaction:t SEND|destination:/amq/queue/$|transaction:t COMMIT|transaction:t`,
	`stomp SUBSCRIBE|destination:/topic/$`,
	`mqtt CONNECT`,
	hasQueue + `POST /api/bindings/%2F/e/amq.topic/q/$ {"routing_key":"$"}; mqtt CONNECT PUBLISH`,
	`mqtt CONNECT retain`,
	`mqtt CONNECT retain clear`,
	`mqtt CONNECT SUBSCRIBE`,
	`mqtt CONNECT share`,
	`mqtt CONNECT SUBSCRIBE UNSUBSCRIBE`,
	hasQueue + `amqp10 transfer`,
	hasMessage + `amqp10 DELETE /queues/*/messages`,
	`amqp10 PUT /queues/*`,
	hasQueue + `amqp10 DELETE /queues/*`,
	hasQueue + `amqp10 POST /bindings`,
	hasQueue + `amqp10 POST /bindings; amqp10 DELETE /bindings`,
	`amqp10 PUT /exchanges/*`,
	hasExchange + `amqp10 DELETE /exchanges/*`,

	`sqs:CreateQueue {"QueueName":"$"}`,
	hasSQS + `sqs:SendMessage {"QueueUrl":"$","MessageBody":"m"}`,
	hasSQS + `sqs:SendMessageBatch {"QueueUrl":"$","Entries":[{"Id":"a","MessageBody":"m"}]}`,
	hasFIFO + sendFIFO,
	hasFIFO + sendFIFO + "; " + receiveFIFO,
	hasSent + `sqs:ReceiveMessage {"QueueUrl":"$"}`,
	hasReceived + deleteSQS,
	hasReceived + deleteBatch,
	hasReceived + `sqs:ChangeMessageVisibility {"QueueUrl":"$","ReceiptHandle":"<ReceiptHandle>","VisibilityTimeout":900}`,
	hasReceived + `sqs:ChangeMessageVisibilityBatch {"QueueUrl":"$","Entries":[{"Id":"a","ReceiptHandle":"<ReceiptHandle>","VisibilityTimeout":0}]}`,
	hasSent + `sqs:PurgeQueue {"QueueUrl":"$"}`,
	hasSQS + `sqs:SetQueueAttributes {"QueueUrl":"$","Attributes":{"DelaySeconds":"1"}}`,
	hasSQS + `sqs:TagQueue {"QueueUrl":"$","Tags":{"a":"b"}}`,
	hasSQS + `sqs:DeleteQueue {"QueueUrl":"$"}`,

	`sns:CreateTopic {"Name":"$"}`,
	subscribed,
	subscribed + `; sns:Publish {"TopicArn":"<TopicArn>","Message":"m"}`,
	subscribed + `; sns:PublishBatch {"TopicArn":"<TopicArn>","PublishBatchRequestEntries":[{"Id":"a","Message":"m"}]}`,
	subscribed + `; sns:SetSubscriptionAttributes {"SubscriptionArn":"<SubscriptionArn>","AttributeName":"RawMessageDelivery","AttributeValue":"true"}`,
	subscribed + `; sns:Unsubscribe {"SubscriptionArn":"<SubscriptionArn>"}`,
	hasSNS + `sns:SetTopicAttributes {"TopicArn":"<TopicArn>","AttributeName":"DisplayName","AttributeValue":"a"}`,
	hasSNS + `sns:DeleteTopic {"TopicArn":"<TopicArn>"}`,

	newKinesis,
	newKinesis + `; kinesis:PutRecord {"StreamName":"$","PartitionKey":"k","Data":"AA=="}`,
	newKinesis + `; kinesis:PutRecords {"StreamName":"$","Records":[{"PartitionKey":"k","Data":"AA=="}]}`,
	newKinesis + `; kinesis:SplitShard {"StreamName":"$","ShardToSplit":"` + shardID + `","NewStartingHashKey":"1000"}`,
	newKinesis + `; kinesis:UpdateShardCount {"StreamName":"$","TargetShardCount":2,"ScalingType":"UNIFORM_SCALING"}`,
	newKinesis + `; kinesis:IncreaseStreamRetentionPeriod {"StreamName":"$","RetentionPeriodHours":48}`,
	newKinesis + `; kinesis:AddTagsToStream {"StreamName":"$","Tags":{"a":"b"}}`,
	newKinesis + `; kinesis:DescribeStream {"StreamName":"$"}; kinesis:RegisterStreamConsumer {"StreamARN":"<StreamARN>","ConsumerName":"c"}`,
	newKinesis + `; kinesis:DeleteStream {"StreamName":"$"}`,

	newTable,
	newTable + "; " + putItem,
	newTable + `; dynamodb:UpdateItem {"TableName":"$","Key":{"k":{"S":"a"}},"AttributeUpdates":{"v":{"Action":"PUT","Value":{"S":"b"}}}}`,
	newTable + "; " + putItem + "; " + deleteItem,
	newTable + `; dynamodb:DeleteTable {"TableName":"$"}`,

	`redis XADD $ * f v`,
	hasEntry + `redis XADD $ * f v`,
	hasEntry + `redis XADD $ IDMP p i * f v`,
	hasEntry + `redis MULTI, XADD $ * f v, EXEC`,
	hasEntry + `redis XDEL $ 1-1`,
	hasEntry + `redis XDELEX $ IDS 1 1-1`,
	hasEntry + `redis XTRIM $ MAXLEN 0`,
	hasEntry + `redis XSETID $ 5-5`,
	hasEntry + `redis XGROUP CREATE $ h 0`,
	hasEntry + `redis XGROUP SETID $ g 1-1`,
	hasEntry + `redis XGROUP CREATECONSUMER $ g c`,
	hasEntry + `redis XGROUP DESTROY $ g`,
	hasEntry + `redis XREADGROUP GROUP g c STREAMS $ >`,
	hasEntry + `redis XREADGROUP GROUP g c NOACK STREAMS $ >`,
	hasEntry + `redis EXPIRE $ 900`,
	hasEntry + `redis DEL $`,
	hasPending + `redis XACK $ g 1-1`,
	hasPending + `redis XACKDEL $ g IDS 1 1-1`,
	hasPending + `redis XNACK $ g FAIL IDS 1 1-1`,
	hasPending + `redis XCLAIM $ g d 0 1-1`,
	hasPending + `redis XAUTOCLAIM $ g d 0 0`,
	hasPending + `redis XGROUP DELCONSUMER $ g c`,
	`redis SET $ v NX`,
	`redis SET $ v EX 900; redis PERSIST $`,
	`redis SET $ v; redis DEL $`,
	`redis ZADD $ 1 a`,
	`redis ZADD $ 1 a; redis ZREM $ a`,
	`redis ZADD $ 1 a; redis ZPOPMIN $`,

	registerSchema,
	registerSchema + `; DELETE /subjects/$`,
	registerSchema + `; DELETE /subjects/$/versions/1`,
	`PUT /config/$ {"compatibility":"NONE"}`,
	`PUT /mode/$ {"mode":"READONLY"}`,

	`PUT /v1/topics/$ {}`,
	hasTopic + `POST /v1/topics/$/records [{"value":"v"}]`,
	hasTopic + `PATCH /v1/topics/$ {"set":{"retention.ms":"9999999"}}`,
	hasTopic + `DELETE /v1/topics/$`,
	hasRecord + `POST /v1/topics/$/purge`,
	hasTopic + `PUT /v1/groups/$ {"topic":"$"}`,
	hasGroup + `POST /v1/groups/$/seek {"to":"start"}`,
	hasGroup + `DELETE /v1/groups/$`,
	hasPending + `POST /v1/groups/g/ack?stream=$ {"ids":["1-1"]}`,
	hasEntry + `POST /v1/streams/$/trim {"keep":0}`,
	`PUT /v1/queues/$ {"durable":true}`,
	hasQueue + `POST /v1/queues/$/messages m`,
	hasMessage + `POST /v1/queues/$/purge`,
	hasMessage + `PUT /v1/queues/$-to {"durable":true}; POST /v1/queues/$/redrive {"to":"$-to"}`,
	hasQueue + `DELETE /v1/queues/$`,
	`PUT /v1/tenants/$ {}`,

	`PUT /api/queues/%2F/$ {"durable":true}`,
	`PUT /api/policies/%2F/$ {"pattern":"^none","definition":{"max-length":1}}`,
	`PUT /api/global-parameters/$ {"value":1}`,
	`POST /api/definitions {"queues":[{"name":"$","vhost":"/","durable":true}]}`,
	hasQueue + `POST /api/exchanges/%2F/amq.default/publish {"routing_key":"$","payload":"m"}`,
	hasDelivered + `POST /api/queues/%2F/$/get {"count":1,"ackmode":"ack_requeue_false"}`,
	hasDelivered + `POST /api/queues/%2F/$/get {"count":1,"ackmode":"reject_requeue_false"}`,
	hasMessage + `DELETE /api/queues/%2F/$/contents`,
}

// noOps is like confirmations, for requests that change nothing as far as the leader knows.
var noOps = []string{
	hasProducer + idempotently + "; " + idempotently,
	hasTxn + commitTxn + "; " + commitTxn,
	hasTopic + `kafka DeleteRecords {"Topics":[{"Topic":"$","Partitions":[{}]}]}`,
	deleteACL,
	hasQueue + `amqp queue.purge queue.purge-ok`,
	hasQueue + `amqp queue.unbind queue.unbind-ok`,
	`amqp queue.delete queue.delete-ok`,
	hasQueue + `amqp10 DELETE /queues/*/messages`,
	`mqtt CONNECT clear`,
	hasQueue + `amqp10 DELETE /bindings`,
	`amqp10 DELETE /queues/*`,
	hasFIFO + sendFIFO + "; " + sendFIFO,
	hasReceived + deleteSQS + "; " + deleteSQS,
	hasReceived + deleteSQS + "; " + deleteBatch,
	hasSQS + `sqs:PurgeQueue {"QueueUrl":"$"}`,
	hasSQS + `sqs:UntagQueue {"QueueUrl":"$","TagKeys":["a"]}`,
	newTable + "; " + deleteItem,
	`redis DEL $`,
	`redis XACK $ g 1-1`,
	hasEntry + `redis XACK $ g 1-1`,
	hasEntry + `redis XACK $ other 1-1`,
	hasEntry + `redis XDEL $ 9-9`,
	hasEntry + `redis XACKDEL $ g IDS 1 9-9`,
	hasEntry + `redis XACKDEL $ other IDS 1 9-9`,
	hasEntry + `redis XTRIM $ MAXLEN 9`,
	hasEntry + `redis PERSIST $`,
	hasQueue + `POST /v1/queues/$/purge`,
}
