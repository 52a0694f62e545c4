package federation

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func TestCheck(t *testing.T) {
	for _, c := range []struct{ component, value, vhosts, wrong string }{
		{Upstream, `{"uri":["amqp://","amqp:///other","amqp://u:secret@h/third"]}`, "mine other", ""},
		{Upstream, `{"uri":"amqp://u:secret@h","expires":5,"max-hops":2,"ack-mode":"no-ack","resource-cleanup-mode":"never","ha-policy":"all"}`, "", ""},
		{Upstream, `"x"`, "", "must be an object"},
		{Upstream, `{"expires":5}`, "", `Key "uri" not found in name`},
		{Upstream, `{"uri":"amqp://u:secret@h:x"}`, "", "uri has an invalid URI at position 1"},
		{Upstream, `{"uri":[{"uri":"amqp://u:secret@h"}]}`, "", "uri should be a URI or a list of them"},
		{Upstream, `{"uri":"amqp://u:secret@h","foo":1,"expires":"x"}`, "", "expires should be a number"},
		{UpstreamSet, `[{"upstream":"u","max-hops":2}]`, "", ""},
		{UpstreamSet, `{"upstream":"u"}`, "", "must be a list of objects"},
		{UpstreamSet, `[{"exchange":"x"}]`, "", `Key "upstream" not found in name`},
		{UpstreamSet, `[{"upstream":"u","uri":"amqp://u:secret@h"}]`, "", "Unrecognised terms uri in name"},
	} {
		vhosts, err := Check(c.component, "mine", "name", []byte(c.value))
		said := ""
		if err != nil {
			said = err.Error()
		}
		if strings.Join(vhosts, " ") != c.vhosts || (said == "") != (c.wrong == "") ||
			!strings.Contains(said, c.wrong) || strings.Contains(said, "secret") {
			t.Errorf("%s %s: %v, %s", c.component, c.value, vhosts, said)
		}
	}
}

// A policy can select one upstream, a set, the upstreams that match a pattern, or all
// upstreams.
func TestPolicyNamesUpstreams(t *testing.T) {
	all := upstreamsOf([]metadata.Parameter{
		{Key: metadata.ParameterKey{Component: UpstreamSet, Name: "set"}, Value: []byte(`[{"upstream":"b1","exchange":"y"},{"upstream":"gone"}]`)},
		{Key: metadata.ParameterKey{Component: Upstream, Name: "a1"}, Value: []byte(`{"uri":"amqp://a"}`)},
		{Key: metadata.ParameterKey{Component: Upstream, Name: "b1"}, Value: []byte(`{"uri":"amqp://b"}`)},
		{Key: metadata.ParameterKey{Component: Upstream, Name: "b2"}, Value: []byte(`{"uri":"amqp://b"}`)},
		{Key: metadata.ParameterKey{Component: Upstream, Name: "b1", Tenant: "other"}, Value: []byte(`{"uri":"amqp://b"}`)},
	})
	for _, c := range []struct{ setting, value, want string }{
		{"federation-upstream", "a1", "a1 x"},
		{"federation-upstream", "gone", ""},
		{"federation-upstream-set", "set", "b1 y"},
		{"federation-upstream-set", "all", "a1 x, b1 x, b2 x"},
		{"federation-upstream-pattern", "^b", "b1 x, b2 x"},
		{"max-length", "5", ""},
	} {
		links := map[key]terms{}
		policy := &metadata.Policy{Definition: route.AppendText(nil, c.setting, c.value)}
		all["/"].add(links, key{vhost: "/", exchange: 7, name: "x"}, policy)
		all["/"].add(links, key{vhost: "/", exchange: 8, name: "never federated\n"}, policy)
		var got []string
		for k := range links {
			got = append(got, k.upstream+" "+k.remote)
		}
		slices.Sort(got)
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s %s: %v, want %s", c.setting, c.value, got, c.want)
		}
	}
}

// When an upstream's settings change, its links keep their queues at the upstream, unless the
// new settings name another server.
func TestLinksOfChangedUpstream(t *testing.T) {
	keyed := func(value string) key {
		all := upstreamsOf([]metadata.Parameter{{Key: metadata.ParameterKey{Component: Upstream, Name: "u"}, Value: []byte(value)}})
		links := map[key]terms{}
		all["/"].add(links, key{vhost: "/", exchange: 7, name: "x"}, &metadata.Policy{
			Definition: route.AppendText(nil, "federation-upstream", "u"),
		})
		for k := range links {
			return k
		}
		return key{}
	}
	before := keyed(`{"uri":"amqp://u:old@h"}`)
	for value, same := range map[string]bool{
		`{"uri":"amqp://u:new@h","prefetch-count":5}`: true,
		`{"uri":"amqp://u:old@i"}`:                    false,
		`{"uri":"amqp://u:old@h","message-ttl":5}`:    true,
	} {
		if (keyed(value) == before) != same {
			t.Errorf("%s is the same: %t", value, !same)
		}
	}
}

// hops returns an array with one table for each of the given strings, stored under name.
func hops(name string, all ...string) (list field.Array) {
	for _, text := range all {
		list = list.Append(field.Value{
			Tag: field.TagTable,
			Raw: field.Table(nil).AppendString(name, text).AppendString("vhost", "/").AppendInt("hops", 2),
		})
	}
	return list
}

// A binding is propagated upstream only as many hops as messages may travel back.
func TestBindingsGoOn(t *testing.T) {
	r := &relay{reach: route.Reach{Hops: 9, Cluster: "up", Tenant: "/"}}
	for _, c := range []struct {
		from []string // servers that the binding passed through
		hops int64    // the upstream's max-hops
		left int64    // expected remaining hops; 0: not propagated
	}{
		{nil, 1, 1}, {nil, 3, 3}, {[]string{"down"}, 3, 1}, {[]string{"down"}, 1, 1}, {[]string{"down", "up"}, 3, 0}, {nil, 0, 0},
	} {
		b := &metadata.Binding{Key: "k"}
		if c.from != nil {
			b.Arguments = route.Table(field.Table(nil).AppendArray(boundFrom, hops("cluster-name", c.from...)))
		}
		there, goes := r.beyond(b, c.hops)
		var left int64
		over := 0
		list, _ := field.Table(there.arguments).Get(boundFrom)
		for hop := range list.Elements() {
			over++
			if over == 1 {
				v, _ := field.Table(hop.Raw).Get("hops")
				left, _ = v.Int()
			}
		}
		if goes != (c.left > 0) || left != c.left || goes && over != 1+len(c.from) {
			t.Errorf("from %v with %d hops: %t, with %d left, over %d", c.from, c.hops, goes, left, over)
		}
	}
}

// An upstream would refuse a subscription's attributes in the binding of an exchange.
func TestSubscriptionsGoOnAsPlainBindings(t *testing.T) {
	r := &relay{reach: route.Reach{Hops: 9}}
	there, _ := r.beyond(&metadata.Binding{
		Arguments: route.AppendText(route.AppendText(nil, "x-sns-RawMessageDelivery", "false"), "own", "kept"),
	}, 1)
	if arguments := route.Table(there.arguments); arguments.SNSAttributes() != nil || arguments.Text("own") != "kept" {
		t.Errorf("the arguments at the upstream are %q", arguments)
	}
}

// A message's headers record the queues that it passed through, how often, and its original
// exchange and routing key.
func TestQueueNotes(t *testing.T) {
	from := func(uri string) field.Table {
		return field.Table(nil).AppendString("uri", uri).AppendString("queue", "q")
	}
	p := &field.Properties{Headers: field.Table(nil).AppendArray("CC", nil)}
	for _, uri := range []string{"amqp://a", "amqp://b", "amqp://a"} {
		note(p, from(uri), &wire.BasicDeliver{Exchange: []byte("x of " + uri), RoutingKey: []byte("k")})
	}
	if v, _ := p.Headers.Get("x-original-exchange"); string(v.Raw) != "x of amqp://a" {
		t.Errorf("first published to %s", v.Raw)
	}
	if _, copies := p.Headers.Get("CC"); copies {
		t.Error("it would be copied again")
	}
	got := ""
	list, _ := p.Headers.Get(route.ReceivedFrom)
	for hop := range list.Elements() {
		uri, _ := field.Table(hop.Raw).Get("uri")
		visits, _ := field.Table(hop.Raw).Get("visit-count")
		n, _ := visits.Int()
		got += string(uri.Raw) + strings.Repeat("*", int(n)) + " "
	}
	if got != "amqp://a** amqp://b* " {
		t.Errorf("it came over %s", got)
	}
}

// A link inherits the queue that it is most likely to use itself, so that no link retires another's.
func TestSuccessors(t *testing.T) {
	parse := func(text string) key {
		f := strings.Fields(text)
		return key{exchange: 7, upstream: f[0], place: f[1], remote: f[2]}
	}
	for name, successors := range map[string]map[string]string{
		"two upstreams swap their servers": {"u A x": "v A x", "v B x": "u B x"},
		"a set's server changes":           {"u A x": "u B x", "u A y": "u B y", "u A z": "u B z"},
		"the exchange changes":             {"u A x": "u A y", "removed B x": ""},
	} {
		running, wanted := map[string]*member{}, map[key]terms{}
		for from, to := range successors {
			running[from] = &member{key: parse(from)}
			if to != "" {
				wanted[parse(to)] = terms{}
			}
		}
		got := succeed(slices.Collect(maps.Values(running)), wanted)
		for from, to := range successors {
			if m := running[from]; m.superseded.Load() != (to != "") || to != "" && !slices.Equal(got[parse(to)], []*member{m}) {
				t.Errorf("%s: %q does not lead to %q", name, from, to)
			}
		}
	}
}
