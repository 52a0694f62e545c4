package definitions_test

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func post[T any](m *managed, path, file string) (v T) {
	m.t.Helper()
	lines := strings.Split(strings.TrimSpace(m.ok(200, "POST", path, file)), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &v); err != nil {
		m.t.Fatal(err)
	}
	return v
}

func (m *managed) plan(file string) apitypes.Comparison {
	m.t.Helper()
	return post[apitypes.Comparison](m, "/api/compare-definitions", file)
}

func (m *managed) apply(file string) *apitypes.ImportReport {
	m.t.Helper()
	return post[apitypes.ImportLine](m, "/api/definitions?report=true", file).Report
}

func (m *managed) export() string { return m.ok(200, "GET", "/api/definitions", "") }

// refused returns the descriptions of the failed definitions, sorted.
func refused(all []apitypes.LeftOut) (list []string) {
	for _, x := range all {
		if x.Failed {
			list = append(list, x.What)
		}
	}
	slices.Sort(list)
	return list
}

// pool holds valid and invalid entries that refer to each other and compete for a few names. Each line has a list and
// an entry, in which # stands for the number of the round, and V for a vhost.
const pool = `users {"name":"u#","password":"p","tags":["management"]}
users {"name":"u#","password_hash":"AAAA"}
users {"name":"u#","limits":{"max-channels":"many"}}
vhosts {"name":"v#"}
vhosts {"name":"v#","default_queue_type":"quorum"}
vhosts {"name":"v#","default_queue_type":"quick"}
permissions {"user":"u#","vhost":"V","configure":"","write":"","read":".*"}
permissions {"user":"guest","vhost":"v#","configure":"(","write":"","read":""}
topic_permissions {"user":"u#","vhost":"V","exchange":"x#","write":"","read":".*"}
access_rules {"principal":"u#","operation":"read","resource":"group","name":"g"}
policies {"vhost":"V","name":"p#","pattern":"^none$","definition":{"max-length":1,"colour":"red"}}
policies {"vhost":"V","name":"p#","pattern":"(","definition":{"max-length":1}}
exchanges {"vhost":"V","name":"x#","type":"fanout"}
exchanges {"vhost":"V","name":"x#","type":"headers"}
exchanges {"vhost":"V","name":"x#","type":"fanuot"}
exchanges {"vhost":"V","name":"x#","type":"topic","arguments":{"x-sns-DisplayName":"d"}}
sns_topics {"vhost":"V","name":"x#"}
sns_topics {"vhost":"V","name":"x#.fifo"}
topics {"vhost":"V","name":"a#"}
topics {"vhost":"V","name":"a#","partitions":2}
topics {"vhost":"V","name":"a#","config":{"retention.ms":"week"}}
topics {"vhost":"V","name":"not legal#"}
queues {"vhost":"V","name":"a#"}
queues {"vhost":"V","name":"a#","durable":false}
queues {"vhost":"V","name":"a#","arguments":{"x-max-priority":3}}
queues {"vhost":"V","name":"a#","arguments":{"x-queue-type":"stream"}}
queues {"vhost":"V","name":"a#","arguments":{"x-max-length":"ten"}}
queues {"vhost":"V","name":"b#"}
kinesis_streams {"vhost":"V","name":"a#"}
kinesis_streams {"vhost":"V","name":"a#","shards":1}
kinesis_streams {"vhost":"V","name":"b#","retention_hours":1}
sqs_queues {"vhost":"V","name":"a#","attributes":{"DelaySeconds":1}}
sqs_queues {"vhost":"V","name":"a#","attributes":{"RedrivePolicy":{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:b#","maxReceiveCount":2}}}
sqs_queues {"vhost":"V","name":"a#","attributes":{"RedrivePolicy":{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:f#.fifo","maxReceiveCount":2}}}
sqs_queues {"vhost":"V","name":"b#","attributes":{"RedriveAllowPolicy":{"redrivePermission":"denyAll"}}}
sqs_queues {"vhost":"V","name":"b#","attributes":{"RedrivePolicy":"none"}}
sqs_queues {"vhost":"V","name":"f#.fifo"}
redis_streams {"vhost":"V","name":"a#","groups":["g"],"idmp_maxsize":5}
redis_streams {"vhost":"V","name":"b#","partition":1}
kafka_names {"name":"b#","kafka_name":"b#"}
topic_configs {"vhost":"V","name":"a#","config":{"retention.ms":"1000"}}
topic_configs {"vhost":"V","name":"a#","config":{"cleanup.policy":"compact"}}
topic_configs {"vhost":"V","name":"b#","config":{"max.message.bytes":"large"}}
queue_settings {"vhost":"V","name":"a#","settings":{"retry-backoff":"1s","dead-letter-target":"b#"}}
queue_settings {"vhost":"V","name":"b#","settings":{"retry-backoff":"soon"}}
bindings {"vhost":"V","source":"x#","destination":"a#"}
bindings {"vhost":"V","source":"x#","destination":"b#","arguments":{"x-match":"some"}}
bindings {"vhost":"V","source":"x#.fifo","destination":"a#"}
bindings {"vhost":"V","source":"x#","destination":"f#.fifo","arguments":{"x-sns-RawMessageDelivery":"true"}}
bindings {"vhost":"V","source":"x#","destination":"amq.topic","destination_type":"exchange"}
sns_subscriptions {"vhost":"V","topic":"x#","queue":"a#"}
sns_subscriptions {"vhost":"V","topic":"x#","queue":"f#.fifo"}
sns_subscriptions {"vhost":"V","topic":"x#.fifo","queue":"a#"}
parameters {"vhost":"V","component":"federation-upstream","name":"s#","value":{"uri":"amqp://"}}
parameters {"vhost":"V","component":"shovel","name":"s#","value":{}}
parameters {"vhost":"v#","component":"vhost-limits","name":"limits","value":{"max-colours":1}}
health_rules {"vhost":"V","kind":"queue","name":"a#","max_lag":"2d"}
health_rules {"vhost":"V","kind":"node","name":"1","mute":"DISK_FULL"}
global_parameters {"name":"g#","value":1}
global_parameters {"name":"","value":1}`

// randomFile returns a file with about a third of the pool. A list has at most one entry for an object, since the
// import creates a list's objects concurrently.
func randomFile(random *rand.Rand, round int, vhost string) string {
	lines := strings.Split(strings.NewReplacer("#", strconv.Itoa(round), `"V"`, strconv.Quote(vhost)).Replace(pool), "\n")
	lists, taken := map[string][]json.RawMessage{}, map[string]bool{}
	for _, i := range random.Perm(len(lines))[:len(lines)/3] {
		part, entry, _ := strings.Cut(lines[i], " ")
		var x struct{ Name string }
		_ = json.Unmarshal([]byte(entry), &x) // json.Marshal reports a malformed entry
		if x.Name == "" || !taken[part+x.Name] {
			lists[part], taken[part+x.Name] = append(lists[part], json.RawMessage(entry)), true
		}
	}
	file, err := json.Marshal(lists)
	if err != nil {
		panic(err)
	}
	return string(file)
}

// TestPlanRefusesWhatTheImportRefuses imports random files, the later ones of a round into what the earlier ones have
// created. The plan must name the same failures, and change nothing.
func TestPlanRefusesWhatTheImportRefuses(t *testing.T) {
	t.Parallel()
	m, random := start(t), rand.New(rand.NewPCG(7, 1))
	var failed, imported int64
	for round := 700_000; round < 700_040; round++ { // numbers that nothing else in an export has
		vhost := []string{"/", "v" + strconv.Itoa(round)}[round%2]
		for i := range 3 {
			file := randomFile(random, round, vhost)
			plan := m.plan(file)
			if i == 0 && len(m.exportedWith(strconv.Itoa(round)+`"`)) > 0 {
				t.Fatalf("the plan of %s has changed the server", file)
			}
			report := m.apply(file)
			if !slices.Equal(refused(plan.Different), refused(report.LeftOut)) {
				t.Errorf("%s\nplan:   %+v\nimport: %+v", file, plan.Different, report.LeftOut)
			}
			failed, imported = failed+report.Failed, imported+report.Definitions
		}
	}
	if failed < 300 || imported < 300 {
		t.Errorf("only %d entries failed, and %d were imported", failed, imported)
	}
}

// everything has a valid entry of each kind.
const everything = `{
"users":[{"name":"ann","password":"p","tags":["management"],"limits":{"max-channels":5}}],
"vhosts":[{"name":"shop","description":"d","default_queue_type":"quorum","metadata":{"protected_from_deletion":true}}],
"permissions":[{"user":"ann","vhost":"shop","configure":"^a","write":"^b","read":"^c"}],
"topic_permissions":[{"user":"ann","vhost":"shop","exchange":"amq.topic","write":"^{username}","read":"^c"}],
"access_rules":[{"principal":"ann","operation":"read","resource":"group","name":"g"}],
"policies":[{"vhost":"shop","name":"p","pattern":"^none$","definition":{"max-length":7}}],
"exchanges":[{"vhost":"shop","name":"x","type":"headers"}],
"sns_topics":[{"name":"news","attributes":{"DisplayName":"d"}}],
"topics":[{"name":"prices","partitions":2,"config":{"retention.ms":"7000"}}],
"queues":[{"vhost":"shop","name":"work","arguments":{"x-max-length":7}},{"vhost":"shop","name":"failed"}],
"kinesis_streams":[{"name":"taps","shards":2,"retention_hours":48}],
"sqs_queues":[{"name":"dead"},{"name":"inbox","attributes":{"RedrivePolicy":{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":7}}}],
"redis_streams":[{"name":"jobs:eu","groups":["workers"],"idmp_maxsize":7}],
"topic_configs":[{"vhost":"shop","name":"work","config":{"max.message.bytes":"7000"}}],
"health_rules":[{"vhost":"shop","kind":"queue","name":"work*","max_lag":"26h"}],
"queue_settings":[{"vhost":"shop","name":"work","settings":{"retry-backoff":"7s"}}],
"bindings":[{"vhost":"shop","source":"x","destination":"work","arguments":{"x-match":"any","n":1}}],
"sns_subscriptions":[{"topic":"news","queue":"inbox","attributes":{"RawMessageDelivery":true}}],
"parameters":[{"vhost":"shop","component":"federation-upstream","name":"up","value":{"uri":"amqp://","expires":7}},
	{"vhost":"shop","component":"vhost-limits","name":"limits","value":{"max-queues":7}},
	{"vhost":"shop","component":"operator_policy","name":"op","value":{"pattern":"^none$","definition":{"max-length":7}}}],
"global_parameters":[{"name":"g","value":7}]}`

// TestPlanIsEmptyAfterAnImport follows a file through a server and its export into a second server.
func TestPlanIsEmptyAfterAnImport(t *testing.T) {
	t.Parallel()
	const entries = 24
	first, second := start(t), start(t)
	if plan := first.plan(everything); len(plan.Missing) != entries || len(plan.Different) != 0 || plan.Same != 0 {
		t.Errorf("the plan for an empty server is %+v", plan)
	}
	wantEmpty := func(m *managed, file string) {
		t.Helper()
		if plan := m.plan(file); len(plan.Missing)+len(plan.Different)+len(plan.NotCompared) != 0 || plan.Same < entries {
			t.Errorf("the plan is %+v", plan)
		}
	}
	first.ok(204, "POST", "/api/definitions", everything)
	wantEmpty(first, everything)
	exported := first.export()
	second.ok(204, "POST", "/api/definitions", exported)
	wantEmpty(second, exported)
	wantEmpty(first, second.export())

	changed := strings.NewReplacer("7", "8", `"d"`, `"e"`, `"^c"`, `"^d"`,
		`"password":"p"`, `"password":"q"`, "48", "72", "workers", "others").Replace(everything)
	plan := first.plan(changed)
	var different []string
	for _, x := range plan.Different {
		name, _, _ := strings.Cut(x.What, " '")
		different = append(different, name)
	}
	want := "user, vhost, permission of user, topic permission of user, global parameter, policy, SNS topic, topic, queue, Kinesis stream, Redis stream, " +
		"redrive policy of SQS queue, topic settings of, queue settings of, federation-upstream, vhost-limits, operator policy"
	if got := strings.Join(different, ", "); got != want || plan.Failed != 0 || len(plan.Missing) != 0 {
		t.Errorf("the plan of a changed file is %+v", plan)
	}
}

func TestExportHasAlteredQueueSettings(t *testing.T) {
	t.Parallel()
	first, second := start(t), start(t)
	for _, request := range []string{
		`PUT failed {"durable":true}`,
		`PUT gone {"durable":true}`,
		`PUT plain {"durable":true,"arguments":{"x-queue-type":"quorum","x-max-length":5,"x-dead-letter-exchange":"amq.fanout"}}`,
		`PUT set {"durable":true,"settings":{"retry-backoff":"5s","delivery-limit":"3","dead-letter-target":"failed"}}`,
		`PUT altered {"durable":true,"arguments":{"x-message-ttl":1000,"x-max-length":5}}`,
		`PATCH altered {"settings":{"message-ttl":"","rate-limit":"9","retention":"unlimited","dead-letter-target":"gone"}}`,
		`DELETE gone `,
		`PUT sqs {"type":"sqs","settings":{"dead-letter-target":"failed","delivery-limit":"4"}}`,
		`PATCH sqs {"settings":{"retry-backoff":"2s"}}`,
	} {
		words := strings.SplitN(request, " ", 3)
		first.ok(200, words[0], "/v1/queues/"+words[1], words[2])
	}
	exported := first.export()
	const want = `"queue_settings":[{"name":"altered","vhost":"/","settings":{"dead-letter-target":"gone","message-ttl":"","rate-limit":"9","retention":"unlimited"}},` +
		`{"name":"set","vhost":"/","settings":{"dead-letter-target":"failed","delivery-limit":"3","retry-backoff":"5s"}},` +
		`{"name":"sqs","vhost":"/","settings":{"retry-backoff":"2s"}}]`
	if !strings.Contains(exported, want) {
		t.Errorf("the export is %s", exported)
	}
	if r := second.apply(exported); r.Failed != 0 || len(r.LeftOut) != 1 || !strings.Contains(r.LeftOut[0].Why, "'gone' does not exist") {
		t.Errorf("the report is %+v", r)
	}
	for _, name := range []string{"plain", "set", "altered", "sqs"} {
		if has, want := second.queue(name).Settings, first.queue(name).Settings; len(want) == 0 || !slices.Equal(has, want) {
			t.Errorf("%s has the settings %+v, want %+v", name, has, want)
		}
	}
}

func (m *managed) queue(name string) (q apitypes.Queue) {
	m.t.Helper()
	if err := json.Unmarshal([]byte(m.ok(200, "GET", "/v1/queues/"+name, "")), &q); err != nil {
		m.t.Fatal(err)
	}
	return q
}
