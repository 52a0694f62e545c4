package access

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"testing"
)

// scram returns a verifier with salt "salt".
func scram(t *testing.T, m Mechanism, password string) Verifier {
	t.Helper()
	v, err := NewVerifier(m, password, []byte("salt"), MinIterations)
	must(t, err)
	return v
}

// TestVerifierOfTheStandard has the example of RFC 7677.
func TestVerifierOfTheStandard(t *testing.T) {
	const nonce = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	const dialogue = "n=user,r=rOprNGfwEbeRWgbNEkqO," + nonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws," + nonce
	salt, err := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	must(t, err)
	v, err := NewVerifier(ScramSHA256, "pencil", salt, 4096)
	must(t, err)
	got := base64.StdEncoding.EncodeToString(ScramSHA256.mac(v.ServerKey, dialogue))
	if got != "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=" {
		t.Errorf("the server signs with %s", got)
	}
	if !v.matches("pencil") || v.matches("pencils") {
		t.Error("another password matches")
	}
}

func TestVerifiers(t *testing.T) {
	w := newWorld(t)
	small, large := scram(t, ScramSHA256, "p"), scram(t, ScramSHA512, "p")
	hash := SHA256.HashPassword([4]byte{7}, "p")
	must(t, w.apply(&PutUser{Name: "u", Hashing: SHA256, Hash: hash, Verifiers: []Verifier{small, large}}))
	must(t, w.apply(&PutUser{Name: "u", KeepHash: true, Tags: []string{"t"}}))
	u := w.s.Snapshot().User("u")
	if u.Verifier(ScramSHA256) == nil || u.Verifier(ScramSHA512) == nil || !w.s.Snapshot().Authenticate("u", "p", false) {
		t.Error("a change of tags has lost the password")
	}
	// After the password is changed through SCRAM alone, the old password must fail hash-based
	// logins too.
	must(t, w.apply(&PutVerifier{"u", scram(t, ScramSHA256, "new")}), w.apply(&DeleteVerifier{"u", ScramSHA512}))
	if s := w.s.Snapshot(); s.Authenticate("u", "p", false) || !s.Authenticate("u", "new", false) {
		t.Error("the old password is still good")
	}
	if err := w.apply(&DeleteVerifier{"u", ScramSHA512}); !errors.Is(err, ErrUnknownUser) {
		t.Error(err)
	}
	// Setting a password by hash removes the verifiers.
	must(t, w.apply(&PutUser{Name: "u", Hashing: SHA256, Hash: hash}))
	if u := w.s.Snapshot().User("u"); len(u.Verifiers) != 0 {
		t.Error("SCRAM still knows the password before")
	}
	must(t, w.apply(&PutVerifier{"kafka", small}))
	if s := w.s.Snapshot(); !s.Authenticate("kafka", "p", false) || s.MayEnter("kafka", "") {
		t.Error("a user made by SCRAM")
	}
	small.Iterations = 1
	if err := w.apply(&PutVerifier{"kafka", small}); !errors.Is(err, ErrInvalidUser) {
		t.Error(err)
	}
}

func rule(principal string, t Type, m Matching, name string, o Operation) Rule {
	return Rule{Principal: principal, Type: t, Matching: m, Name: name, Operation: o, Host: Any}
}

func denied(r Rule) Rule { r.Deny = true; return r }

func TestRules(t *testing.T) {
	w := newWorld(t)
	here := rule("ann", Topic, Literal, "local", OpRead)
	here.Host = "10.0.0.1"
	must(t, w.apply(&PutRules{[]Rule{
		rule("ann", Topic, Literal, "orders", OpWrite),
		rule("ann", Topic, Prefixed, "log.", OpAll),
		denied(rule("ann", Topic, Literal, "log.secret", OpRead)),
		rule("ann", Group, Literal, Any, OpRead),
		rule("ann", Topic, ByRegex, "^x[0-9]$", OpAlterConfigs),
		here,
		rule(Any, Topic, Literal, "news", OpRead),
		denied(rule(Any, Topic, Literal, "vault", OpAll)),
		rule("op", Cluster, Literal, ClusterName, OpAlter),
	}}))
	topic := func(name string) Resource { return Resource{Type: Topic, Name: name} }
	for _, c := range []struct {
		who     Principal
		a       Action
		r       Resource
		allowed bool
	}{
		{Principal{Name: "ann"}, Produce, topic("orders"), true},
		{Principal{Name: "ann"}, Describe, topic("orders"), true}, // implied
		{Principal{Name: "ann"}, DescribeConfigs, topic("orders"), false},
		{Principal{Name: "ann"}, Consume, topic("orders"), false},
		{Principal{Name: "ann"}, Delete, topic("log.a"), true},
		{Principal{Name: "ann"}, Consume, topic("log"), false},
		{Principal{Name: "ann"}, Consume, topic("log.secret"), false},
		{Principal{Name: "ann"}, Describe, topic("log.secret"), true}, // only reading is denied
		{Principal{Name: "ann"}, Consume, Resource{Type: Group, Name: "g"}, true},
		{Principal{Name: "ann"}, DescribeConfigs, topic("x1"), true},
		{Principal{Name: "ann"}, DescribeConfigs, topic("x12"), false},
		{Principal{Name: "ann", Host: "10.0.0.1"}, Consume, topic("local"), true},
		{Principal{Name: "ann", Host: "10.0.0.2"}, Consume, topic("local"), false},
		{Principal{Name: "ann"}, Produce, Resource{Type: Cluster}, true}, // a user who may write to any topic may get a producer id
		{Principal{Name: "bob"}, Produce, Resource{Type: Cluster}, false},
		{Principal{Name: "bob"}, Consume, topic("news"), true},
		{Principal{Name: "bob"}, Consume, topic("orders"), false},
		{Principal{Name: "bob"}, Consume, Resource{Tenant: "acme", Type: Topic, Name: "news"}, false},
		{Principal{Name: "guest"}, Consume, topic("orders"), true}, // by permission
		{Principal{Name: "guest"}, Consume, topic("vault"), false}, // denied to everybody
		{Principal{Name: "guest"}, Admin, Resource{Type: Cluster}, true},
		{Principal{Name: "op"}, Admin, Resource{Type: Cluster}, true},
		{Principal{Name: "op"}, Create, Resource{Type: Cluster}, false},
		{Principal{Name: "ann"}, Admin, Resource{Type: Cluster}, false},
	} {
		if err := w.s.Snapshot().Authorize(c.who, c.a, c.r); (err == nil) != c.allowed {
			t.Errorf("%s from %q: %s %s: %v", c.who, c.who.Host, c.a, c.r, err)
		}
	}
	s, who, r := w.s.Snapshot(), Principal{Name: "ann"}, topic("log.a")
	if n := testing.AllocsPerRun(100, func() { _ = s.Authorize(who, Consume, r) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	must(t, w.apply(&DeleteRules{[]Rule{rule("ann", Topic, Literal, "orders", OpWrite), rule("ann", Topic, Literal, "none", OpWrite)}}))
	if w.s.Snapshot().Authorize(who, Produce, topic("orders")) == nil {
		t.Error("a deleted rule still allows")
	}
}

// lines shows rules without their principal.
func lines(list []Rule) string {
	var out []string
	for _, r := range list {
		out = append(out, strings.Replace(r.String(), " "+r.Principal, "", 1))
	}
	return strings.Join(out, "\n")
}

// Permissions are shown as rules, and deleting one of those rules keeps the others.
func TestPermissionsAsRules(t *testing.T) {
	w := newWorld(t)
	must(t, w.apply(&DeleteUser{"guest"}), w.apply(&PutUser{Name: "u"}),
		w.apply(&SetPermission{User: "u", Configure: `^a\.b$`, Write: "^log.*", Read: "a|b"}),
		w.apply(&SetPermission{User: "u", Tenant: "acme", Configure: ".*", Write: ".*", Read: ".*"}))
	want := `allow write on topic prefix 'log'
allow read on topic regex 'a|b'
allow create on topic 'a.b'
allow delete on topic 'a.b'
allow alter on topic 'a.b'
allow alter-configs on topic 'a.b'`
	got := w.s.Snapshot().Rules()
	for line := range strings.SplitSeq(want, "\n") {
		if !strings.Contains(lines(got), line) {
			t.Errorf("no rule %s in\n%s", line, lines(got))
		}
	}
	must(t, w.apply(&DeleteRules{[]Rule{rule("u", Topic, Literal, "a.b", OpDelete)}}))
	left := slices.DeleteFunc(got, func(r Rule) bool { return r.Operation == OpDelete && r.Type == Topic })
	if now := w.s.Snapshot().Rules(); !slices.Equal(now, left) {
		t.Errorf("after one was deleted:\n%s\nwant\n%s", lines(now), lines(left))
	}
	if p := w.s.Snapshot().User("u").Permission(""); p.Configure.String() != "" || p.Write.String() != "^log.*" {
		t.Errorf("the permission is %v", p)
	}
	must(t, w.apply(&DeleteRules{w.s.Snapshot().Rules()}))
	if now := w.s.Snapshot().Rules(); len(now) != 0 || w.s.Snapshot().MayEnter("u", "") || !w.s.Snapshot().MayEnter("u", "acme") {
		t.Errorf("after all were deleted:\n%s", lines(now))
	}
	must(t, w.apply(&PutRules{[]Rule{rule("u", Topic, Literal, "t", OpRead)}}))
	if !w.s.Snapshot().MayEnter("u", "") {
		t.Error("who is allowed something may enter")
	}
	must(t, w.apply(&DeleteUser{"u"}))
	if len(w.s.Snapshot().Rules()) != 0 {
		t.Error("the rules outlive the user, and the next one of the name gets them")
	}
}

func TestRefusedRules(t *testing.T) {
	w := newWorld(t)
	good := rule("u", Topic, Literal, "t", OpRead)
	for _, change := range []func(*Rule){
		func(r *Rule) { r.Principal = "" },
		func(r *Rule) { r.Type = Exchange },
		func(r *Rule) { r.Type = 77 },
		func(r *Rule) { r.Name = "" },
		func(r *Rule) { r.Matching = 0 },
		func(r *Rule) { r.Operation = OpIdempotentWrite },
		func(r *Rule) { r.Operation = 200 },
		func(r *Rule) { r.Host = "" },
		func(r *Rule) { r.Type, r.Name = Cluster, "t" },
		func(r *Rule) { r.Matching, r.Name = ByRegex, "(" },
	} {
		bad := good
		change(&bad)
		if err := w.apply(&PutRules{[]Rule{good, bad}}); !errors.Is(err, ErrInvalidRule) && !errors.Is(err, ErrInvalidPattern) {
			t.Errorf("%s: %v", bad, err)
		}
		if w.s.Snapshot().RulesOf("u") != nil {
			t.Fatalf("%s was refused, and the other one is there", bad)
		}
	}
}

// TestFormatOfRules checks the encoding against docs/format/access.md.
func TestFormatOfRules(t *testing.T) {
	w := newWorld(t)
	v := Verifier{ScramSHA256, 4096, []byte("s"), make([]byte, 32), make([]byte, 32)}
	keys := "20" + strings.Repeat("00", 32) + "20" + strings.Repeat("00", 32)
	put := &PutUser{Name: "u", Hashing: SHA256, Verifiers: []Verifier{v}}
	deny := denied(rule("u", Topic, Prefixed, "t", OpRead))
	must(t, w.apply(put), w.apply(&PutRules{[]Rule{deny}}))
	for _, c := range []struct {
		cmd  Command
		want string
	}{
		{put, "070175" + "01000000" + "01" + "01802001" + "73" + keys},
		{&PutVerifier{"u", v}, "080175" + "01802001" + "73" + keys},
		{&DeleteVerifier{"u", ScramSHA512}, "09017502"},
		{&PutRules{[]Rule{deny}}, "0a01" + "0175" + "0204017403" + "01012a"},
		{&DeleteRules{[]Rule{deny}}, "0b01" + "0175" + "0204017403" + "01012a"},
	} {
		if got := hex.EncodeToString(c.cmd.AppendTo(nil)); got != c.want {
			t.Errorf("%+v is logged as %s, want %s", c.cmd, got, c.want)
		}
	}
	if got := hex.EncodeToString(w.cut["uu"]); got != "0201000000"+"00"+"01"+"01802001"+"73"+keys {
		t.Errorf("the page of a user is %s", got)
	}
	if got := hex.EncodeToString(w.cut["au"]); got != "0101"+"0204017403"+"01012a" {
		t.Errorf("the page of rules is %s", got)
	}
}
