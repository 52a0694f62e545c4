package job

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

type pagedState interface {
	Freeze()
	EncodePages(emit func(key, value []byte), more func() bool) bool
}

// encodePages returns the pages that have changed, sorted, and passes each to restore.
func encodePages(t *testing.T, s pagedState, restore func(key, value []byte) error) string {
	var lines []string
	s.Freeze()
	s.EncodePages(func(key, value []byte) {
		if err := restore(key, value); err != nil {
			t.Error(err)
		}
		lines = append(lines, fmt.Sprintf("%x: %x", key, value))
	}, func() bool { return true })
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestFormatOfTheCatalog(t *testing.T) {
	task := Task{Home: 2, Stage: 1, Sources: []Source{{300, 3, 4000, 1}}, Changelog: true, Spec: []byte("part")}
	commands := map[string]Command{
		"create": &Create{Job{
			Tenant: "shop", Kind: "sql", Name: "q", Owner: Owner{"ann", "host", "key", true, false, false}, Spec: []byte("spec"),
			Reads: []string{"a", "b"}, Writes: []string{"c"}, State: Paused, Tasks: []Task{task},
		}},
		"replace":   &Replace{1, []byte("new"), []string{"a"}, []string{"d"}},
		"resume":    &SetPaused{1, false},
		"set-owner": &SetOwner{1, Owner{Name: "bob", Stored: true}},
		"add-tasks": &AddTasks{1, 1, []Task{{Home: 5}}},
		"fail":      &Fail{1, 5, "why"},
		"update":    &Update{1, 6, []byte("newer"), Owner{Name: "eve"}, true, []Task{{Home: 6}}},
		"delete":    &Delete{1},
		"supersede": &Supersede{2, Job{Tenant: "shop", Kind: "sql", Name: "q", Tasks: []Task{{Home: 7}}}},
	}
	script.Run(t, "testdata/format/catalog.txt", func(t *testing.T) func(*script.Command) string {
		s := NewCatalog()
		return func(c *script.Command) string {
			if c.Name == "pages" {
				restored := NewCatalog()
				pages := encodePages(t, s, restored.RestorePage)
				if !reflect.DeepEqual(restored.Snapshot(), s.Snapshot()) {
					t.Error("the restored catalog differs")
				}
				return pages
			}
			logged := commands[c.Name].AppendTo(nil)
			cmd, err := DecodeCommand(logged)
			if err == nil {
				_, err = s.Apply(1700000000000, cmd)
			}
			if err != nil || !reflect.DeepEqual(cmd, commands[c.Name]) {
				t.Fatalf("%s is decoded as %+v: %v", c.Name, cmd, err)
			}
			return fmt.Sprintf("%x", logged)
		}
	})
}

func TestSupersedeChangesBothJobsOrNeither(t *testing.T) {
	s, named := NewCatalog(), func(tenant, name string) Job {
		return Job{Tenant: tenant, Kind: "sql", Name: name, Tasks: []Task{{Home: 1}}}
	}
	for _, step := range []struct {
		cmd  Command
		want error
		jobs string
	}{
		{&Create{named("", "a")}, nil, "1a"},
		{&Create{named("", "b")}, nil, "1a2b"},
		{&Supersede{1, named("", "b")}, ErrExists, "1a2b"},
		{&Supersede{1, named("shop", "a")}, ErrInvalid, "1a2b"},
		{&Supersede{1, Job{}}, ErrInvalid, "1a2b"},
		{&Supersede{1, named("", "a")}, nil, "2b3a"},
		{&Supersede{1, named("", "c")}, ErrUnknown, "2b3a"},
	} {
		_, err := s.Apply(0, step.cmd)
		var jobs strings.Builder
		for _, j := range s.Snapshot().All() {
			fmt.Fprintf(&jobs, "%d%s", j.ID, j.Name)
		}
		if !errors.Is(err, step.want) || jobs.String() != step.jobs {
			t.Errorf("%+v: got %v and the jobs %s, want %v and %s", step.cmd, err, &jobs, step.want, step.jobs)
		}
	}
}

// The batches in these commands are also the bytes of changelogs, outboxes and inboxes.
func TestFormatOfTasks(t *testing.T) {
	var b record.Builder
	b.Reset(record.Template(record.None))
	b.Add(record.Record{Timestamp: 1700000000000, Key: []byte("k"), Value: []byte("v")})
	batch, _ := b.Batch()
	key, batches := Key{9, 2}, Batches{Data: batch}
	inbox, sink := Target{Shard: 1, Task: 2}, Target{Shard: 3, Topic: 300, Partition: 70}
	commands := map[string]TaskCommand{
		"claim":   &Claim{key, 5, true, 4096},
		"deliver": &Deliver{Key{9, 1}, record.HiddenPartition(2, 1), 0, inbox, -1, batches},
		"flush":   &Flush{9, []int32{2}},
		"commit": &Commit{
			Key: key, Epoch: 1, Sequence: 1, Checkpoint: Checkpoint{[]record.Offset{40, 41}, []byte("at"), []int64{6, 7}, 8, "why", 1},
			Consumed: []Consumed{{1, 1}}, Changelog: batches, ChangelogStart: 1, Outputs: []Output{{sink, true, batches}},
		},
		"short":  &Commit{Key: key, Epoch: 1, Sequence: 2, Checkpoint: Checkpoint{Position: []byte("c!")}, Kept: Kept{From: 0, Length: 2, At: 1}},
		"trim":   &Trim{key, []Confirmed{{sink, 1}}},
		"retire": &Retire{key, 6},
	}
	script.Run(t, "testdata/format/tasks.txt", func(t *testing.T) func(*script.Command) string {
		s, logs := NewTasks(1), fakeLogs{}
		return func(c *script.Command) string {
			if c.Name == "pages" {
				restored := NewTasks(1)
				pages := encodePages(t, s, restored.RestorePage)
				if restored.Dump() != s.Dump() {
					t.Errorf("restored:\n%s\nwant:\n%s", restored.Dump(), s.Dump())
				}
				return pages
			}
			logged := commands[c.Name].AppendTo(nil)
			cmd, err := DecodeTaskCommand(logged)
			if err == nil {
				_, err = s.Apply(cmd, logs)
			}
			if err != nil || !bytes.Equal(cmd.AppendTo(nil), logged) {
				t.Fatalf("%s is decoded as %+v: %v", c.Name, cmd, err)
			}
			return fmt.Sprintf("%x", logged)
		}
	})
}
