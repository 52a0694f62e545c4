package member

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// world is a state with its checkpoint and the replica progress that shard leaders report.
type world struct {
	t     *testing.T
	s     *State
	cut   map[string][]byte
	now   record.LogTime
	holds map[string]bool // "shard node"
}

func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T) func(*script.Command) string {
		w := &world{t: t, s: New(), cut: map[string][]byte{}, holds: map[string]bool{}}
		return w.run
	})
}

// run carries out a command and shows what it did.
func (w *world) run(c *script.Command) string {
	info := Info{
		Peers:     c.Str("at", "host:1"),
		Rack:      c.Str("rack", ""),
		Level:     uint32(c.Int("level", 1)),
		Addresses: []Address{{"kafka", c.Str("kafka", "host:2")}},
	}
	node, shard := record.NodeID(c.Int("node", 0)), record.ShardID(c.Int("shard", 0))
	switch c.Name {
	case "found":
		return w.apply(&Found{Node: node, Key: []byte(c.Str("key", "k")), Authority: Authority{[]byte("ca"), []byte("secret")}, Info: info})
	case "invite":
		return w.apply(&Invite{hash(c.Args[0])})
	case "join":
		return w.apply(&Join{
			Secret: hash(c.Str("by", "")), Vouched: c.Str("vouched", "") != "", Key: []byte(c.Str("key", "k")),
			Replaces: record.NodeID(c.Int("replaces", 0)), Gateway: c.Str("gateway", "") != "", Info: info,
		})
	case "start":
		return w.apply(&Start{Node: node, Count: uint64(c.Int("count", 1)), Nonce: uint64(c.Int("nonce", 1)), Info: info})
	case "place":
		return w.apply(&Place{
			Shard: shard, After: uint32(c.Int("after", 0)), Voters: nodes(c.Str("voters", "")), Learners: nodes(c.Str("learners", "")),
			Leader: record.NodeID(c.Int("leader", 0)),
			Move:   Move{record.NodeID(c.Int("from", 0)), record.NodeID(c.Int("to", 0)), Reason(c.Int("reason", 0))},
		})
	case "placed":
		return w.apply(&Placed{shard, uint32(c.Int("revision", 0))})
	case "add-shard":
		return w.apply(&AddShards{[]Place{{Shard: shard, Voters: nodes(c.Str("voters", ""))}}})
	case "retiring":
		return w.apply(&SetRetiring{node, c.Str("cancel", "") == ""})
	case "retire":
		return w.apply(&Retire{node, c.Str("if-retiring", "") != ""})
	case "abandon":
		return w.apply(&Abandon{node})
	case "dissolve":
		return w.apply(&Dissolve{})
	case "level-alone":
		return w.apply(&SetLevelAlone{uint32(c.Int("to", 1))})
	case "level":
		return w.apply(&SetLevel{uint32(c.Int("to", 1))})
	case "later":
		w.now += record.LogTime(c.Int("ms", 0))
		return ""
	case "holds": // node and shards
		for id := range strings.SplitSeq(c.Str("shards", ""), ",") {
			w.holds[id+" "+c.Str("node", "")] = true
		}
		return ""
	case "plan":
		return w.plan()
	case "show":
		return w.String()
	}
	return "unknown command"
}

func hash(text string) (h [32]byte) {
	copy(h[:], text)
	return h
}

func nodes(list string) (ids []record.NodeID) {
	for text := range strings.SplitSeq(list, ",") {
		if n, err := strconv.Atoi(text); err == nil {
			ids = append(ids, record.NodeID(n))
		}
	}
	return ids
}

// apply encodes, decodes and applies a command, then continues with the state restored from a
// checkpoint.
func (w *world) apply(cmd Command) string {
	again, err := DecodeCommand(cmd.AppendTo(nil))
	if err != nil || !bytes.Equal(again.AppendTo(nil), cmd.AppendTo(nil)) {
		w.t.Fatalf("%+v is read back as %+v: %v", cmd, again, err)
	}
	was := w.String()
	result, err := w.s.Apply(w.now, again)
	if err != nil {
		if now := w.String(); now != was {
			w.t.Fatalf("a refused command changes\n%s\ninto\n%s", was, now)
		}
		return err.Error()
	}
	w.restart()
	switch cmd.(type) {
	case *Join:
		return fmt.Sprintf("node %d", result.Node)
	case *Start:
		return fmt.Sprintf("life %d", result.Incarnation)
	case *Place:
		return fmt.Sprintf("revision %d", result.Revision)
	}
	return "ok"
}

func (w *world) restart() {
	before := w.String()
	w.s.Freeze()
	w.s.EncodePages(func(key, value []byte) {
		if value == nil {
			delete(w.cut, string(key))
			return
		}
		w.cut[string(key)] = bytes.Clone(value)
	}, func() bool { return true })
	s := New()
	for key, value := range w.cut {
		if err := s.RestorePage([]byte(key), value); err != nil {
			w.t.Fatal(err)
		}
	}
	if err := s.Restored(); err != nil {
		w.t.Fatal(err)
	}
	w.s = s
	if after := w.String(); after != before {
		w.t.Fatalf("after a restart\n%s\nbefore\n%s", after, before)
	}
}

// plan carries out what is planned for three groups, and shows it.
func (w *world) plan() string {
	plan := w.s.Snapshot().Plan(Facts{Shards: []record.ShardID{0, 1, 2}, Holds: func(id record.ShardID, n record.NodeID) bool {
		return w.holds[fmt.Sprintf("%d %d", id, n)]
	}})
	var out []string
	for _, cmd := range plan.Commands {
		switch cmd := cmd.(type) {
		case *Place:
			out = append(out, fmt.Sprintf("shard %d: %v %v: %s", cmd.Shard, cmd.Voters, cmd.Learners, w.apply(cmd)))
		case *Retire:
			out = append(out, fmt.Sprintf("retire %d: %s", cmd.Node, w.apply(cmd)))
		}
	}
	if len(out) == 0 {
		return "nothing"
	}
	return strings.Join(out, "\n")
}

// String formats the whole state.
func (w *world) String() string {
	s := w.s.Snapshot()
	out := []string{
		fmt.Sprintf("founder %d, level %d, revision %d, authority %s %s",
			s.founder, s.FeatureLevel(), s.revision, s.authority.Certificate, s.authority.Key),
	}
	for id := range s.last + 1 {
		if n := s.Node(id); n != nil {
			out = append(out, fmt.Sprintf("node %d key %s at %s rack %q kafka %s level %d, life %d since %d",
				n.ID, n.Key, n.Peers, n.Rack, n.Address("kafka"), n.Info.Level, n.Incarnation, n.Started))
			if n.Gateway {
				out = append(out, "  gateway")
			}
			if n.Retiring {
				out = append(out, "  retiring")
			}
			if n.Replaces != 0 || n.Retired {
				out = append(out, fmt.Sprintf("  replaces %d, retired %v", n.Replaces, n.Retired))
			}
		}
	}
	for _, id := range s.Shards() {
		p := s.places[id]
		out = append(out, fmt.Sprintf("shard %d: revision %d, %v %v, former %v, again %v",
			id, p.Revision, p.Voters, p.Learners, p.former, p.again))
		if p.Settled > 0 || p.Set > 0 || len(p.leaving) > 0 {
			out = append(out, fmt.Sprintf("  settled %d on %v, leaving %v, leader %d, move %v, set %d, initial %v",
				p.Settled, p.settledVoters, p.leaving, p.Leader, p.Move, p.Set, p.Initial))
		}
	}
	var open []string
	for h, i := range w.s.snapshot.invitations {
		open = append(open, fmt.Sprintf("invitation %s until %d by %d", bytes.TrimRight(h[:], "\x00"), i.until, i.node))
	}
	slices.Sort(open)
	return strings.Join(append(out, open...), "\n")
}

// Arbitrary commands and pages are decoded or rejected without a panic.
func FuzzDecode(f *testing.F) {
	info := Info{Peers: "a:1", Rack: "r", Level: 1, Addresses: []Address{{"kafka", "a:2"}}}
	for _, cmd := range []Command{
		&Found{Node: 1, Key: []byte("k"), Authority: Authority{[]byte("c"), []byte("s")}, Info: info}, &Invite{hash("x")},
		&Join{Secret: hash("x"), Key: []byte("k"), Info: info}, &Start{Node: 1, Count: 2, Nonce: 3, Info: info},
		&Place{1, 0, nodes("1,2,3"), nodes("4"), 0, Move{}}, &Retire{Node: 2}, &SetLevel{2}, &Abandon{1},
		&Place{1, 0, nodes("1,2,3"), nodes("4"), 2, Move{1, 4, ForRacks}}, &Placed{1, 1}, &SetRetiring{1, true}, &Retire{1, true},
		&AddShards{[]Place{{Shard: 2, Voters: nodes("1")}}},
	} {
		f.Add(cmd.AppendTo(nil), []byte("n\x00\x00\x00\x00\x00\x00\x00\x01"),
			(&Node{ID: 1, Key: []byte("k"), Info: info}).appendTo([]byte{pageVersion}))
	}
	f.Fuzz(func(t *testing.T, command, key, page []byte) {
		if cmd, err := DecodeCommand(command); err == nil {
			if _, err := DecodeCommand(cmd.AppendTo(nil)); err != nil {
				t.Fatalf("%+v is not read back: %v", cmd, err)
			}
			s := New()
			_, _ = s.Apply(1, &Found{Node: 1, Key: []byte("k"), Authority: Authority{[]byte("c"), []byte("s")}, Info: info})
			_, _ = s.Apply(1, &SetLevel{uint32(1 + len(key)%2)})
			_, _ = s.Apply(1, cmd)
			s.Snapshot().Plan(Facts{Shards: []record.ShardID{0, 1}, Holds: func(record.ShardID, record.NodeID) bool { return true }})
		}
		_ = New().RestorePage(key, page)
	})
}
