package definitions

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// This file copies definitions between two Polylogs, for a mirror. The mirror itself creates the topics, queues
// and streams. A definition that a mirror has created follows the source, also when it is changed or deleted
// there. One that exists here already is left alone. A user that the mirror has not created gets nothing from the
// source, since the source's user of that name may be someone else.

// sharedDefinition is one entry of a list of definitions.
type sharedDefinition struct {
	kind kind
	part string
	// identity is the JSON of the fields that name the entry, and has no secret.
	identity string
	key      mirror.Key
	// value is the entry, such as a *User, and text its JSON.
	value any
	text  json.RawMessage
	// inPlace means that the local definition differs only in SNS attributes, and is altered.
	inPlace bool
}

// sharedDocument is the response of /v1/mirror/definitions.
type sharedDocument struct {
	Cluster   string     `json:"cluster"`
	Exchanges []Exchange `json:"exchanges"`
	// QueueRoutes is the result of Metadata.QueueRoutes.
	QueueRoutes map[string]string `json:"queue_routes"`
	// RestrictedTopics is the result of frozen.Protections.RestrictedTopics.
	RestrictedTopics []string `json:"restricted_topics"`
	// JobsProblem is why the list of jobs is incomplete, or "". It is nil if the source's release has no such list.
	JobsProblem *string `json:"jobs_problem"`

	// entries holds the entries of all lists, in the order in which they can be created.
	entries []sharedDefinition
	// skipped describes the jobs and health rules that were removed from entries.
	skipped []mirror.Skipped
}

// localShared returns the definitions that a mirror would copy from this cluster.
func localShared(e *exporting) (all []sharedDefinition) {
	for _, k := range sharedKinds {
		for _, entry := range k.entries(e) {
			if !staysLocal(entry) {
				all = append(all, share(k, entry))
			}
		}
	}
	return all
}

// staysLocal reports whether mirrors omit an entry of a kind that they copy.
func staysLocal(entry any) bool {
	switch x := entry.(type) {
	case *parameterInfo: // a second link would take messages away from the first
		return x.Component == federation.Upstream || x.Component == federation.UpstreamSet
	case *healthRuleInfo: // a standby has its own nodes and mirrors
		return !health.Kind(x.Kind).InVhost()
	}
	return false
}

func (d *sharedDocument) shared() []sharedDefinition { return d.entries }

func share(k kind, entry any) sharedDefinition {
	part, id := k.about().part, k.identity(entry)
	return sharedDefinition{kind: k, part: part, identity: id, key: mirror.KeyOf(part, id), value: entry, text: json.RawMessage(text(entry))}
}

// describe names the definition for people.
func (x *sharedDefinition) describe() string { return x.kind.name(x.value) }

// keyOf returns the key under which a mirror records that it has copied an entry, such as a *User.
func keyOf(entry any) mirror.Key {
	k := sharedKindOf(entry)
	return mirror.KeyOf(k.about().part, k.identity(entry))
}

// SharedDefinitions returns the JSON that Follow reads in another cluster. It leaves out what was copied from
// that cluster, whose id is given in hexadecimal, so that two mirrors do not revive each other's deletions.
// The result holds the secrets of access keys and connectors.
func SharedDefinitions(n ops.Node, asking string) []byte {
	theirs, id := mirror.LoadOwned(n.Broker(), asking), n.Broker().ClusterID()
	e, lists := newExport(n, ""), map[string][]json.RawMessage{}
	for _, x := range localShared(e) {
		if !theirs[x.key] {
			lists[x.part] = append(lists[x.part], x.text)
		}
	}
	document := map[string]any{"cluster": hex.EncodeToString(id[:]), "queue_routes": n.Broker().Metadata.QueueRoutes()}
	document["restricted_topics"] = n.Broker().Metadata.Frozen().RestrictedTopics()
	document["uncopied"] = e.uncopied()
	document["jobs_problem"] = ""
	if e.err != nil {
		document["jobs_problem"] = e.err.Error()
	}
	for part, list := range lists {
		document[part] = list
	}
	return []byte(text(document))
}

// Follow makes the definitions that were copied from a cluster equal to those that its SharedDefinitions has
// returned, and returns those that it leaves out. It never deletes a vhost. It blocks, and goes on after a
// definition has failed.
func Follow(n ops.Node, document []byte) ([]mirror.Skipped, error) {
	source, local, owned, err := loadBothSides(n, document)
	if err != nil {
		return nil, err
	}
	jobs := n.Mirrors().Following(source.Cluster)
	if len(jobs) == 0 { // the mirror was switched or deleted meanwhile, so clients may have changed the copies
		return nil, nil
	}
	skipped, err := follow(n, source, local, owned, jobs)
	if err == nil && len(source.skipped) == 0 { // a source that was restored has a new id, and its jobs have been copied again
		_, err = mirrors.DeleteOrphanedJobs(context.Background(), n.Broker())
	}
	return append(skipped, source.skipped...), err
}

// follow is Follow, given the results of loadBothSides and the mirrors of the source.
func follow(
	n ops.Node, source *sharedDocument, local []sharedDefinition, owned map[mirror.Key]bool, jobs []uint64,
) ([]mirror.Skipped, error) {
	b := n.Broker()
	wanted, skipped := withoutClashes(source.shared(), local, owned)
	wanted, failed := source.withoutDisplacedTopics(b, wanted, owned)
	imported, removed, kept := compareShared(b, wanted, local, owned)
	keepLogins(slices.Concat(wanted, local), jobs, kept)
	// A definition is recorded before it is created, so that a crash does not leave it without an owner.
	for key := range kept {
		owned[key] = true
	}
	if err := saveOwned(b, source.Cluster, owned); err != nil {
		return skipped, err
	}
	for _, x := range slices.Backward(removed) {
		if err := x.kind.removeEntry(x.value, b); err != nil {
			failed, kept[x.key] = cmp.Or(failed, fmt.Errorf("deleting %s: %w", x.describe(), err)), true
			keepLogins([]sharedDefinition{x}, jobs, kept)
		}
	}
	return skipped, cmp.Or(failed, importShared(n, imported, source.trust(b, local)), saveOwned(b, source.Cluster, kept))
}

// PreviewFollow describes what Follow would change, a line for each definition. It changes nothing.
func PreviewFollow(n ops.Node, document []byte) (lines []string, _ error) {
	source, local, owned, err := loadBothSides(n, document)
	if err != nil {
		return nil, err
	}
	wanted, _ := withoutClashes(source.shared(), local, owned)
	wanted, _ = source.withoutDisplacedTopics(n.Broker(), wanted, owned) // Follow reports them
	imported, removed, kept := compareShared(n.Broker(), wanted, local, owned)
	for _, x := range removed {
		if !kept[x.key] && x.part != "vhosts" {
			lines = append(lines, x.describe()+": is deleted")
		}
	}
	for _, x := range imported {
		lines = append(lines, x.describe()+": is copied from the source")
	}
	return lines, nil
}

// loadBothSides returns a source's definitions, this cluster's, and the keys of those that were copied.
func loadBothSides(n ops.Node, document []byte) (source *sharedDocument, local []sharedDefinition, owned map[mirror.Key]bool, err error) {
	if source, err = readShared(document); err != nil {
		return nil, nil, nil, err
	}
	b := n.Broker()
	if id, err := hex.DecodeString(source.Cluster); err != nil || len(id) != len(b.ClusterID()) {
		return nil, nil, nil, errors.New("the source's definitions do not name their cluster")
	}
	if err := b.Metadata.AwaitDefinitions(); err != nil {
		return nil, nil, nil, err
	}
	owned, local = mirror.LoadOwned(b, source.Cluster), localShared(newExport(n, ""))
	disownReplacedUsers(local, n.Mirrors().Following(source.Cluster), owned)
	source.skipped = source.settleJobs(local, owned)
	return source, local, owned, nil
}

// readShared decodes what SharedDefinitions has returned.
func readShared(document []byte) (*sharedDocument, error) {
	unreadable := errors.New("the source's definitions cannot be read") // a decoder's error could quote a secret
	source := new(sharedDocument)
	var parts File
	if textfile.UnmarshalJSON(document, source) != nil || textfile.UnmarshalJSON(document, &parts) != nil {
		return nil, unreadable
	}
	for _, k := range sharedKinds {
		list, ok := parts[k.about().part]
		if !ok {
			continue
		}
		entries, err := k.decode(list)
		if err != nil {
			return nil, unreadable
		}
		for _, entry := range entries {
			switch x := entry.(type) {
			case *parameterInfo:
				x.pauseShovel()
			case *mirrors.InactiveJob:
				x.Source = source.Cluster
			}
			source.entries = append(source.entries, share(k, entry))
		}
	}
	return source, nil
}

// withoutClashes returns the source's definitions except those that this cluster has of its own, and those that
// belong or grant rights to its own users. skipped describes the ones that are therefore missing or different here.
func withoutClashes(source, local []sharedDefinition, owned map[mirror.Key]bool) (wanted []sharedDefinition, skipped []mirror.Skipped) {
	own, ownUsers := map[mirror.Key]json.RawMessage{}, map[string]bool{}
	for _, x := range local {
		if !owned[x.key] {
			own[x.key] = x.text
			if u, ok := x.value.(*User); ok {
				ownUsers[u.Name] = true
			}
		}
	}
	for _, x := range source {
		var reason string
		switch was, exists := own[x.key]; {
		case exists && (x.part == "vhosts" || bytes.Equal(was, x.text)):
			continue
		case ownUsers[userOf(x.value)]:
			reason = fmt.Sprintf("the user %q exists here, and was not created by the mirror", userOf(x.value))
		case grantsToAll(x.value):
			reason = "it would also give rights to this cluster's own users; to accept that, create the same rule here"
		case exists:
			reason = "another one of this name exists here, and is never replaced"
		default:
			wanted = append(wanted, x)
			continue
		}
		skipped = append(skipped, mirror.Skipped{Topic: x.part + " " + strings.ReplaceAll(x.identity, `"`, ""), Reason: reason})
	}
	return wanted, skipped
}

// grantsToAll reports whether a definition is a rule that allows something to every user.
func grantsToAll(value any) bool {
	x, ok := value.(*ruleInfo)
	if !ok || userOf(x) != access.Any {
		return false
	}
	r, _ := accesscontrol.ReadRule(x.Rule) // an invalid rule is held back too
	return !r.Deny
}

// userOf returns the name of the user to whom a definition belongs, or "".
func userOf(value any) string {
	switch x := value.(type) {
	case *User:
		return x.Name
	case *Permission:
		return x.User
	case *TopicPermission:
		return x.User
	case *sharedAccessKey:
		return x.User
	case *sharedToken:
		return x.User
	case *ruleInfo:
		if x.PrincipalType == "" || x.PrincipalType == access.UserPrincipal {
			return x.Principal
		}
	case *sharedQuota:
		if i := slices.IndexFunc(x.For, func(s [2]string) bool { return s[0] == access.QuotaUser }); i >= 0 {
			return x.For[i][1]
		}
	}
	return ""
}

// importShared creates or replaces definitions. Those of mirrorKinds come last, since credentials need
// their users and vhosts.
func importShared(n ops.Node, all []sharedDefinition, trusts metadata.Trust) error {
	lists, parts := map[string][]json.RawMessage{}, map[string]json.RawMessage{}
	var later []sharedDefinition
	var failed error
	for _, x := range all {
		switch {
		case slices.Contains(mirrorKinds, x.kind):
			later = append(later, x)
		case x.inPlace:
			failed = cmp.Or(failed, alterShared(n.Broker(), x.value))
		default:
			lists[x.part] = append(lists[x.part], x.text)
		}
	}
	for part, list := range lists {
		parts[part] = json.RawMessage(text(list))
	}
	failed = cmp.Or(failed, importParts(n, shard.NoClient, "", parts, trusts))
	for _, c := range later {
		if err := c.kind.copyEntry(c.value, n); err != nil {
			failed = cmp.Or(failed, fmt.Errorf("copying %s: %w", c.describe(), err))
		}
	}
	return failed
}

// compareShared returns the source's definitions to import, the local ones to remove first, and the keys of
// those that belong to the source afterwards.
func compareShared(b *broker.Broker, source, local []sharedDefinition, owned map[mirror.Key]bool) (
	imported, removed []sharedDefinition, kept map[mirror.Key]bool,
) {
	kept = map[mirror.Key]bool{}
	here, replaced := map[mirror.Key]sharedDefinition{}, map[mirror.Key]bool{}
	for _, x := range local {
		here[x.key] = x
	}
	for _, x := range source {
		was, exists := here[x.key]
		if !exists && bindsOtherQueue(b, x.value) {
			continue
		}
		lost := bindsReplaced(x.value, replaced)
		kept[x.key] = true
		if lost || !bytes.Equal(was.text, x.text) {
			x.inPlace = !lost && differsInSNS(was.value, x.value) && !isUnprotected(b, was.value)
			imported = append(imported, x)
			replaced[x.key] = x.part == "exchanges" && !x.inPlace // an import cannot change an exchange
		}
	}
	for _, x := range local {
		if owned[x.key] && (!kept[x.key] || replaced[x.key]) {
			removed = append(removed, x)
		}
	}
	return imported, removed, kept
}

// bindsReplaced reports whether a definition is a binding that is deleted with a replaced exchange.
func bindsReplaced(value any, replaced map[mirror.Key]bool) bool {
	x, ok := value.(*Binding)
	return ok && x.binds(func(exchange objectID) bool { return replaced[exchangeKey(exchange)] })
}

func exchangeKey(x objectID) mirror.Key {
	return keyOf(&Exchange{Vhost: x.vhost, Name: x.name})
}

// bindsOtherQueue reports whether a definition is the binding of a queue that is no mirror here. An SNS
// subscription that goes by name needs no queue.
func bindsOtherQueue(b *broker.Broker, value any) bool {
	x, ok := value.(*Binding)
	if !ok || x.Kind != "queue" {
		return false
	}
	t := b.Metadata.TopicOf(x.Vhost, x.Destination)
	if t == nil {
		return !x.ByName
	}
	return t.Mirror.Job == 0
}

// pauseShovel pauses a shovel, which would otherwise move the same messages as the source's.
func (p *parameterInfo) pauseShovel() {
	var fields rawObject
	if p.Component == shovel.Component && json.Unmarshal(p.Value, &fields) == nil && fields != nil {
		fields[shovel.Paused] = json.RawMessage("true")
		p.Value = json.RawMessage(text(fields))
	}
}

func (p *parameterInfo) remove(b *broker.Broker, done func(error)) {
	if p.Component == componentOperatorPolicy {
		b.Metadata.DeletePolicy(shard.NoClient, p.Vhost, p.Name, true, done)
		return
	}
	done(ops.NewDefiner(b, shard.NoClient).DeleteParameter(context.Background(), p.Component, p.Vhost, p.Name))
}
