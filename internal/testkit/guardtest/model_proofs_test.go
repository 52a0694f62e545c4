package guardtest

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// round is a change of rights, followed by requests.
type round struct {
	permissions map[string][3]string
	rules       []access.Rule
	requests    []*modelRequest
}

var modelUsers = []string{"ann", "bob"}

// randomRule returns a rule. Unless overlap is set, a rule for topics covers no exchange's name.
func randomRule(r *rand.Rand, user string, deny, overlap bool) access.Rule {
	rule := topicRule(user, pick(r, "qa1", "qa2", "qb1", "qa", "qb"), deny)
	if r.IntN(2) == 0 {
		rule.Type, rule.Name = access.Exchange, pick(r, "xa1", "xa2", "xb1", "xa", "xb", "qa1", access.DefaultExchange)
	} else if overlap {
		rule.Name = pick(r, rule.Name, "xa1", "xb")
	}
	if len(rule.Name) == 2 {
		rule.Matching = access.Prefixed
	}
	rule.Operation = pick(r, access.OpAll, access.OpRead, access.OpWrite, access.OpWrite, access.OpCreate, access.OpDelete)
	return rule
}

func randomRounds(r *rand.Rand, overlap bool) []round {
	rounds := make([]round, 6)
	for i := range rounds {
		x := &rounds[i]
		x.permissions = map[string][3]string{}
		pattern := func() string { return pick(r, ".*", ".*", ".*", "^.a", "^q", "^x", "^$") }
		for _, user := range modelUsers {
			x.permissions[user] = [3]string{pattern(), pattern(), pattern()}
		}
		for j := range 6 {
			x.rules = append(x.rules, randomRule(r, pick(r, "ann", "ann", "bob", "bob", access.Any), j < 2, overlap))
		}
		for range 50 {
			q := pick(r, generators...)(r, pick(r, modelQueues...), pick(r, modelExchanges...), pick(r, modelExchanges...))
			q.user = pick(r, modelUsers...)
			x.requests = append(x.requests, &q)
		}
	}
	return rounds
}

// missing matches the answer of an entry point that looks an object up before it has checked all rights.
var missing = regexp.MustCompile(`^404 |^400 .*404 NOT_FOUND`)

// play runs the rounds on a new server, and compares each answer with the model's. It returns whether each request was
// refused, except for those that failed because an object was missing. Each round's rules replace those of the round before.
func play(t *testing.T, rounds []round) (refused map[*modelRequest]bool) {
	t.Helper()
	n, m := start(t), new(model)
	defer n.Stop()
	for _, user := range modelUsers {
		n.addPolicymaker(user, "^$")
		n.define("POST /v1/access-keys", `{"id":%q,"user":%[1]q,"secret":%q}`, user, password)
	}
	refused = map[*modelRequest]bool{}
	for _, x := range rounds {
		n.await(func(done func(error)) { n.Broker().Metadata.DeleteRules(nil, n.Broker().Metadata.OwnRules(), done) })
		for user, p := range x.permissions {
			n.define("PUT /v1/users/"+user+"/permission", `{"configure":%q,"write":%q,"read":%q}`, p[0], p[1], p[2])
		}
		n.await(func(done func(error)) { n.Broker().Metadata.PutRules(nil, x.rules, done) })
		m.permissions, m.rules = x.permissions, x.rules
		for _, q := range x.requests {
			answer := n.ask(q.protocol, n.connect(q.protocol, q.user), q.bytes(q.user))
			if missing.MatchString(answer) {
				continue
			}
			refused[q] = q.refusal.MatchString(answer)
			allowed := q.allowed(m, q.user) && (q.sns.name == "" || !m.ruled(q.user, true, q.sns))
			if refused[q] == allowed && !(allowed && m.frozenMayRefuse(q.exchanges)) {
				t.Errorf("%s: %s via %s: the model allows it: %t; the answer is %.300q\npermissions %q\nrules %q",
					q.user, q.what, q.via, allowed, answer, m.permissions, m.rules)
			}
		}
	}
	return refused
}

// requireSame compares two plays of the same requests of some users.
func requireSame(t *testing.T, change string, before, after map[*modelRequest]bool, users ...string) {
	t.Helper()
	for q, was := range before {
		if is, ok := after[q]; ok && is != was && slices.Contains(users, q.user) {
			t.Errorf("%s: %s via %s: refused was %t, and is %t after %s", q.user, q.what, q.via, was, is, change)
		}
	}
}

// TestAnswersFollowTheModel requires that every entry point answers as the model does, that one user's denials change
// nothing for another, and that the order of definitions changes nothing.
func TestAnswersFollowTheModel(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for seed := range uint64(2) {
		r := rand.New(rand.NewPCG(seed, 73))
		rounds := randomRounds(r, false)
		first := play(t, rounds)
		for q, refused := range first {
			seen[fmt.Sprint(q.via, refused)] = true
		}
		denied, shuffled := slices.Clone(rounds), slices.Clone(rounds)
		for i, x := range rounds {
			denied[i].rules = append(slices.Clone(x.rules), randomRule(r, "bob", true, false), exchangeRule("bob", pick(r, modelExchanges...), true))
			list := slices.Clone(x.requests)
			r.Shuffle(len(list), func(a, b int) { list[a], list[b] = list[b], list[a] })
			shuffled[i].requests = list
		}
		requireSame(t, "more denials for bob", first, play(t, denied), "ann")
		requireSame(t, "reordering", first, play(t, shuffled), modelUsers...)
		play(t, randomRounds(r, true))
	}
	for _, via := range []string{"AMQP", "AMQP 1.0", "Kafka", "Redis", "sqs", "sns", "/api/", "/v1/", "the console"} {
		if !seen[fmt.Sprint(via, true)] || !seen[fmt.Sprint(via, false)] {
			t.Errorf("the requests via %s were all refused, or none", via)
		}
	}
}
