package health

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is the type of an object.
type Kind string

// The kinds of objects.
const (
	Queue     Kind = "queue"    // a declared queue
	Topic     Kind = "topic"    // a topic, and the workers that consume it as a queue
	Stream    Kind = "stream"   // the Kinesis readers of a stream
	Group     Kind = "group"    // a consumer group, share group or Redis group
	Exchange  Kind = "exchange" // also an SNS topic
	Query     Kind = "query"
	Connector Kind = "connector"
	Shovel    Kind = "shovel"
	Upstream  Kind = "upstream" // the federation links of an upstream

	Mirror  Kind = "mirror"
	Node    Kind = "node" // its name is its id
	Cluster Kind = "cluster"
	Check   Kind = "check" // a check that has no result
)

// InVhost reports whether objects of the kind belong to a vhost.
func (k Kind) InVhost() bool { return !slices.Contains([]Kind{Mirror, Node, Cluster, Check}, k) }

// Object is what a finding or a rule is about.
type Object struct {
	Kind Kind
	// Vhost is "" unless Kind.InVhost. The default vhost is "/".
	Vhost string
	// Name is "" for the cluster, and amq.default for a default exchange.
	Name string
	// Stream is the name of a Redis group's stream, without a partition, and "" for all other objects.
	Stream string
}

// String returns KIND/NAME, as the command line takes it.
func (o Object) String() string {
	if o.Name == "" {
		return string(o.Kind)
	}
	return string(o.Kind) + "/" + o.Name
}

// title names the object at the start of a message.
func (o Object) title() string {
	switch {
	case o.Kind != Group:
		return fmt.Sprintf("%s %q in vhost %q", o.Kind, o.Name, o.Vhost)
	case o.Stream != "":
		return fmt.Sprintf("%q", o.Name+" on "+o.Stream)
	}
	return fmt.Sprintf("%q", o.Name)
}

// arguments returns the words that name the object in a command such as 'polylog health mute'.
func (o Object) arguments() string {
	words := shellWord(o.String())
	if o.Stream != "" {
		words += " --stream " + shellWord(o.Stream)
	}
	if o.Vhost != "" && o.Vhost != "/" {
		words += " --vhost " + shellWord(o.Vhost)
	}
	return words
}

// shellWord quotes a text for a POSIX shell. Clients choose names, and operators paste remedies.
func shellWord(text string) string {
	special := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("/._-:", r)
	}
	if !strings.ContainsFunc(text, special) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
