package tidy

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// The table answered lists the packages that map errors of lower layers to protocol error
// codes, each with the sentinel errors that it may ignore. Each package must refer to every
// other sentinel error declared in sentinelFolders, because a forgotten error reaches clients
// as an unhelpful internal error.
var answered = []struct {
	pkg      string
	excepted []exception
}{
	{"internal/protocol/kafka", []exception{
		{"internal/broker/coordinator", "ErrRecoveryPending", "only the operator's recovery of a shard receives it"},
		{"internal/broker/shard", "ErrSchemaUnconfirmed", "it only marks an ErrInvalidRecord, for AMQP's poller"},
		{"internal/broker/shard", "ErrResharded", "only Kinesis clients write to Kinesis shards"},
		{"internal/broker/shard", "ErrBody", "an entry of the log that cannot be read is an internal error"},
		{"internal/broker/shard", "ErrIDOrder ErrNoMoreIDs", "only Redis' clients choose entry ids"},
		{"internal/state/topic", "ErrStale", "only the metadata group and the shards receive it"},
		{"internal/state/group", "ErrMoved", "only a mirror copies offsets"},
		{"internal/state/access", "ErrTooMany", "wrapped in the broker's ErrPolicy"},
		{"internal/state/access", "ErrUnknownKey", "only the AWS protocols use access keys"},
		{"internal/state/access", "ErrUnknownToken", "tokens are for HTTP"},
		{"internal/state/route", "", "queues, exchanges and vhosts are not Kafka's"},
		{"internal/state/redisstream", "", "only Redis uses Redis consumer groups"},
		{"internal/state/item", "", "only Redis and DynamoDB use key-value items"},
		{"internal/state/intent", "", "only Redis transactions have intents"},
		{"internal/broker/items", "", "only Redis and DynamoDB use key-value items"},
		{"internal/broker/mqttstore", "", "only MQTT has sessions and retained messages"},
		{"internal/broker/pubsub", "", "only Redis clients publish and subscribe"},
		{"internal/state/parameter", "", "this protocol does not change runtime parameters"},
		{"internal/state/member", "", "this protocol does not change cluster membership"},
		{"internal/state/subject", "", "the schema registry has an API of its own"},
		{"internal/state/job", "", "jobs are changed through the SQL API"},
		{"internal/state/relation", "", "relations are changed through the SQL API"},
		{"internal/broker/registry", "", "the schema registry has an API of its own"},
		{"internal/state/tier", "", "only the nodes' background work changes tiered objects"},
		{"internal/state/backup", "", "this protocol does not control the backup"},
		{"internal/broker/tiers", "", "this protocol does not verify object storage"},
		{"internal/state/lease", "", "Kafka does not consume from queues"},
		{"internal/broker", "ErrProtected", "vhosts are not deleted through Kafka"},
		{"internal/broker", "ErrTooManyFilters ErrTooManyTags", "they wrap ErrPolicy"},
		{"internal/broker", "ErrFIFOQueue", "it wraps ErrInvalidArgument"},
		{"internal/broker", "ErrChanged", "Kafka does not change protocol attributes"},
		{"internal/broker", "ErrAnnotationsFull ErrConsumerTimeout ErrExclusive ErrLeaseLost ErrLeaseOver ErrNotEmpty ErrNotQueue ErrNotScheduled ErrSettled ErrTooLong", "Kafka does not consume from queues"},
	}},
	{"internal/protocol/rabbit", []exception{
		{"internal/broker/coordinator", "ErrRecoveryPending", "only the operator's recovery of a shard receives it"},
		{"internal/broker/shard", "ErrResharded", "only Kinesis clients write to Kinesis shards"},
		{"internal/broker/shard", "ErrBody", "an entry of the log that cannot be read is an internal error"},
		{"internal/broker/shard", "ErrIDOrder ErrNoMoreIDs", "only Redis' clients choose entry ids"},
		{"internal/record", "ErrCorrupt ErrTimestamp ErrTruncated ErrUnsupportedCodec ErrUnsupportedMagic", "the server makes the batches itself: a bad one is an internal error"},
		{"internal/state/topic", "ErrStale", "only the metadata group and the shards receive it"},
		{"internal/state/topic", "ErrInvalidPartitions ErrNotDeletable ErrNotEnlisted ErrStillOpen", "partitions, trimming and producers' transactions are Kafka's"},
		{"internal/state/group", "", "groups are Kafka's"},
		{"internal/state/redisstream", "", "only Redis uses Redis consumer groups"},
		{"internal/state/item", "", "only Redis and DynamoDB use key-value items"},
		{"internal/state/intent", "", "only Redis transactions have intents"},
		{"internal/broker/items", "", "only Redis and DynamoDB use key-value items"},
		{"internal/broker/mqttstore", "", "only MQTT has sessions and retained messages"},
		{"internal/broker/pubsub", "", "only Redis clients publish and subscribe"},
		{"internal/state/txn", "", "producers' transactions are Kafka's"},
		{"internal/state/dedup", "", "producers' sequences are Kafka's"},
		{"internal/state/access", "ErrInvalidPattern ErrInvalidQuota ErrInvalidRule ErrInvalidUser ErrTooMany ErrUnknownKey ErrUnknownToken ErrUnknownUser", "users are not changed through AMQP"},
		{"internal/state/parameter", "", "this protocol does not change runtime parameters"},
		{"internal/state/member", "", "this protocol does not change cluster membership"},
		{"internal/state/subject", "", "the schema registry has an API of its own"},
		{"internal/state/job", "", "jobs are changed through the SQL API"},
		{"internal/state/relation", "", "relations are changed through the SQL API"},
		{"internal/broker/registry", "", "the schema registry has an API of its own"},
		{"internal/state/tier", "", "only the nodes' background work changes tiered objects"},
		{"internal/state/backup", "", "this protocol does not control the backup"},
		{"internal/broker/tiers", "", "this protocol does not verify object storage"},
		{"internal/state/route", "ErrDefaultTenant ErrUnknownPolicy", "vhosts and policies are not changed through AMQP"},
		{"internal/state/route", "ErrMalformedTable ErrTooMany", "the broker wraps them in its ErrInvalidArgument and ErrPolicy"},
		{"internal/state/lease", "", "the broker wraps them or has an error of its own"},
		{"internal/broker", "ErrInvalidReplication ErrUnknownTopicID", "topics with replicas and ids are Kafka's"},
		{"internal/broker", "ErrProtected", "vhosts are not deleted through AMQP"},
		{"internal/broker", "ErrTooManyFilters ErrTooManyTags", "they wrap ErrPolicy"},
		{"internal/broker", "ErrFIFOQueue", "it wraps ErrInvalidArgument"},
		{"internal/state/route", "ErrStale ErrUnknownBinding", "AMQP alters no binding in place"},
		{"internal/broker", "ErrChanged", "AMQP stores no protocol attributes"},
		{"internal/broker", "ErrLeaseLost ErrLeaseOver ErrNotScheduled ErrSettled ErrTooLong", "leases by time and scheduled messages have no method in AMQP"},
	}},
	{"internal/ops", []exception{
		{"internal/broker/coordinator", "ErrRecoveryPending", "package ops/cluster tries again"},
		{"internal/broker/mqttstore", "ErrUnknownSession", "package ops/routing turns it into NotFound, with the session's name"},
		{"internal/broker/shard", "ErrMalformed", "a stored batch is at fault, not the request, so the default status is correct"},
		{"internal/broker", "ErrFIFOQueue", "it wraps ErrInvalidArgument"},
		{"internal/broker", "ErrAbandoned", "the default status 503 is correct"},
		{"internal/broker/shard", "ErrSchemaUnconfirmed", "it only marks an ErrInvalidRecord, for AMQP's poller"},
		{"internal/broker/shard", "ErrBody", "an entry of the log that cannot be read is an internal error"},
		{"internal/broker/shard", "ErrIDOrder ErrNoMoreIDs", "only Redis' clients choose entry ids"},
		{"internal/record", "", "requests contain no record batches"},
		{"internal/state/topic", "ErrNotEnlisted ErrStale ErrStillOpen", "only transactions and the shards receive them"},
		{"internal/state/topic", "ErrNotReady", "the default status 503 is correct"},
		{"internal/state/group", "", "groups are Kafka's"},
		{"internal/state/redisstream", "", "only Redis uses Redis consumer groups"},
		{"internal/state/item", "", "only Redis and DynamoDB use key-value items"},
		{"internal/state/intent", "", "only Redis transactions have intents"},
		{"internal/broker/items", "", "only Redis and DynamoDB use key-value items"},
		{"internal/broker/mqttstore", "ErrDeleted ErrRetainedTooLarge ErrSessionTooLarge ErrTakenOver", "only MQTT connections receive them"},
		{"internal/broker/pubsub", "", "only Redis clients publish and subscribe"},
		{"internal/state/txn", "", "producers' transactions are Kafka's"},
		{"internal/state/dedup", "", "producers' sequences are Kafka's"},
		{"internal/state/access", "ErrTooMany", "wrapped in the broker's ErrPolicy"},
		{"internal/state/access", "ErrInvalidQuota", "quotas are changed through Kafka"},
		{"internal/state/parameter", "", "parameters are changed through the management API"},
		{"internal/state/member", "", "only nodes send membership commands"},
		{"internal/state/subject", "", "the schema registry has an API of its own"},
		{"internal/state/job", "", "jobs are changed through the SQL API"},
		{"internal/state/relation", "", "relations are changed through the SQL API"},
		{"internal/broker/registry", "", "the schema registry has an API of its own"},
		{"internal/state/tier", "", "only the nodes' background work changes tiered objects"},
		{"internal/state/backup", "ErrStale", "only the backup's leader receives it"},
		{"internal/broker", "ErrTooManyFilters ErrTooManyTags", "they wrap ErrPolicy"},
		{"internal/state/route", "ErrStale", "the broker tries again"},
		{"internal/state/route", "ErrInternal ErrMalformedTable ErrTooMany", "publishing errors, or wrapped in the broker's ErrInvalidArgument and ErrPolicy"},
		{"internal/state/lease", "", "the broker wraps them or has an error of its own"},
		{"internal/broker", "ErrDiskFull ErrMemoryLow ErrStorage", "the default status 503 is correct"},
		{"internal/broker", "ErrAnnotationsFull ErrConsumerTimeout ErrLeaseLost ErrLeaseOver ErrSettled ErrTooLong ErrUnknownTopicID", "only consumers and Kafka topic requests get them"},
	}},
}

// exception exempts a folder's sentinels from needing a code; if names is empty, it exempts all
// of them.
type exception struct {
	folder string
	names  string // separated by blanks
	reason string
}

// sentinelFolders declare the errors that the broker's operations return.
var sentinelFolders = []string{"internal/record", "internal/state", "internal/broker"}

// sentinel identifies an exported error value by the package that defines it. A higher layer
// often re-exports it under a second name.
type sentinel struct{ pkg, name string }

// sentinels returns, for each exported error variable, the sentinel that it
// stands for.
func sentinels(pkgs []pkg) map[sentinel]sentinel {
	stands := map[sentinel]sentinel{}
	for _, p := range pkgs {
		for _, f := range p.files {
			if !f.test {
				f.sentinels(p.path, stands)
			}
		}
	}
	for s, is := range stands {
		for stands[is] != is && stands[is] != (sentinel{}) {
			is = stands[is]
		}
		stands[s] = is
	}
	return stands
}

func (f *file) sentinels(in string, stands map[sentinel]sentinel) {
	for _, d := range f.ast.Decls {
		vars, ok := d.(*ast.GenDecl)
		if !ok || vars.Tok != token.VAR {
			continue
		}
		for _, spec := range vars.Specs {
			v := spec.(*ast.ValueSpec)
			for i, name := range v.Names {
				if !strings.HasPrefix(name.Name, "Err") || i >= len(v.Values) {
					continue
				}
				is := sentinel{in, name.Name}
				if other, ok := f.selected(v.Values[i]); ok {
					is = other
				}
				stands[sentinel{in, name.Name}] = is
			}
		}
	}
}

// selected resolves an expression such as topic.ErrTooMany.
func (f *file) selected(e ast.Expr) (s sentinel, ok bool) {
	sel, ok := e.(*ast.SelectorExpr)
	if !ok || !strings.HasPrefix(sel.Sel.Name, "Err") {
		return s, false
	}
	from, ok := sel.X.(*ast.Ident)
	if !ok {
		return s, false
	}
	f.imports(func(name, target string, _ token.Pos) {
		if rel, own := strings.CutPrefix(target, module+"/"); own && name == from.Name {
			s = sentinel{rel, sel.Sel.Name}
		}
	})
	return s, s.pkg != ""
}

// unanswered returns the sentinel errors that a package does not refer to and has no exception
// for. It also returns the exceptions that are unused. A sub-package named refusal counts as
// part of the package.
func unanswered(pkgs []pkg, in string, excepted []exception) (missing []sentinel, idle []exception) {
	stands := sentinels(pkgs)
	named := map[sentinel]bool{}
	for _, p := range pkgs {
		if p.path != in && p.path != in+"/refusal" {
			continue
		}
		for _, f := range p.files {
			if f.test {
				continue
			}
			ast.Inspect(f.ast, func(n ast.Node) bool {
				if e, ok := n.(ast.Expr); ok {
					if s, ok := f.selected(e); ok {
						named[stands[s]] = true
					}
				}
				return true
			})
		}
	}
	used := make([]bool, len(excepted))
	for s, is := range stands {
		if s != is || named[s] || !slices.ContainsFunc(sentinelFolders, func(folder string) bool { return under(s.pkg, folder) }) {
			continue
		}
		i := slices.IndexFunc(excepted, func(x exception) bool {
			return under(s.pkg, x.folder) && (x.names == "" || slices.Contains(strings.Fields(x.names), s.name))
		})
		if i < 0 {
			missing = append(missing, s)
		} else {
			used[i] = true
		}
	}
	for i, x := range excepted {
		if !used[i] {
			idle = append(idle, x)
		}
	}
	slices.SortFunc(missing, func(a, b sentinel) int { return strings.Compare(a.pkg+"."+a.name, b.pkg+"."+b.name) })
	return missing, idle
}
