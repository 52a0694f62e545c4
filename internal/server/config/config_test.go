package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
)

// loadWith loads a configuration from the text of a file ("" for none), an
// environment and a command line.
func loadWith(t *testing.T, yaml string, environ []string, args ...string) (*Loaded, error) {
	t.Helper()
	if yaml != "" {
		path := filepath.Join(t.TempDir(), "polylog.yaml")
		if err := os.WriteFile(path, []byte(yaml), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, "--config", path)
	}
	fs := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	AddFlags(fs)
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	return Load(fs, environ)
}

func mustLoad(t *testing.T, yaml string, environ []string, args ...string) *Loaded {
	t.Helper()
	l, err := loadWith(t, yaml, environ, args...)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestDefaults(t *testing.T) {
	l := mustLoad(t, "", nil)
	if l.Config != Default() {
		t.Errorf("got %+v, want the defaults", l.Config)
	}
	for _, v := range l.Values() {
		if v.Origin != "default" {
			t.Errorf("%s comes from %s", v.Key, v.Origin)
		}
	}
}

func TestLaterSourcesWin(t *testing.T) {
	file := "kafka:\n  listen: 127.0.0.1:1\n  default-partitions: 3\ndata.dir: fromfile\nlog: {level: debug}\n"
	l := mustLoad(t, file, []string{"POLYLOG_KAFKA_LISTEN=127.0.0.1:2", "POLYLOG_DATA_DIR=fromenv", "HOME=/"},
		"--kafka-listen", "127.0.0.1:3")
	want := map[string]struct{ value, origin string }{
		"kafka.listen":             {"127.0.0.1:3", "flag --kafka-listen"},
		"data.dir":                 {"fromenv", "env POLYLOG_DATA_DIR"},
		"log.level":                {"debug", "file "},
		"http.listen":              {"localhost:15672", "default"},
		"kafka.auto-create-topics": {"true", "default"},
	}
	for _, v := range l.Values() {
		w, ok := want[v.Key]
		if ok && (w.value != show(v.Value) || !strings.HasPrefix(v.Origin, w.origin)) {
			t.Errorf("%s = %v from %q, want %v", v.Key, v.Value, v.Origin, w)
		}
	}
	if l.Kafka.DefaultPartitions != 3 {
		t.Errorf("default-partitions = %d, want 3", l.Kafka.DefaultPartitions)
	}
}

// TestOneMechanicalName gives every setting a value by each of its names.
func TestOneMechanicalName(t *testing.T) {
	values := map[string]string{
		"string": "x", "bool": "true", "int": "7", "size": "3MiB", "duration": "9s",
	}
	special := specialValues()
	seen := map[string]string{}
	for _, s := range settings {
		var c Config
		value, ok := special[s.key]
		if !ok {
			value = values[newFlagValue(s.field(&c)).Type()]
		}
		env, flag := envName(s.key), flagName(s.key)
		for _, name := range []string{env, flag} {
			if other := seen[name]; other != "" {
				t.Errorf("%s and %s share the name %s", s.key, other, name)
			}
			seen[name] = s.key
		}
		section, leaf, nested := strings.Cut(s.key, ".")
		yaml := section + ": " + quote(value) + "\n"
		if nested {
			yaml = section + ":\n  " + leaf + ": " + quote(value) + "\n"
		}
		needs := requiredFlags(s.key)
		for way, l := range map[string]*Loaded{
			"nested file": mustLoad(t, yaml, nil, needs...),
			"dotted file": mustLoad(t, s.key+": "+quote(value)+"\n", nil, needs...),
			"environment": mustLoad(t, "", []string{env + "=" + value}, needs...),
			"flag":        mustLoad(t, "", nil, append(needs, "--"+flag+"="+value)...),
		} {
			if got := show(load(s.field(&l.Config))); got != value {
				t.Errorf("%s by %s: got %q, want %q", s.key, way, got, value)
			}
		}
	}
}

// specialValues returns a valid value for each setting that does not accept every value of its type.
func specialValues() map[string]string {
	special := map[string]string{
		"kafka.listen":                "127.0.0.1:7",
		"amqp.listen":                 "localhost:7",
		"http.listen":                 "[::1]:7",
		"aws.listen":                  "localhost:7",
		"aws.tls-listen":              "127.0.0.1:8",
		"redis.listen":                "localhost:7",
		"redis.tls-listen":            "127.0.0.1:8",
		"kafka.advertise":             "host:7",
		"kafka.tls-advertise":         "host:7",
		"kafka.internal-advertise":    "host:7",
		"kafka.internal-listen":       "127.0.0.1:9",
		"kafka.tls-listen":            "127.0.0.1:8",
		"amqp.tls-listen":             "127.0.0.1:8",
		"http.tls-listen":             "127.0.0.1:8",
		"amqp.tls-login-from":         "common_name",
		"amqp.product-version":        "4.0.5",
		"amqp.amqp10-product-version": "4.1.0",
		"cluster.listen":              "10.0.0.1:7633",
		"cluster.advertise":           "host:7633",
		"cluster.seeds":               "host:7,other:7",
		"log.level":                   "error",
		"log.format":                  "json",
		"tier.credentials":            "role",
		"tier.cache-bytes":            "3MiB",
		"kafka.auto-create-topics":    "false",
		"disk.warn-free":              "3GiB",
		"kafka.tls-principal-mapping": "DEFAULT",
		"trash.retention":             "9s",
		"restore.mode":                "take-over",
		"restore.at":                  "2026-01-02T15:04:05Z",
		"restore.timeline":            "00000000000000a1",
		"restore.ignore-timeline":     "00000000000000a2",
		"tracing.endpoint":            "http://localhost:7",
		"cluster.balance":             "off",
		"connect.listen":              "localhost:7",
		"connect.tls-listen":          "127.0.0.1:8",
		"sql.listen":                  "localhost:7",
		"sql.tls-listen":              "127.0.0.1:8",
		"registry.listen":             "localhost:7",
		"registry.tls-listen":         "127.0.0.1:8",
		"http.oidc-issuer":            "https://a",
		"http.oidc-console-url":       "https://b",
		"http.oidc-group-users":       "a=b",
	}
	for _, p := range []string{"mqtt.", "stomp."} {
		for _, prefix := range []string{"", "tls-", "websocket-", "websocket-tls-"} {
			special[p+prefix+"listen"] = "localhost:7"
		}
		special[p+"tls-login-from"] = "common_name"
	}
	return special
}

// requiredFlags returns flags for the other settings that a setting requires.
func requiredFlags(key string) (needs []string) {
	for _, other := range []string{"tls-listen=localhost:1", "tls-cert=x", "tls-key=x", "tls-client-ca=x"} {
		protocol, name, _ := strings.Cut(key, ".")
		if strings.Contains(name, "tls-") && !strings.HasPrefix(other, name+"=") {
			needs = append(needs, "--"+protocol+"-"+other)
		}
	}
	for _, other := range []string{"kafka.oauth-jwks", "kafka.oauth-issuer", "kafka.oauth-audience"} {
		if strings.HasPrefix(key, "kafka.oauth-") && other != key {
			needs = append(needs, "--"+flagName(other)+"=x")
		}
	}
	for _, other := range []string{"http.oidc-issuer", "http.oidc-client-id", "http.oidc-console-url", "http.oidc-user-claim"} {
		if strings.HasPrefix(key, "http.oidc-") && other != key {
			needs = append(needs, "--"+flagName(other)+"=https://x")
		}
	}
	switch key {
	case "kafka.internal-advertise":
		needs = []string{"--kafka-internal-listen=localhost:1"}
	case "kafka.internal-tls":
		needs = []string{"--kafka-internal-listen=localhost:1", "--kafka-tls-cert=x", "--kafka-tls-key=x"}
	case "cluster.seeds":
		needs = []string{"--cluster-secret-file=x"}
	case "tier.access-key":
		needs = []string{"--tier-secret-key-file=x"}
	case "tier.secret-key-file":
		needs = []string{"--tier-access-key=x"}
	case "restore.from":
		needs = []string{"--restore-mode=copy"}
	case "restore.mode":
		needs = []string{"--restore-from=x"}
	case "restore.at", "restore.timeline", "restore.ignore-timeline":
		needs = []string{"--restore-from=x", "--restore-mode=copy"}
	case "cluster.replace":
		needs = []string{"--cluster-join=x"}
	}
	return needs
}

func quote(s string) string { return `"` + s + `"` }

func show(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case Amount:
		return string(v)
	case time.Duration:
		return v.String()
	case Size:
		return v.String()
	case bool:
		if v {
			return "true"
		}
		return "false"
	case int:
		return Size(v).String()[:len(Size(v).String())-1]
	}
	return "?"
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		name, yaml string
		environ    []string
		args       []string
		want       string
	}{
		{"a restore without a mode", "restore.from: x\n", nil, nil, "restore.mode: choose copy for a drill"},
		{"a restore without a bucket", "restore.mode: copy\n", nil, nil, "restore.from: the other restore settings need"},
		{"a restore at no time", "restore: {from: x, mode: copy, at: noon}\n", nil, nil, `restore.at: "noon" is not a time`},
		{"unknown key", "kafka:\n  lisen: x\n", nil, nil, "there is no setting kafka.lisen; did you mean kafka.listen?"},
		{"unknown key in a dotted file", "kafka.listne: x\n", nil, nil, "did you mean kafka.listen?"},
		{"forgotten section", "auto-create-topics: false\n", nil, nil, "did you mean kafka.auto-create-topics?"},
		{"nothing near", "zookeeper.connect: x\n", nil, nil, "there is no setting zookeeper.connect"},
		{"reserved for later", "kinesis.listen: \"\"\n", nil, nil, "there is no setting kinesis.listen"},
		{"no value", "kafka.listen:\n", nil, nil, `kafka.listen has no value; write "" for an empty one`},
		{"not YAML", "kafka: [\n", nil, nil, "polylog.yaml"},
		{"number", "data.shards: many\n", nil, nil, `data.shards: "many" is not a whole number`},
		{"range", "", nil, []string{"--data-shards=0"}, "flag --data-shards: data.shards: must lie between 1 and 1024"},
		{"size", "kafka.compaction-memory: 1KiB", nil, nil, "must lie between 1MiB and 64GiB"},
		{"word", "", []string{"POLYLOG_LOG_LEVEL=loud"}, nil, "env POLYLOG_LOG_LEVEL: log.level: must be one of debug, info, warn, error"},
		{"flag value", "", nil, []string{"--disk-warn-free=lots"}, `"lots" is not a size`},
		{"duration", "kafka.group-initial-rebalance-delay: 3\n", nil, nil, "is not a duration"},
		{"a long delay", "kafka.group-initial-rebalance-delay: 2h\n", nil, nil, "must be at most 1h0m0s"},
		{"address", "kafka.listen: localhost\n", nil, nil, "is not an address"},
		{"port", "kafka.listen: localhost:70000\n", nil, nil, "is not a port"},
		{"advertised port 0", "kafka.advertise: host:0\n", nil, nil, "clients can connect to"},
		{"no certificate", "", nil, []string{"--amqp-tls-listen=:1"}, "amqp.tls-cert: a listener with TLS needs it; name the file with --amqp-tls-cert"},
		{"no key", "", nil, []string{"--http-tls-listen=127.0.0.1:1", "--http-tls-cert=x"}, "http.tls-key: a listener with TLS needs it"},
		{"a certificate for nothing", "", nil, []string{"--kafka-tls-cert=x"}, "kafka.tls-cert: kafka has no TLS listener; give it an address with --kafka-tls-listen"},
		{"authorities for nothing", "http.tls-client-ca: x\n", nil, nil, "http.tls-client-ca: http has no TLS listener"},
		{"an address to tell nobody", "", nil, []string{"--kafka-tls-advertise=a:1"}, "kafka.tls-advertise: kafka has no TLS listener"},
		{"an internal address without its listener", "", nil, []string{"--kafka-internal-advertise=a:1"}, "--kafka-internal-listen"},
		{"internal TLS without its listener", "", nil, []string{"--kafka-internal-tls"}, "kafka.internal-tls: kafka has no internal listener"},
		{"internal TLS without a certificate", "kafka: {internal-listen: ':1', internal-tls: true}\n", nil, nil, "--kafka-tls-cert"},
		{"a certificate beside plaintext", "kafka: {internal-listen: ':1', tls-cert: x}\n", nil, nil, "kafka has no TLS listener"},
		{"certificates that none are asked for", "", nil, []string{"--amqp-tls-login-from=common_name"}, "--amqp-tls-client-ca"},
		{"no version", "", nil, []string{"--amqp-product-version=4.x"}, `amqp.product-version: "4.x" is not a version`},
		{"a part of a certificate", "", nil, []string{"--amqp-tls-login-from=serial"}, "must be one of none, distinguished_name, common_name"},
		{"no rule", "", nil, []string{"--kafka-tls-principal-mapping=x"}, "kafka.tls-principal-mapping: \"x\" is neither DEFAULT nor RULE:"},
		{"thresholds crossed", "disk: {warn-free: 1MiB, refuse-free: 2MiB}\n", nil, nil, "the warning would come too late"},
		{"no secret", "", nil, []string{"--cluster-seeds=a:1,b:1"}, "--cluster-secret-file"},
		{"seeds that are none", "", nil, []string{"--cluster-seeds=a:1,,b:1"}, "is not a list of host:port"},
		{"two ways to join", "", nil, []string{"--cluster-seeds=a:1", "--cluster-secret-file=x", "--cluster-join=x"}, "not by both"},
		{"a login both required and waived", "", nil, []string{"--require-login", "--insecure"}, "insecure waives every login"},
		{"who replaces nobody", "", nil, []string{"--cluster-replace=2"}, "only a joining node"},
		{"half a key", "", nil, []string{"--tier-access-key=a"}, "set both or neither"},
		{"a role with keys", "", nil, []string{"--tier-credentials=role", "--tier-access-key=a", "--tier-secret-key-file=b"}, "a role needs no keys"},
		{"no such file", "", []string{"POLYLOG_CONFIG=/nowhere/polylog.yaml"}, nil, "/nowhere/polylog.yaml: no such file"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := loadWith(t, c.yaml, c.environ, c.args...)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want it to mention %q", err, c.want)
			}
		})
	}
}

func TestEverythingWrongIsSaid(t *testing.T) {
	_, err := loadWith(t, "kafka.lisen: x\nlog.level: loud\n", []string{"POLYLOG_DATA_SHARDS=x"})
	for _, want := range []string{"kafka.listen", "log.level", "POLYLOG_DATA_SHARDS"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not mention %s: %v", want, err)
		}
	}
}

// TestAnyAddress: listeners may use any address, since remote clients must log in.
func TestAnyAddress(t *testing.T) {
	l := mustLoad(t, "kafka.listen: :9092\nhttp.listen: 10.0.0.1:80\n", nil)
	if l.Kafka.Listen != ":9092" || l.Insecure {
		t.Errorf("got %+v", l.Config)
	}
}

func TestStrayVariables(t *testing.T) {
	l := mustLoad(t, "", []string{"POLYLOG_KAFKA_LISTN=x", "POLYLOG_SERVICE_HOST=10.0.0.1"})
	if len(l.Warnings) != 1 || !strings.Contains(l.Warnings[0], "did you mean POLYLOG_KAFKA_LISTEN?") {
		t.Errorf("warnings: %q", l.Warnings)
	}
}

func TestSizes(t *testing.T) {
	for text, want := range map[string]Size{
		"0": 0, "17": 17, "17B": 17, "1k": 1024, "64KiB": 64 << 10, "64kb": 64 << 10, "1.5 GiB": 3 << 29, "2TiB": 2 << 40,
	} {
		got, err := ParseSize(text)
		if err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
		if again, err := ParseSize(got.String()); err != nil || again != got {
			t.Errorf("%q does not survive being shown as %q", text, got)
		}
	}
	for _, text := range []string{"", "GiB", "1XB", "-1", "1e300GiB", "5%", "NaN"} {
		if n, err := ParseSize(text); err == nil {
			t.Errorf("%q is read as %v", text, n)
		}
	}
}

func TestNearest(t *testing.T) {
	for word, want := range map[string]string{
		"kafka.listen": "kafka.listen", "kakfa.listen": "kafka.listen", "dir": "data.dir", "xyz": "",
	} {
		if got := nearest(word, asKey); got != want {
			t.Errorf("nearest to %q: %q, want %q", word, got, want)
		}
	}
}
