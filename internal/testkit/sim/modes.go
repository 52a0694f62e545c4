package sim

import (
	"cmp"
	"slices"
	"time"
)

// Focus replaces the usual mix of clients with those of one subject.
type Focus struct {
	// Name is the flag of polylog-sim that selects it, and Usage describes that flag.
	Name, Usage string
	apply       func(Options) Options
	applied     func(Options) bool
}

// Focuses lists the focused modes. One that builds on another comes first.
var Focuses = []Focus{
	{"chains", "run only a random chain of SQL queries", Options.OnlyChains, func(o Options) bool { return o.Chains }},
	{"sql", "run only persistent SQL queries and their clients", Options.OnlySQL, func(o Options) bool { return o.SQL }},
	{"mirror", "run only a mirror of a simulated Kafka, and switch to it", Options.OnlyMirror, func(o Options) bool { return o.Mirror }},
	{
		"connect", "run only connectors, between simulated databases, a bucket and an endpoint",
		Options.OnlyConnectors, func(o Options) bool { return o.Connect },
	},
	{
		"accounting", "run only light clients whose messages are removed for every reason",
		Options.OnlyAccounting, func(o Options) bool { return o.Accounting },
	},
	{"multi", "run only clients of Redis transactions, under frequent faults", Options.OnlyMulti, func(o Options) bool { return o.MultiOnly }},
	{"mqtt", "run only MQTT devices that move between nodes", Options.OnlyMQTT, func(o Options) bool { return o.MQTT }},
	{
		"liveness", "heal only a majority, and demand that clients are served while the other nodes stay sick",
		Options.OnlyLiveness, func(o Options) bool { return o.Lasting > 0 },
	},
}

// focusFlag returns the flag that selects the run's focus, with a leading space, or "".
func (o Options) focusFlag() string {
	if i := slices.IndexFunc(Focuses, func(f Focus) bool { return f.applied(o) }); i >= 0 {
		return " -" + Focuses[i].Name
	}
	return ""
}

// Mode changes the options that a seed determines. The zero value changes nothing.
type Mode struct {
	// Focus is nil for the usual mix of clients.
	Focus *Focus
	// Tiers adds object storage; see Options.WithTiers.
	Tiers bool
	// Overlap sets Options.Overlap.
	Overlap bool
	// Gateways and Safety, if not 0, replace those of Options.
	Gateways int
	Safety   time.Duration
}

// Derive is the function Derive in this mode.
func (m Mode) Derive(seed uint64, nodes int) Options {
	o := Derive(seed, nodes)
	if m.Focus != nil {
		o = m.Focus.apply(o)
	}
	if m.Tiers {
		o = o.WithTiers()
	}
	o.Overlap = o.Overlap || m.Overlap
	o.Gateways, o.Safety = cmp.Or(m.Gateways, o.Gateways), cmp.Or(m.Safety, o.Safety)
	return o
}
