package guardtest

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// onlyLooks matches the operations whose names show that they are read-only.
var onlyLooks = regexp.MustCompile(`^(kafka (Describe|List)|aws \w+:(Describe|List|Get)|(http|console|registry|sql|connect|amqp10 management,) GET |redis \w+ HELP$)`)

// sparesRecords lists, by protocol, the operations that onlyLooks does not match but that
// neither write nor remove records. Spaces within a name are written as +.
var sparesRecords = map[string]string{
	"kafka": `Fetch Metadata ApiVersions SaslHandshake SaslAuthenticate FindCoordinator OffsetForLeaderEpoch CreateTopics CreatePartitions
		JoinGroup Heartbeat LeaveGroup SyncGroup ConsumerGroupHeartbeat ConsumerGroupDescribe DeleteGroups OffsetCommit OffsetFetch OffsetDelete
		InitProducerId AddPartitionsToTxn AddOffsetsToTxn EndTxn WriteTxnMarkers TxnOffsetCommit
		ShareGroupHeartbeat ShareGroupDescribe AlterShareGroupOffsets DeleteShareGroupOffsets
		CreateAcls DeleteAcls AlterClientQuotas AlterUserScramCredentials
		AlterReplicaLogDirs ElectLeaders AlterPartitionReassignments UpdateFeatures`,
	"amqp": `access.request basic.cancel basic.cancel-ok basic.qos basic.recover basic.recover-async confirm.select tx.rollback tx.select
		channel.close channel.close-ok channel.flow channel.flow-ok channel.open
		connection.close connection.close-ok connection.open connection.start-ok connection.tune-ok connection.update-secret
		exchange.bind exchange.declare exchange.delete exchange.unbind queue.bind queue.unbind`,
	"amqp10": `attach,+exchange attach,+dynamic+source attach,+dynamic+target management,+PUT+/auth/tokens
		management,+PUT+/exchanges/* management,+DELETE+/exchanges/* management,+POST+/bindings management,+DELETE+/bindings`,
	"redis": `AUTH HELLO PING ECHO QUIT RESET SELECT READONLY READWRITE WAIT WAITAOF INFO LASTSAVE TIME MULTI DISCARD WATCH UNWATCH
		CLIENT+GETNAME CLIENT+ID CLIENT+INFO CLIENT+KILL CLIENT+LIST CLIENT+NO-EVICT CLIENT+NO-TOUCH CLIENT+REPLY CLIENT+SETINFO CLIENT+SETNAME
		PUBLISH SPUBLISH SUBSCRIBE PSUBSCRIBE SSUBSCRIBE UNSUBSCRIBE PUNSUBSCRIBE SUNSUBSCRIBE
		PUBSUB+CHANNELS PUBSUB+NUMPAT PUBSUB+NUMSUB PUBSUB+SHARDCHANNELS PUBSUB+SHARDNUMSUB
		CLIENT+UNBLOCK CLUSTER+INFO CLUSTER+NODES CLUSTER+SHARDS CLUSTER+SLOTS COMMAND+COUNT COMMAND+DOCS COMMAND+GETKEYS COMMAND+INFO
		COMMAND+LIST CONFIG+GET CONFIG+RESETSTAT CONFIG+SET FUNCTION+FLUSH MEMORY+USAGE MODULE+LIST OBJECT+ENCODING
		EVAL EVALSHA SCRIPT+EXISTS SCRIPT+FLUSH SCRIPT+LOAD DBSIZE EXISTS GET KEYS PERSIST PTTL RANDOMKEY SCAN TTL TYPE
		XACK XAUTOCLAIM XCFGSET XCLAIM XGROUP+CREATE XGROUP+CREATECONSUMER XGROUP+DELCONSUMER XGROUP+DESTROY XGROUP+SETID XIDMPRECORD
		XINFO+CONSUMERS XINFO+GROUPS XINFO+STREAM XLEN XNACK XPENDING XRANGE XREAD XREADGROUP XREVRANGE XSETID
		EXPIRETIME PEXPIRETIME ROLE TOUCH ZADD ZCARD ZCOUNT ZINCRBY ZLEXCOUNT ZMSCORE ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE
		ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE
		MGET SETNX INCR INCRBY INCRBYFLOAT DECR DECRBY`,
	"aws": `sqs:CreateQueue sqs:AddPermission sqs:RemovePermission sqs:TagQueue sqs:UntagQueue sqs:CancelMessageMoveTask
		sqs:ChangeMessageVisibility sqs:ChangeMessageVisibilityBatch
		sns:CreateTopic sns:DeleteTopic sns:SetTopicAttributes sns:TagResource sns:UntagResource
		sns:Subscribe sns:SetSubscriptionAttributes sns:Unsubscribe
		kinesis:CreateStream kinesis:SplitShard kinesis:MergeShards kinesis:UpdateShardCount kinesis:SubscribeToShard
		kinesis:AddTagsToStream kinesis:RemoveTagsFromStream kinesis:TagResource kinesis:UntagResource kinesis:PutResourcePolicy
		kinesis:DeleteResourcePolicy kinesis:RegisterStreamConsumer kinesis:DeregisterStreamConsumer kinesis:EnableEnhancedMonitoring
		kinesis:DisableEnhancedMonitoring kinesis:StartStreamEncryption kinesis:StopStreamEncryption kinesis:UpdateAccountSettings
		kinesis:UpdateMaxRecordSize kinesis:UpdateStreamMode kinesis:UpdateStreamRecordDistributionStrategy kinesis:UpdateStreamWarmThroughput
		dynamodb:CreateTable dynamodb:UpdateTable dynamodb:PutItem dynamodb:UpdateItem dynamodb:DeleteItem dynamodb:Query dynamodb:Scan
		dynamodb:TagResource dynamodb:UntagResource dynamodb:UpdateTimeToLive dynamodb:UpdateContinuousBackups`,
	"console": `POST+/login POST+/logout POST+/job POST+/schema POST+/seek POST+/redrive-group POST+/delete-group POST+/new-queue
		POST+/new-topic POST+/grow-topic POST+/new-exchange POST+/delete-exchange POST+/bind POST+/put-user POST+/delete-user
		POST+/permit POST+/put-health-rule POST+/delete-health-rule POST+/close POST+/new-group POST+/alter-group POST+/ack-entries POST+/claim-entries POST+/delete-consumer
		POST+/register-consumer POST+/deregister-consumer POST+/put-acl POST+/delete-acl POST+/put-quota POST+/delete-quota
		POST+/new-access-key POST+/delete-access-key POST+/new-token POST+/delete-token POST+/put-vhost POST+/protect-vhost
		POST+/delete-offsets POST+/split-shard POST+/merge-shards POST+/invite-node POST+/drain-node POST+/retire-node POST+/finish-upgrade
		POST+/control-sql-query POST+/verify-tier POST+/back-up POST+/verify-backup POST+/keep-node POST+/move-shard POST+/reset-clock
		POST+/connector-form POST+/test-connector POST+/pause-connector POST+/stop-connector POST+/reset-connector POST+/delete-connector
		POST+/register-schema POST+/plan-import POST+/import POST+/delete-shovel POST+/delete-upstream
		POST+/alter-sns-topic POST+/subscribe POST+/alter-subscription POST+/unsubscribe POST+/pause-mirror POST+/promote-mirror POST+/fail-over-mirror`,
	"http": `POST+/v1/health/rules POST+/v1/health/rules/remove
		POST+/v1/operations/{name}/pause POST+/v1/operations/{name}/stop POST+/v1/quotas POST+/v1/quotas/remove
		PUT+/v1/streams/{name}/consumers DELETE+/v1/streams/{name}/consumers POST+/v1/streams/{name}/split POST+/v1/streams/{name}/merge
		POST+/v1/tier/verify POST+/v1/backup/cuts POST+/v1/backup/verify POST+/v1/clock/reset
		POST+/v1/mirror/topics POST+/v1/mirror/ends POST+/v1/mirror/records POST+/v1/mirror/state POST+/v1/mirror/offsets POST+/v1/mirror/items
		POST+/v1/mirror/summary
		POST+/v1/mirrors/{name}/pause POST+/v1/mirrors/{name}/promote POST+/v1/mirrors/{name}/failover`,
	"connect": `DELETE+/connectors/{name} PUT+/connectors/{name}/pause PUT+/connectors/{name}/stop PUT+/connectors/{name}/topics/reset
		PATCH+/connectors/{name}/offsets DELETE+/connectors/{name}/offsets PUT+/connector-plugins/{name}/config/validate`,
	"mqtt":  `CONNACK PUBREC PUBREL PUBCOMP SUBACK UNSUBACK PINGREQ PINGRESP AUTH`,
	"stomp": `CONNECT STOMP BEGIN ABORT DISCONNECT`,
	"sql":   `POST+/query POST+/query-stream POST+/close-query`,
	"registry": `POST+/subjects/{subject} POST+/subjects/{subject}/versions DELETE+/subjects/{subject} DELETE+/subjects/{subject}/versions/{version}
		POST+/compatibility/subjects/{subject}/versions POST+/compatibility/subjects/{subject}/versions/{version}
		POST+/associations PUT+/associations/resources/{id} DELETE+/associations/resources/{id}
		PUT+/config DELETE+/config PUT+/config/{subject} DELETE+/config/{subject} PUT+/mode DELETE+/mode PUT+/mode/{subject} DELETE+/mode/{subject}`,
}

// sparingRoutes matches the HTTP routes that touch no records: they either concern objects
// other than queues, topics and streams, or only create such an object.
var sparingRoutes = regexp.MustCompile(`^http (\w+ /(v1|api)/(access-keys|auth|bindings|cluster|cluster-name|connections|feature-flags|` +
	`federation-links|global-parameters|groups|permissions|rebalance|rules|settings|shovels|sns-topics|tokens|topic-permissions|user-limits|users|` +
	`vhost-limits|(compare-)?definitions)(/|$)|(PUT|DELETE) /(v1|api)/exchanges/|PUT /(v1|api)/(queues|tenants|vhosts)/|DELETE /api/parameters/|.*/protection$)`)

// testedElsewhere maps operations that write or remove records only indirectly, through a path
// that the tables here cover, to an explanation.
var testedElsewhere = map[string]string{
	"kafka ShareFetch":                                   "acknowledges, and so dead-letters: TestShareDeadLetterIsChecked of package kafka",
	"kafka ShareAcknowledge":                             "as ShareFetch",
	"mqtt CONNECT":                                       "can delete only a session's queues: TestCleanStartSparesTopicsAndStreams",
	"mqtt DISCONNECT":                                    "as CONNECT; a will takes the path of PUBLISH",
	"mqtt SUBSCRIBE":                                     "consumes only the subscription's queue: package mqtt",
	"mqtt SUBSCRIBE, shared":                             "as SUBSCRIBE",
	"mqtt UNSUBSCRIBE":                                   "can delete only a shared subscription's queue: package mqtt",
	"mqtt PUBACK":                                        "settles as basic.ack and basic.reject do",
	"stomp ACK":                                          "settles as basic.ack does",
	"stomp NACK":                                         "settles as basic.nack does",
	"http DELETE /v1/tenants/{name}":                     "deletes everything in the tenant, of every kind",
	"http DELETE /api/vhosts/{vhost}":                    "as /v1/tenants",
	"http PUT /v1/policies/{name}":                       "limits queues and streams, and of a topic only its queue consumers: package brokertest",
	"http DELETE /v1/policies/{name}":                    "as PUT",
	"http PUT /api/policies/{vhost}/{name}":              "as /v1/policies",
	"http DELETE /api/policies/{vhost}/{name}":           "as /v1/policies",
	"http PUT /api/operator-policies/{vhost}/{name}":     "as /v1/policies",
	"http DELETE /api/operator-policies/{vhost}/{name}":  "as /v1/policies",
	"http POST /v1/queues/{name}/schedule/cancel":        "settles a message, as basic.ack does",
	"http POST /v1/queues/{name}/schedule/now":           "releases a message that was checked when it was scheduled",
	"console POST /sql":                                  "executes statements as sql POST /ksql does",
	"console POST /deliver":                              "as /v1/queues/{name}/schedule",
	"console POST /put-shovel":                           "as PUT /api/parameters",
	"console POST /put-upstream":                         "as PUT /api/parameters",
	"console POST /put-policy":                           "as /v1/policies",
	"console POST /delete-policy":                        "as /v1/policies",
	"console POST /delete-vhost":                         "as /v1/tenants",
	"http POST /v1/operations/{name}/resume":             "continues a redrive",
	"http POST /v1/webhooks/{name}":                      "writes as HTTP ingest does, for the connector's owner: test/sinks",
	"http POST /v1/backup/resume":                        "lets retention, expiry and jobs continue after a restore: package cluster/backup",
	"http POST /v1/tier/take-over":                       "lets the cluster delete the objects that it has released: package cluster/backup",
	"console POST /resume-restored":                      "as /v1/backup/resume",
	"http PUT /v1/mirrors/{name}":                        "copies records that their source has checked, into topics that it creates: test/mirror",
	"http POST /v1/mirrors/{name}/resume":                "as PUT",
	"http POST /v1/mirrors/{name}/diverged":              "as PUT",
	"http POST /v1/mirrors/{name}/start-jobs":            "executes statements and creates connectors, as an import and /connectors do: test/mirror",
	"http POST /v1/mirrors/{name}/delete":                "can delete the topics that the mirror has created: test/mirror",
	"console POST /new-mirror":                           "as /v1/mirrors",
	"console POST /resume-mirror":                        "as /v1/mirrors",
	"console POST /save-diverged":                        "as /v1/mirrors",
	"console POST /start-mirror-jobs":                    "as /v1/mirrors",
	"console POST /delete-mirror":                        "as /v1/mirrors",
	"connect POST /connectors":                           "starts a job, which writes and consumes with its owner's rights: package bridge/connect and test/sinks",
	"connect PUT /connectors/{name}/config":              "as POST /connectors",
	"connect PATCH /connectors/{name}/config":            "as POST /connectors",
	"connect PUT /connectors/{name}/resume":              "as POST /connectors",
	"connect POST /connectors/{name}/restart":            "as POST /connectors",
	"connect POST /connectors/{name}/tasks/{id}/restart": "as POST /connectors",
	"connect POST /connectors/{name}/snapshot":           "as POST /connectors",
	"console POST /snapshot-connector":                   "as connect POST /connectors",
	"console POST /put-connector":                        "as connect POST /connectors",
	"console POST /resume-connector":                     "as connect POST /connectors",
	"console POST /restart-connector":                    "as connect POST /connectors",
	"http POST /v1/trash/{name}/restore":                 "brings back records that were checked, and can move the name's holder to the trash: package opstest",
	"http DELETE /v1/trash/{name}":                       "erases an object that is deleted already: package opstest",
	"http DELETE /v1/mqtt/sessions/{name}":               "deletes a session's own queues, and never a topic or a mirror's copy: package opstest",
	"http DELETE /v1/mqtt/retained/{name}":               "deletes an item, not a record: package opstest",
	"console POST /delete-mqtt-session":                  "as /v1/mqtt",
	"console POST /delete-retained":                      "as /v1/mqtt",
	"console POST /restore-trashed":                      "as /v1/trash",
	"console POST /erase-trashed":                        "as /v1/trash",
	"console POST /take-over":                            "as /v1/tier/take-over",
}

// servedOperations returns every operation of every listener, as "protocol name".
func servedOperations(n *node) (all []string) {
	for _, l := range n.Listening() {
		if l.Protocol != "cluster" &&
			!slices.ContainsFunc(protocols, func(p *protocol) bool { return p.name == strings.TrimSuffix(l.Protocol, "-ws") }) {
			n.t.Errorf("the protocol %s is not among those that this package walks", l.Protocol)
		}
	}
	for _, p := range protocols {
		if p == &httpProtocol || p == &registryProtocol || p == &sqlProtocol || p == &connectProtocol {
			continue // these operations have their path wildcards filled in
		}
		for _, op := range p.operations(n, root) {
			all = append(all, p.name+" "+op.name)
		}
	}
	for _, route := range append(n.promised("http"), n.promised("management")...) {
		all = append(all, "http "+route)
	}
	for _, name := range []string{"registry", "sql", "connect"} {
		for _, route := range n.promised(name) {
			all = append(all, name+" "+route)
		}
	}
	table, err := os.ReadFile("../../web/console/routes.go")
	pages := regexp.MustCompile(`pattern: "([^"]+)"`).FindAllSubmatch(table, -1)
	if len(pages) == 0 {
		n.t.Fatalf("the console's routes were not found: %v", err)
	}
	for _, page := range pages {
		all = append(all, "console "+string(page[1]))
	}
	return all
}

// TestOperationsAreClassified fails for a new protocol or operation until it is added to the
// table writeWays or removals, or is listed in this file as touching no records.
func TestOperationsAreClassified(t *testing.T) {
	t.Parallel()
	known := map[string]bool{}
	for _, way := range writeWays {
		for _, name := range way.covers {
			known[name] = true
		}
	}
	for _, r := range removals {
		for _, name := range r.covers {
			known[name] = true
		}
	}
	for name := range testedElsewhere {
		known[name] = true
	}
	for protocol, names := range sparesRecords {
		for name := range strings.FieldsSeq(names) {
			known[protocol+" "+strings.ReplaceAll(name, "+", " ")] = true
		}
	}
	for _, name := range servedOperations(start(t)) {
		if strings.Contains(name, " /v1/management/") {
			continue // it runs the handler of the same route under /api/, which is classified
		}
		if !known[name] && !onlyLooks.MatchString(name) && !sparingRoutes.MatchString(name) {
			t.Errorf("%s: add it to writeWays if it writes records, to removals if it can destroy any, or else to sparesRecords", name)
		}
		delete(known, name)
	}
	for name := range known {
		t.Errorf("%s is classified, but not served", name)
	}
}
