package rabbitapi_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// imported posts definitions, and returns the report.
func (m *managed) imported(path, definitions string) apitypes.ImportReport {
	m.t.Helper()
	lines := strings.Split(strings.TrimSpace(m.ok(200, "POST", path+"?report=true", definitions)), "\n")
	var last apitypes.ImportLine
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &last); err != nil || last.Report == nil {
		m.t.Fatalf("no report: %v in %s", err, lines)
	}
	return *last.Report
}

// names returns the object names that a path lists, without the built-in ones.
func (m *managed) names(path string) (all []string) {
	m.t.Helper()
	for _, x := range get[[]object](m, path) {
		if name := x["name"].(string); name != "" && !strings.HasPrefix(name, "amq.") && name != "guest" {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return all
}

// importCases are realistic definition files.
var importCases = []struct {
	name, definitions string
	status            int      // the HTTP status that RabbitMQ returns
	queues            []string // existing after the import
	leftOut           []string // a substring of each line of the report
}{
	{
		"a binding of a client's exclusive queue", `{"exchanges":[{"name":"x","vhost":"/","type":"direct"}],"queues":[{"name":"q","vhost":"/"}],
		"bindings":[{"source":"x","vhost":"/","destination":"amq.gen-gone","destination_type":"queue","routing_key":"k","arguments":{}},
		{"source":"x","vhost":"/","destination":"q","destination_type":"queue","routing_key":"k","arguments":{}}],
		"parameters":[{"component":"vhost-limits","name":"limits","vhost":"/","value":{"max-queues":1}},
		{"component":"operator_policy","name":"cap","vhost":"/","value":{"pattern":".*","apply-to":"queues","priority":0,"definition":{"max-length":1000}}}]}`,
		204,
		[]string{"q"},
		[]string{"binding of queue 'amq.gen-gone' to exchange 'x' in vhost '/': no queue 'amq.gen-gone'"},
	},
	{
		"what exists in another way", `{"queues":[{"name":"old","vhost":"/","arguments":{"x-message-ttl":5}},{"name":"q","vhost":"/"}],
		"exchanges":[{"name":"old","vhost":"/","type":"topic","durable":true}]}`,
		204,
		[]string{"old", "q"},
		[]string{"exchange 'old' in vhost '/': it exists and stays as it is", "queue 'old' in vhost '/': it exists and stays as it is"},
	},
	{
		"reserved names", `{"exchanges":[{"name":"amq.mine","vhost":"/","type":"topic","durable":true},{"name":"amq.topic","vhost":"/","type":"topic","durable":true},{"name":"","vhost":"/","type":"direct","durable":true}],
		"queues":[{"name":"amq.gen-x","vhost":"/","durable":true},{"name":"q","vhost":"/"}]}`,
		204,
		[]string{"q"},
		[]string{"exchange 'amq.mine'", "exchange '' in vhost", "queue 'amq.gen-x'"},
	},
	{
		"a binding from an exchange of a plugin", `{"queues":[{"name":"q","vhost":"/"}],"bindings":[{"source":"amq.rabbitmq.event","vhost":"/","destination":"q","destination_type":"queue","routing_key":"queue.*","arguments":{}}]}`,
		204,
		[]string{"q"},
		[]string{"no exchange 'amq.rabbitmq.event'"},
	},
	{
		"hashes that are none", `{"users":[{"name":"a","password_hash":"","tags":""},{"name":"b","password_hash":"!","tags":""},{"name":"c","password_hash":"AAAA","hashing_algorithm":"rabbit_password_hashing_sha512","tags":[]},
		{"name":"d","password_hash":"AAAA","hashing_algorithm":"mine","tags":"administrator"}],"permissions":[{"user":"b","vhost":"/","configure":"","write":"","read":""}],"queues":[{"name":"q","vhost":"/"}]}`,
		204,
		[]string{"q"},
		[]string{"user 'b': nobody can log in", "user 'c': nobody can log in", "user 'd': nobody can log in"},
	},
	{"policies with settings of RabbitMQ's storage", `{"policies":[{"vhost":"/","name":"p","pattern":"^q","apply-to":"queues","definition":{"max-length":5,"max-in-memory-length":2,"ha-mode":"all"},"priority":0}],
		"queues":[{"name":"q","vhost":"/"}]}`, 204, []string{"q"}, nil},
	{
		"policies with settings of plugins",
		`{"policies":[{"vhost":"/","name":"p","pattern":"^q","definition":{"max-length":5,"shards-per-node":2}},{"vhost":"/","name":"r","pattern":"^q","definition":{"shards-per-node":2}}],
		"queues":[{"name":"q","vhost":"/"}]}`,
		204,
		[]string{"q"},
		[]string{"policy 'p' in vhost '/': not recognised as policy settings: shards-per-node", "policy 'r'"},
	},
	{"little is said", `{"exchanges":[{"name":"x","vhost":"/"}],"queues":[{"name":"q","vhost":"/","arguments":[]}],"bindings":[{"source":"x","vhost":"/","destination":"q"}],"users":null}`, 204, []string{"q"}, nil},
	{"no vhost", `{"queues":[{"name":"q"}]}`, 204, []string{"q"}, []string{"definitions without a vhost: 1 went to '/'"}},
	{"unknown fields", `{"explanation":"x","comment":"x","queues":[{"name":"q","vhost":"/","duarble":false}]}`, 204, []string{"q"}, []string{"field 'comment'", "'duarble' of queues: there is no such field"}},
	{"RabbitMQ's own notes", `{"parameters":[{"component":"exchange-delete-in-progress","vhost":"/","name":"x","value":""}]}`, 204, nil, nil},

	{"a part that there is not", `{"queue":[{"name":"q","vhost":"/"}],"queues":[{"name":"r","vhost":"/"}]}`, 400, []string{"r"}, []string{"field 'queue': definitions have no such field; did you mean 'queues'?"}},
	{"no list", `{"users":{},"queues":[{"name":"r","vhost":"/"}]}`, 400, []string{"r"}, []string{"field 'users': it is not a list"}},
	{
		"a queue that cannot be", `{"queues":[{"name":"q","vhost":"/","arguments":{"x-message-ttl":"abc"}},{"name":"r","vhost":"/"}],"bindings":[{"source":"amq.direct","vhost":"/","destination":"r"}]}`,
		400,
		[]string{"r"},
		[]string{"queue 'q' in vhost '/': invalid arg"},
	},
	{"of another kind", `{"queues":[{"name":5,"vhost":"/"},7,{"name":"r","vhost":"/"}]}`, 400, []string{"r"}, []string{`queue {"name":5,"vhost":"/"}: line 1`, "queue 7"}},
	{
		"no such vhost, user or type", `{"queues":[{"name":"q","vhost":"gone"},{"name":"r","vhost":"/"}],"permissions":[{"user":"ghost","vhost":"/","configure":"","write":"","read":""}],"exchanges":[{"name":"x","vhost":"/","type":"x-jms-topic"}]}`,
		400,
		[]string{"r"},
		[]string{"permission of user 'ghost'", "exchange 'x'", "queue 'q' in vhost 'gone'"},
	},
	{
		"a component of a plugin", `{"parameters":[{"component":"mine","vhost":"/","name":"x","value":{}},{"component":"vhost-limits","name":"limits","vhost":"/","value":{"max-queues":9}}],"queues":[{"name":"r","vhost":"/"}]}`,
		400,
		[]string{"r"},
		[]string{"mine 'x' in vhost '/': component mine not found"},
	},
}

// TestImports: every file that RabbitMQ accepts is accepted, one failing definition does not
// affect others, and every omission is reported.
func TestImports(t *testing.T) {
	for _, c := range importCases {
		t.Run(c.name, func(t *testing.T) {
			m := start(t)
			if strings.Contains(c.definitions, `"old"`) {
				m.ok(201, "PUT", "/api/queues/%2F/old", `{"durable":true}`)
				m.ok(201, "PUT", "/api/exchanges/%2F/old", `{"type":"direct","durable":true}`)
			}
			body := m.ok(c.status, "POST", "/api/definitions", c.definitions)
			if got := m.names("/api/queues"); !slices.Equal(got, c.queues) {
				t.Errorf("queues %v, want %v", got, c.queues)
			}
			r := m.imported("/api/definitions", c.definitions)
			if (r.Failed > 0) != (c.status == 400) || len(r.LeftOut) != len(c.leftOut) {
				t.Errorf("report: %+v", r)
			}
			for _, want := range c.leftOut {
				said := slices.ContainsFunc(r.LeftOut, func(x apitypes.LeftOut) bool { return strings.Contains(x.What+": "+x.Why, want) })
				if !said || c.status == 400 && !strings.Contains(body, strings.ReplaceAll(want, `"`, `\"`)) {
					t.Errorf("no %q in %+v and %s", want, r, body)
				}
			}
		})
	}
}

// TestImportIntoOneVhost imports the objects of all vhosts into one, and ignores global
// objects.
func TestImportIntoOneVhost(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/vhosts/v", `{"description":"mine"}`)
	r := m.imported("/api/definitions/v", `{"users":[{"name":"u","tags":""}],"queues":[{"name":"q","vhost":"elsewhere"}],"policies":[{"name":"p","pattern":"q","definition":{"max-length":1}}]}`)
	if len(r.LeftOut) != 1 || r.LeftOut[0].What != "field 'users'" || r.Failed != 0 || r.Definitions != 2 {
		t.Errorf("report: %+v", r)
	}
	m.ok(200, "GET", "/api/queues/v/q", "")
	m.ok(200, "GET", "/api/policies/v/p", "")
	m.ok(404, "GET", "/api/users/u", "")
	m.ok(404, "POST", "/api/definitions/none", `{}`)
	m.imported("/api/definitions", `{"vhosts":[{"name":"v"}]}`)
	if get[object](m, "/api/vhosts/v")["description"] != "mine" {
		t.Error("the description of the vhost is lost")
	}
}

// TestImportedQueueType: a queue without a type gets its vhost's default, even if the same file
// defines the vhost.
func TestImportedQueueType(t *testing.T) {
	m := start(t)
	m.ok(204, "POST", "/api/definitions", `{"vhosts":[{"name":"v","metadata":{"default_queue_type":"quorum"}}],"queues":[{"name":"q","vhost":"v"}]}`)
	if q := get[object](m, "/api/queues/v/q"); q["type"] != "quorum" {
		t.Errorf("type %v", q["type"])
	}
}

// TestManyDefinitions imports more definitions than run concurrently, and checks that all
// exist.
func TestManyDefinitions(t *testing.T) {
	m := start(t)
	const many = 1000
	hash := base64.StdEncoding.EncodeToString(access.SHA256.HashPassword([4]byte{1, 2, 3, 4}, "p"))
	var users, permissions, queues, bindings []string
	for i := range many {
		secret := fmt.Sprintf(`"password_hash":%q`, hash)
		if i%20 == 0 { // only some, because SCRAM's keys take milliseconds to derive from a password
			secret = `"password":"p"`
		}
		users = append(users, fmt.Sprintf(`{"name":"u%d",%s,"tags":""}`, i, secret))
		permissions = append(permissions, fmt.Sprintf(`{"user":"u%d","vhost":"/","configure":"","write":"","read":".*"}`, i))
		queues = append(queues, fmt.Sprintf(`{"name":"q%d","vhost":"/"}`, i))
		bindings = append(bindings, fmt.Sprintf(`{"source":"amq.topic","vhost":"/","destination":"q%d","routing_key":"k"}`, i))
	}
	d := fmt.Sprintf(`{"users":[%s],"permissions":[%s],"queues":[%s],"bindings":[%s]}`,
		strings.Join(users, ","), strings.Join(permissions, ","), strings.Join(queues, ","), strings.Join(bindings, ","))
	for range 2 {
		if r := m.imported("/api/definitions", d); r.Definitions != 4*many || len(r.LeftOut) != 0 {
			t.Fatalf("report: %+v", r)
		}
	}
	if got := len(get[[]object](m, "/api/exchanges/%2F/amq.topic/bindings/source")); got != many {
		t.Errorf("%d bindings", got)
	}
	if got := len(get[[]object](m, "/api/permissions")); got != many+1 {
		t.Errorf("%d permissions", got)
	}
}

// TestImportedTexts: files from any editor are accepted. An ambiguous file is refused as a
// whole.
func TestImportedTexts(t *testing.T) {
	m := start(t)
	text := `{"queues":[{"name":"Größe","vhost":"/"}]}`
	wide := []byte{0xff, 0xfe}
	for _, c := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(c), byte(c>>8))
	}
	for _, c := range []struct {
		body   string
		status int
		says   string
	}{
		{"", 204, ""},
		{"\ufeff" + text, 204, ""},
		{string(wide), 204, ""},
		{strings.ReplaceAll(strings.ReplaceAll(text, "ö", "\xf6"), "ß", "\xdf"), 400, "line 1 is not UTF-8"},
		{"[]", 400, "a list stands where an object"},
		{"{\n\"queues\": [,]}", 400, "line 2"},
	} {
		if body := m.ok(c.status, "POST", "/api/definitions", c.body); !strings.Contains(body, c.says) {
			t.Errorf("%q: %s", c.body, body)
		}
	}
	if got := m.names("/api/queues"); !slices.Equal(got, []string{"Größe"}) {
		t.Errorf("queues %v", got)
	}
}
