package dynamic

import (
	"errors"
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
)

var topics = kafkaconfig.NewTable("topic", []kafkaconfig.Def{{Name: "policy", Synonym: "log.policy", Type: kafkaconfig.List, Default: "a"}})

func alter(level Level, id string, op kafkaconfig.Op, name, value string) *Alter {
	return &Alter{Resource: Resource{level, id}, Changes: []kafkaconfig.Change{{Op: op, Name: name, Value: value}}}
}

var steps = []struct {
	cmd  *Alter
	want string // the expected topic defaults and the timeout of group g
}{
	{alter(Cluster, "", kafkaconfig.Append, "log.policy", "b"), "[{policy a,b}] 45000"},
	{alter(Broker, "", kafkaconfig.Subtract, "log.policy", "a"), "[{policy b}] 45000"},
	{alter(Broker, "", kafkaconfig.Set, "group.share.session.timeout.ms", " +2000"), "[{policy b}] 2000"},
	{alter(Group, "g", kafkaconfig.Set, "share.session.timeout.ms", "3000"), "[{policy b}] 3000"},
	{&Alter{Resource: Resource{Level: Broker}, Replace: true}, "[{policy a,b}] 3000"},
	{alter(Group, "g", kafkaconfig.Delete, "share.session.timeout.ms", ""), "[{policy a,b}] 45000"},
}

// restored writes a checkpoint to disk and returns the snapshot restored from it.
func restored(t *testing.T, s *State, disk map[string][]byte) *Snapshot {
	t.Helper()
	s.Freeze()
	s.EncodePages(func(k, v []byte) { disk[string(k)] = v }, func() bool { return true })
	loaded := New(topics.All())
	for k, v := range disk {
		if v == nil {
			continue
		}
		if err := loaded.RestorePage([]byte(k), v); err != nil {
			t.Fatal(err)
		}
	}
	return loaded.Snapshot()
}

func TestLevelsOverrideEachOther(t *testing.T) {
	s, disk := New(topics.All()), map[string][]byte{}
	for _, step := range steps {
		if err := s.Apply(step.cmd); err != nil {
			t.Fatal(err)
		}
		for _, x := range []*Snapshot{s.Snapshot(), restored(t, s, disk)} {
			if got := fmt.Sprint(x.Defaults(topics.All()), x.Group("g").Int("share.session.timeout.ms")); got != step.want {
				t.Errorf("after %+v: %s, want %s", step.cmd, got, step.want)
			}
		}
	}
}

func TestDefaultsAreValid(t *testing.T) {
	for _, table := range []*kafkaconfig.Table{groupDefs, brokerDefs(topics.All())} {
		for d := range table.All() {
			if v, err := d.Canonical(d.Default); err != nil || v != d.Default {
				t.Errorf("%s: %q, %v", d.Name, v, err)
			}
		}
	}
}

// Every accepted command survives a checkpoint and restore.
func FuzzCommand(f *testing.F) {
	for _, step := range steps {
		f.Add(step.cmd.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		cmd, err := Decode(b)
		if err != nil {
			return
		}
		s := New(topics.All())
		if err := s.Apply(cmd); err != nil && !errors.Is(err, kafkaconfig.ErrInvalid) {
			t.Fatal(err)
		}
		got, want := restored(t, s, map[string][]byte{}).Of(cmd.Resource), s.Snapshot().Of(cmd.Resource)
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%v came back as %v", want, got)
		}
	})
}
