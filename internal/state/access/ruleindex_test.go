package access

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func from(host string, r Rule) Rule { r.Host = host; return r }

func ofType(kind string, r Rule) Rule { r.PrincipalType = kind; return r }

func TestExtendedRules(t *testing.T) {
	w := newWorld(t)
	reads := rule("ann", Topic, Literal, "t", OpRead)
	inert := []Rule{
		ofType("Group", reads), ofType("Group", rule(Any, Topic, Literal, "u", OpRead)), from("example.org", reads),
		rule("ann", Topic, Literal, "t", OpIdempotentWrite), denied(rule("ann", Group, Literal, "g", OpWrite)),
		rule("ann", DelegationToken, Literal, "d", OpDescribe), rule("ann", KafkaUser, Literal, "User:bob", OpCreateTokens),
		rule("ann", Cluster, Prefixed, ClusterName, OpRead),
	}
	for _, r := range inert {
		if r.CheckEffective() == nil {
			t.Errorf("%s counts as an ordinary rule", r)
		}
	}
	must(t, w.apply(&PutExtendedRules{inert}))
	ann, r := Principal{Name: "ann", Host: "::1"}, Resource{Type: Topic, Name: "t"}
	s := w.s.Snapshot()
	if len(s.OwnRules()) != len(inert) || s.Authorize(ann, Consume, r) == nil ||
		s.Authorize(ann, Consume, Resource{Type: Topic, Name: "u"}) == nil {
		t.Errorf("rules without effect are lost, or allow something:\n%s", lines(s.OwnRules()))
	}
	if !s.HasRuleFor(Topic, "u") {
		t.Error("a topic with a rule for a group counts as having none")
	}
	long := from("0:0:0:0:0:0:0:1", denied(reads))
	must(t, w.apply(&PutExtendedRules{[]Rule{reads, long}}))
	s = w.s.Snapshot()
	if s.Authorize(ann, Consume, r) == nil || s.Authorize(Principal{Name: "ann", Host: "::2"}, Consume, r) != nil {
		t.Error("the denial does not hold for exactly its address")
	}
	if got := s.Spellings(from("::1", long)); !slices.Equal(got, []Rule{long}) {
		t.Errorf("the spellings of ::1 are %v", got)
	}
	for _, bad := range []Rule{
		ofType("Group", denied(reads)),
		from("10.0.0.0/8", denied(reads)),
		ofType("User", reads),
		rule("ann", Exchange, Literal, "x", OpRead),
	} {
		if err := w.apply(&PutExtendedRules{[]Rule{bad}}); !errors.Is(err, ErrInvalidRule) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	must(t, w.apply(&DeleteExtendedRules{w.s.Snapshot().OwnRules()}))
	if left := w.s.Snapshot().OwnRules(); len(left) > 0 || len(w.cut) != 2 {
		t.Errorf("left are %v, in %d pages", left, len(w.cut))
	}
}

// TestFormatOfExtendedRules checks the encoding against docs/format/access.md.
func TestFormatOfExtendedRules(t *testing.T) {
	w := newWorld(t)
	list := []Rule{ofType("G", rule("u", KafkaUser, Literal, "t", OpCreateTokens))}
	const bytes = "070301740d" + "00012a"
	must(t, w.apply(&PutExtendedRules{list}))
	for want, got := range map[string][]byte{
		"1101" + "0147" + "0175" + bytes: (&PutExtendedRules{list}).AppendTo(nil),
		"1201" + "0147" + "0175" + bytes: (&DeleteExtendedRules{list}).AppendTo(nil),
		"0101" + bytes:                   w.cut["pG:u"],
	} {
		if hex.EncodeToString(got) != want {
			t.Errorf("%x, want %s", got, want)
		}
	}
}

// A permission may contain a longer name than a rule may. The rules that it is split into must
// still be restored.
func TestSplitOfALongPermission(t *testing.T) {
	w, name := newWorld(t), strings.Repeat("x", MaxNameLen+1)
	must(t, w.apply(&SetPermission{User: GuestName, Read: "^" + name}),
		w.apply(&DeleteRules{[]Rule{rule(GuestName, Group, Prefixed, name, OpRead)}}))
	if got := w.s.Snapshot().RulesOf(GuestName); len(got) != 1 {
		t.Errorf("the rules are %v", got)
	}
}

// TestIndexAgainstAList changes rules and permissions at random, and compares queries and
// decisions with those of a plain list.
func TestIndexAgainstAList(t *testing.T) {
	random, s, stored := rand.New(rand.NewPCG(1, 2)), New(), map[Rule]bool{}
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	name := func() string { return pick("a", "ab", "abc", "b", "b:{0}", "c") }
	for range 1500 {
		r := rule(pick("ann", "bob", "eve", Any), Topic+Type(random.IntN(2)),
			[]Matching{Literal, Prefixed, ByRegex}[random.IntN(3)], name(), OpAll+Operation(random.IntN(2)))
		r.Deny, r.Host = random.IntN(8) == 0, pick(Any, "::1", "0::1")
		if r.Matching == Literal && random.IntN(6) == 0 {
			r.Name = Any
		}
		var cmd Command = &DeleteExtendedRules{[]Rule{r}}
		stored[r] = random.IntN(3) == 0
		if stored[r] {
			cmd = &PutExtendedRules{[]Rule{r}}
		}
		for _, cmd := range []Command{cmd, &SetPermission{User: GuestName, Read: pick("^a", "^ab$", "b|c", "")}} {
			_, err := s.Apply(cmd)
			must(t, err)
		}
		q := RuleQuery{Principal: pick("", "ann", Any, GuestName), Name: pick("", name(), name()), Covering: random.IntN(2) == 0}
		all, asked := derivedRules(s.Snapshot().User(GuestName)), name()
		var allowed, forbidden bool
		for r, is := range stored {
			if !is {
				continue
			}
			all = append(all, r)
			if (r.Principal == "ann" || r.Principal == Any) && r.Type == Topic && r.Covers(asked) {
				allowed, forbidden = allowed || !r.Deny, forbidden || r.Deny
			}
		}
		want := slices.DeleteFunc(all, func(r Rule) bool {
			return q.Principal != "" && r.Principal != q.Principal ||
				q.Name != "" && (q.Covering && !r.Covers(q.Name) || !q.Covering && r.Name != q.Name)
		})
		slices.SortFunc(want, Rule.Compare)
		if got := s.Snapshot().FindRules(q); !slices.Equal(got, want) {
			t.Fatalf("%+v finds\n%v\nwant\n%v", q, got, want)
		}
		yes, no := s.Snapshot().evaluateRules(Principal{Name: "ann", Host: "::1"}, Consume, Resource{Type: Topic, Name: asked})
		if yes != allowed || no != forbidden {
			t.Fatalf("reading %s: allowed %t and denied %t, want %t and %t", asked, yes, no, allowed, forbidden)
		}
	}
}

// Finding, deleting and adding one rule takes about as much memory among 20,000 as among 200.
func TestOneRuleAmongMany(t *testing.T) {
	for _, principals := range []int{2, 20_000} {
		cost := func(count int) uint64 {
			s, list := New(), make([]Rule, count)
			for i := range list {
				list[i] = rule(fmt.Sprint("u", i%principals), Topic, Literal, fmt.Sprint("t", i), OpRead)
			}
			_, err := s.Apply(&PutRules{list})
			must(t, err)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for _, r := range list[:100] {
				for _, q := range []RuleQuery{{Name: r.Name}, {Name: r.Name, Covering: true}, {Principal: r.Principal, Name: r.Name}} {
					if found := s.Snapshot().FindRules(q); !slices.Contains(found, r) {
						t.Fatalf("%+v finds %v", q, found)
					}
				}
				for _, cmd := range []Command{&DeleteRules{s.Snapshot().Spellings(r)}, &PutRules{[]Rule{r}}} {
					_, err := s.Apply(cmd)
					must(t, err)
				}
			}
			runtime.ReadMemStats(&after)
			return (after.TotalAlloc - before.TotalAlloc) / 100
		}
		if few, many := cost(200), cost(20_000); many > 3*few {
			t.Errorf("%d principals: %d bytes among 200 rules, %d among 20,000", principals, few, many)
		}
	}
}

func TestExchangeRules(t *testing.T) {
	w, ann := newWorld(t), Principal{Name: "ann"}
	writes := rule("ann", Exchange, Prefixed, "amq.", OpWrite)
	for _, bad := range []Rule{ofType("Group", writes), from("10.0.0.0/8", writes), rule("ann", Exchange, Literal, "x", OpAlterConfigs)} {
		if err := w.apply(&PutExchangeRules{[]Rule{bad}}); !errors.Is(err, ErrInvalidRule) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	cmd := &PutExchangeRules{[]Rule{
		writes,
		denied(rule(Any, Exchange, Literal, "amq.topic", OpAll)),
		rule("ann", Topic, Literal, "t", OpWrite),
	}}
	if got, want := string((&PutExchangeRules{cmd.Rules[:1]}).AppendTo(nil)), "\x15\x01\x00\x03ann\x05\x04\x04amq.\x04\x00\x01*"; got != want {
		t.Errorf("the command is %q, want %q", got, want)
	}
	must(t, w.apply(cmd))
	for r, want := range map[Resource]bool{
		{Type: Exchange}: true, {Type: Exchange, Name: "amq.direct"}: true, {Type: Topic, Name: "t"}: true,
		{Type: Exchange, Name: "amq.topic"}: false, {Type: Exchange, Name: "t"}: false, {Type: Topic, Name: "amq.direct"}: false,
		{Tenant: "other", Type: Exchange}: false,
	} {
		if err := w.s.Snapshot().Authorize(ann, Produce, r); (err == nil) != want {
			t.Errorf("%s: %v", r, err)
		}
	}
	must(t, w.apply(&DeleteRules{cmd.Rules}))
	if left := w.s.Snapshot().OwnRules(); len(left) > 0 {
		t.Errorf("left are %v", left)
	}
}
