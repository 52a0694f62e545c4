package console

import "github.com/polylog-mq/polylog/internal/state/access"

// need is the permission that a route requires. Administrators may do everything, as under
// /v1/; other users are limited by their permissions in the vhost.
type need struct {
	// need.action is checked on the object that the "name" parameter names. It is 0 if the
	// route has no object, or has several objects that the handler checks itself.
	action access.Action
	on     access.Type
	id     int
}

var (
	// The need "nobody" marks routes that require no login.
	nobody = need{id: 1}
	// The need "user" admits any console user. Pages show only the vhosts and objects that the
	// user may see.
	user = need{id: 2}
	// administrator is required to manage users, vhosts and the node.
	administrator = need{id: 3}
	// monitoring admits the users who may see all vhosts.
	monitoring = need{id: 4}

	seeQueue    = need{action: access.Describe, on: access.Topic}
	readQueue   = need{action: access.Consume, on: access.Topic}
	writeQueue  = need{action: access.Produce, on: access.Topic}
	alterQueue  = need{action: access.Alter, on: access.Topic}
	createQueue = need{action: access.Create, on: access.Topic}
	deleteQueue = need{action: access.Delete, on: access.Topic}
	readGroup   = need{action: access.Consume, on: access.Group}

	seeExchange        = need{action: access.Describe, on: access.Exchange}
	readExchange       = need{action: access.Consume, on: access.Exchange}
	writeExchange      = need{action: access.Produce, on: access.Exchange}
	alterExchange      = need{action: access.Alter, on: access.Exchange}
	createExchange     = need{action: access.Create, on: access.Exchange}
	deleteExchangeNeed = need{action: access.Delete, on: access.Exchange}
)

// pageRoute is a row of the table of pages and actions.
type pageRoute struct {
	pattern string
	need    need
	// handle returns the page to show, or nil if it has written the response itself.
	handle func(*request) (*view, error)
	// pageRoute.live is set for pages that are refreshed while they are open. pageRoute.stream
	// is set for pages that send their own server-sent events instead.
	live   bool
	stream func(*request)
	// judged is set for pages that show findings. Opening one runs the checks.
	judged bool
	// kafka is set for routes about Kafka topics, which are always in the default vhost.
	kafka bool
}

// routes lists all pages and actions.
var routes = []pageRoute{
	{pattern: "GET /login", need: nobody, handle: showLogin},
	{pattern: "POST /login", need: nobody, handle: login},
	{pattern: "POST /logout", need: nobody, handle: logout},
	{pattern: "GET /oidc-login", need: nobody, handle: startOpenID},
	{pattern: "GET /oidc-callback", need: nobody, handle: finishOpenID},

	{pattern: "GET /{$}", need: user, handle: overview, live: true, judged: true},
	{pattern: "GET /findings", need: user, handle: findingsView, live: true, judged: true},
	{pattern: "POST /put-health-rule", need: user, handle: putHealthRule},
	{pattern: "POST /delete-health-rule", need: user, handle: deleteHealthRule},

	{pattern: "GET /dead-letters", need: user, handle: deadLetters, live: true},
	{pattern: "POST /redrive", need: readQueue, handle: redrive},
	{pattern: "POST /discard", need: readQueue, handle: discard},
	{pattern: "POST /job", need: user, handle: steer},

	{pattern: "GET /messages", need: user, handle: messages, live: true, stream: follow},
	{pattern: "GET /search", need: user, handle: searchView},
	{pattern: "POST /produce", need: writeQueue, handle: produce},
	{pattern: "POST /schema", need: administrator, handle: putSchema},
	{pattern: "GET /download", need: readQueue, handle: download},

	{pattern: "GET /groups", need: user, handle: groupsView, live: true, judged: true},
	{pattern: "GET /group", need: readGroup, handle: groupView, live: true, judged: true},
	{pattern: "POST /seek", need: readGroup, handle: seek},
	{pattern: "POST /redrive-group", need: administrator, handle: redriveGroup, kafka: true},
	{pattern: "POST /delete-group", need: readGroup, handle: deleteGroup},
	{pattern: "POST /delete-offsets", need: readGroup, handle: deleteGroupOffsets, kafka: true},
	{pattern: "POST /new-group", need: readGroup, handle: newGroup},
	{pattern: "POST /alter-group", need: administrator, handle: alterGroup, kafka: true},
	{pattern: "POST /ack-entries", need: readGroup, handle: ackEntries},
	{pattern: "POST /claim-entries", need: readGroup, handle: claimEntries},
	{pattern: "POST /delete-consumer", need: readGroup, handle: deleteGroupConsumer},

	{pattern: "GET /streams", need: user, handle: streamsView, live: true, judged: true},
	{pattern: "GET /stream", need: user, handle: streamView, live: true, judged: true},
	{pattern: "POST /new-stream", need: createQueue, handle: newStream},
	{pattern: "POST /alter-stream", need: seeQueue, handle: alterStream},
	{pattern: "POST /split-shard", need: alterQueue, handle: splitShard},
	{pattern: "POST /merge-shards", need: alterQueue, handle: mergeShards},
	{pattern: "POST /trim-stream", need: deleteQueue, handle: trimStream},
	{pattern: "POST /delete-stream", need: deleteQueue, handle: deleteStream},
	{pattern: "POST /register-consumer", need: readQueue, handle: registerConsumer},
	{pattern: "POST /deregister-consumer", need: readQueue, handle: deregisterConsumer},

	{pattern: "GET /queues", need: user, handle: queuesView, live: true, judged: true},
	{pattern: "GET /queue", need: user, handle: queueView, live: true, judged: true},
	{pattern: "POST /new-queue", need: createQueue, handle: newQueue},
	{pattern: "POST /purge", need: readQueue, handle: purge},
	{pattern: "POST /delete-queue", need: deleteQueue, handle: removeQueue},
	{pattern: "POST /alter-queue", need: alterQueue, handle: alter},
	{pattern: "POST /deliver", need: readQueue, handle: deliver},

	{pattern: "GET /topics", need: user, handle: topicsView, live: true, judged: true},
	{pattern: "GET /topic", need: user, handle: topicView, live: true, kafka: true, judged: true},
	{pattern: "POST /new-topic", need: createQueue, handle: newTopic, kafka: true},
	{pattern: "POST /alter-topic", need: seeQueue, handle: alterTopic, kafka: true},
	{pattern: "POST /grow-topic", need: alterQueue, handle: growTopic, kafka: true},
	{pattern: "POST /trim-topic", need: deleteQueue, handle: trimTopic, kafka: true},
	{pattern: "POST /empty-topic", need: deleteQueue, handle: emptyTopic, kafka: true},
	{pattern: "POST /delete-topic", need: deleteQueue, handle: deleteTopic, kafka: true},

	{pattern: "GET /schemas", need: user, handle: subjectsView, live: true},
	{pattern: "GET /subject", need: user, handle: subjectView},
	{pattern: "POST /register-schema", need: user, handle: registerSchema},

	{pattern: "GET /sql", need: user, handle: sqlEditor},
	{pattern: "POST /sql", need: user, handle: runSQL, stream: streamSQL},
	{pattern: "GET /sql-relation", need: user, handle: sqlRelationView, live: true, judged: true},
	{pattern: "GET /sql-queries", need: user, handle: sqlQueriesView, live: true, judged: true},
	{pattern: "GET /sql-query", need: user, handle: sqlQueryView, live: true, judged: true},
	{pattern: "POST /control-sql-query", need: user, handle: controlSQLQuery},

	{pattern: "GET /connectors", need: user, handle: withConnectors(connectorsView), live: true, judged: true},
	{pattern: "GET /connector", need: user, handle: withConnectors(connectorView), live: true, judged: true},
	{pattern: "GET /connector-form", need: administrator, handle: withConnectors(openConnectorForm)},
	{pattern: "POST /connector-form", need: administrator, handle: withConnectorForm(reshapeConnectorForm)},
	{pattern: "POST /test-connector", need: administrator, handle: withConnectorForm(testConnector)},
	{pattern: "POST /put-connector", need: administrator, handle: withConnectorForm(putConnector)},
	{pattern: "POST /pause-connector", need: administrator, handle: withConnectors(pauseConnector)},
	{pattern: "POST /resume-connector", need: administrator, handle: withConnectors(resumeConnector)},
	{pattern: "POST /stop-connector", need: administrator, handle: withConnectors(stopConnector)},
	{pattern: "POST /restart-connector", need: administrator, handle: withConnectors(restartConnector)},
	{pattern: "POST /reset-connector", need: administrator, handle: withConnectors(resetConnector)},
	{pattern: "POST /snapshot-connector", need: administrator, handle: withConnectors(snapshotConnector)},
	{pattern: "POST /delete-connector", need: administrator, handle: withConnectors(deleteConnector)},

	{pattern: "GET /exchanges", need: user, handle: exchanges, live: true, judged: true},
	{pattern: "GET /exchange", need: seeExchange, handle: exchangeView, judged: true},
	{pattern: "POST /new-exchange", need: createExchange, handle: newExchange},
	{pattern: "POST /delete-exchange", need: deleteExchangeNeed, handle: deleteExchange},
	{pattern: "POST /bind", need: readExchange, handle: bind},
	{pattern: "POST /publish", need: writeExchange, handle: publish},
	{pattern: "POST /alter-sns-topic", need: alterExchange, handle: alterSNSTopic},
	{pattern: "POST /subscribe", need: readExchange, handle: subscribe},
	{pattern: "POST /alter-subscription", need: readExchange, handle: alterSubscription},
	{pattern: "POST /unsubscribe", need: readExchange, handle: unsubscribe},

	{pattern: "GET /policies", need: administrator, handle: policiesView, live: true},
	{pattern: "POST /put-policy", need: administrator, handle: putPolicy},
	{pattern: "POST /delete-policy", need: administrator, handle: deletePolicy},

	{pattern: "GET /users", need: administrator, handle: users, live: true},
	{pattern: "POST /put-user", need: administrator, handle: putUser},
	{pattern: "POST /delete-user", need: administrator, handle: deleteUser},
	{pattern: "POST /permit", need: administrator, handle: permit},
	{pattern: "GET /access", need: administrator, handle: accessView},

	{pattern: "GET /acls", need: administrator, handle: acls, live: true},
	{pattern: "POST /put-acl", need: administrator, handle: putACL},
	{pattern: "POST /delete-acl", need: administrator, handle: deleteACL},

	{pattern: "GET /credentials", need: administrator, handle: credentials, live: true},
	{pattern: "POST /new-access-key", need: administrator, handle: newAccessKey},
	{pattern: "POST /delete-access-key", need: administrator, handle: deleteAccessKey},
	{pattern: "POST /new-token", need: administrator, handle: newToken},
	{pattern: "POST /delete-token", need: administrator, handle: deleteToken},

	{pattern: "GET /quotas", need: administrator, handle: quotas, live: true},
	{pattern: "POST /put-quota", need: administrator, handle: putQuota},
	{pattern: "POST /delete-quota", need: administrator, handle: deleteQuota},

	{pattern: "GET /vhosts", need: administrator, handle: vhosts, live: true},
	{pattern: "POST /put-vhost", need: administrator, handle: putVhost},
	{pattern: "POST /protect-vhost", need: administrator, handle: protectVhost},
	{pattern: "POST /delete-vhost", need: administrator, handle: deleteVhost},

	{pattern: "GET /shovels", need: administrator, handle: shovels.view, live: true, judged: true},
	{pattern: "POST /put-shovel", need: administrator, handle: shovels.put},
	{pattern: "POST /delete-shovel", need: administrator, handle: shovels.remove},
	{pattern: "GET /upstreams", need: administrator, handle: upstreams.view, live: true, judged: true},
	{pattern: "POST /put-upstream", need: administrator, handle: upstreams.put},
	{pattern: "POST /delete-upstream", need: administrator, handle: upstreams.remove},

	{pattern: "GET /definitions", need: administrator, handle: definitionsView},
	{pattern: "GET /export", need: administrator, handle: exportDefinitions},
	{pattern: "POST /plan-import", need: administrator, handle: planImport},
	{pattern: "POST /import", need: administrator, handle: applyImport},

	{pattern: "GET /mirrors", need: monitoring, handle: mirrorsView, live: true, judged: true},
	{pattern: "GET /mirror", need: monitoring, handle: mirrorView, live: true, judged: true},
	{pattern: "POST /new-mirror", need: administrator, handle: newMirror},
	{pattern: "POST /pause-mirror", need: administrator, handle: pauseMirror},
	{pattern: "POST /resume-mirror", need: administrator, handle: resumeMirror},
	{pattern: "POST /promote-mirror", need: administrator, handle: promoteMirror},
	{pattern: "POST /fail-over-mirror", need: administrator, handle: failOverMirror},
	{pattern: "POST /start-mirror-jobs", need: administrator, handle: startMirrorJobs},
	{pattern: "POST /save-diverged", need: administrator, handle: saveDiverged},
	{pattern: "POST /delete-mirror", need: administrator, handle: deleteMirror},

	{pattern: "GET /cluster", need: administrator, handle: clusterView, live: true, judged: true},
	{pattern: "POST /invite-node", need: administrator, handle: inviteNode},
	{pattern: "POST /drain-node", need: administrator, handle: drainNode},
	{pattern: "POST /retire-node", need: administrator, handle: retireNode},
	{pattern: "POST /keep-node", need: administrator, handle: keepNode},
	{pattern: "POST /move-shard", need: administrator, handle: moveShard},
	{pattern: "POST /finish-upgrade", need: administrator, handle: finishUpgrade},
	{pattern: "POST /reset-clock", need: administrator, handle: resetClock},

	{pattern: "GET /deletion", need: deleteQueue, handle: deletionView},
	{pattern: "GET /mqtt-sessions", need: administrator, handle: mqttSessionsView, live: true},
	{pattern: "GET /mqtt-retained", need: administrator, handle: retainedView, live: true},
	{pattern: "POST /delete-mqtt-session", need: administrator, handle: deleteMQTTSession},
	{pattern: "POST /delete-retained", need: administrator, handle: deleteRetained},
	{pattern: "GET /trash", need: administrator, handle: trashView, live: true},
	{pattern: "POST /restore-trashed", need: administrator, handle: restoreTrashed},
	{pattern: "POST /erase-trashed", need: administrator, handle: eraseTrashed},

	{pattern: "GET /storage", need: administrator, handle: storageView, live: true, judged: true},
	{pattern: "POST /verify-tier", need: administrator, handle: verifyTier},
	{pattern: "POST /take-over", need: administrator, handle: takeOver},
	{pattern: "POST /back-up", need: administrator, handle: backUp},
	{pattern: "POST /verify-backup", need: administrator, handle: verifyBackup},
	{pattern: "POST /resume-restored", need: administrator, handle: resumeRestored},

	{pattern: "GET /production", need: monitoring, handle: productionView},
	{pattern: "GET /node", need: user, handle: nodeView, live: true, judged: true},
	{pattern: "GET /debug-bundle", need: administrator, handle: downloadBundle},
	{pattern: "GET /connections", need: user, handle: connections, live: true},
	{pattern: "POST /close", need: user, handle: closeConnection},
	{pattern: "GET /find", need: user, handle: find},
}
