package definitions

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
)

// Replacing an exchange deletes its bindings, so they are copied again at once.
func TestBindingsOfAChangedExchangeAreCopied(t *testing.T) {
	withAlternate := func(name string) []sharedDefinition {
		d, err := readShared([]byte(`{"cluster":"00","exchanges":[{"vhost":"v","name":"x","type":"fanout","arguments":{"alternate-exchange":"` + name + `"}}],
			"bindings":[{"vhost":"v","source":"x","destination":"q","destination_type":"queue"},{"vhost":"v","source":"y","destination":"x","destination_type":"exchange"},
			{"vhost":"v","source":"y","destination":"x","destination_type":"queue"}]}`))
		if err != nil {
			t.Fatal(err)
		}
		return d.shared()
	}
	local, owned := withAlternate("old"), map[mirror.Key]bool{}
	for _, x := range local {
		owned[x.key] = true
	}
	if imported, removed, _ := compareShared(nil, withAlternate("new"), local, owned); len(imported) != 3 || len(removed) != 1 {
		t.Errorf("%d definitions are imported and %d removed, want 3 and 1", len(imported), len(removed))
	}
}

// Whatever definitions a source sends, none replaces one that this cluster has of its own.
func FuzzSharedDefinitions(f *testing.F) {
	const seed = `{"cluster":"00","users":[{"name":"u","tags":["administrator"]}],"vhosts":[{"name":"v"}],
		"permissions":[{"user":"u","vhost":"v","configure":".*","write":".*","read":".*"}],
		"exchanges":[{"vhost":"v","name":"x","type":"topic","arguments":{"a":1}}],
		"bindings":[{"vhost":"v","source":"x","destination":"q","destination_type":"queue","routing_key":"#"}],
		"policies":[{"vhost":"v","name":"p","pattern":".*","definition":{"max-length":1}}],
		"parameters":[{"vhost":"v","component":"shovel","name":"s","value":{"src-queue":"q"}}],
		"access_rules":[{}],"access_keys":[{}],"tokens":[{}],"quotas":[{}]}`
	if d, err := readShared([]byte(seed)); err != nil || len(d.shared()) != 11 {
		f.Fatalf("the seed is not read completely: %v", err)
	}
	f.Add([]byte(seed))
	f.Fuzz(func(t *testing.T, document []byte) {
		d, err := readShared(document)
		if err != nil {
			return
		}
		all := d.shared()
		if wanted, _ := withoutClashes(all, all, nil); len(wanted) > 0 {
			t.Errorf("%s %s would be replaced", wanted[0].part, wanted[0].identity)
		}
	})
}

// A standby stores hashes of these identities. If one changed, an upgraded standby would take its copies for its own.
func TestIdentitiesAreAsReleased(t *testing.T) {
	d, err := readShared([]byte(`{"users":[{"name":"u"}],"vhosts":[{"name":"v"}],"permissions":[{"user":"u","vhost":"v"}],
		"topic_permissions":[{"user":"u","vhost":"v","exchange":"x"}],
		"access_rules":[{"principal":"u","permission":"deny","operation":"read","resource":"topic","pattern":"literal","name":"t","host":"*"}],
		"policies":[{"vhost":"v","name":"p"}],"exchanges":[{"vhost":"v","name":"x"}],
		"bindings":[{"vhost":"v","source":"x","destination":"q","destination_type":"queue","routing_key":"<k>","arguments":{"a":1,"x-sns-FilterPolicy":"{}"}}],
		"parameters":[{"vhost":"v","component":"shovel","name":"s"}],"access_keys":[{"id":"k"}],"tokens":[{"id":"t"}],
		"health_rules":[{"vhost":"v","kind":"group","name":"g","stream":"s","mute":"READER_BEHIND","reason":"r"}],
		"quotas":[{"for":[["user","u"]]}],"group_configs":[{"group":"g"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, x := range d.shared() {
		got = append(got, x.part+" "+x.identity)
		if x.key != mirror.KeyOf(x.part, x.identity) || x.key != keyOf(x.value) {
			t.Errorf("%s has another key", x.describe())
		}
	}
	const want = `users "u"
vhosts "v"
permissions ["u","v"]
topic_permissions ["u","v","x"]
access_rules {"principal":"u","permission":"deny","operation":"read","resource":"topic","pattern":"literal","name":"t","host":"*"}
policies ["v","p"]
exchanges ["v","x"]
bindings {"source":"x","vhost":"v","destination":"q","destination_type":"queue","routing_key":"\u003ck\u003e","arguments":{"a":1}}
health_rules ["v","group","g","s","READER_BEHIND"]
parameters ["v","shovel","s"]
access_keys "k"
tokens "t"
quotas [["user","u"]]
group_configs "g"`
	if text := strings.Join(got, "\n"); text != want {
		t.Errorf("the identities are\n%s", text)
	}
}

// A node of an earlier release, or one that cannot read a query, must not make a standby delete its jobs.
func TestJobsStayUnlessTheSourceListsThem(t *testing.T) {
	copied, err := readShared([]byte(`{"cluster":"00","jobs_problem":"","jobs":[{"vhost":"/","kind":"sink","name":"kept"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	local := copied.shared()
	if want := `["00","/","sink","kept"]`; local[0].identity != want {
		t.Errorf("the identity is %s, want %s", local[0].identity, want)
	}
	owned := map[mirror.Key]bool{local[0].key: true}
	for document, reason := range map[string]string{
		`{"cluster":"00"}`: "an earlier release", `{"cluster":"00","jobs_problem":"a later plan","jobs":[{"name":"other"}]}`: "a later plan",
	} {
		d, err := readShared([]byte(document))
		if err != nil {
			t.Fatal(err)
		}
		skipped := d.settleJobs(local, owned)
		imported, removed, _ := compareShared(nil, d.shared(), local, owned)
		if len(imported)+len(removed) > 0 || len(skipped) != 1 || !strings.Contains(skipped[0].Reason, reason) {
			t.Errorf("%s: %d jobs are copied and %d removed; skipped: %v", document, len(imported), len(removed), skipped)
		}
	}
}
