package s3sink

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/sinktest"
)

// taskAt returns a task without state, at an offset that a user has chosen in a partition with the given number of records.
func taskAt(offset int64, records int) *sinktest.Task {
	task := sinktest.NewTask(1)
	for n := range records {
		task.Add(0, event(n, []string{"a", "b"}[n%2]))
	}
	task.Committed[0].Offset, task.Committed[0].Chosen = offset, true
	return task
}

func (m *memory) mustRun(t *testing.T, task *sinktest.Task, settings ...string) {
	t.Helper()
	if err := m.run(t, task, settings...); err != nil {
		t.Fatal(err)
	}
}

// mustFail expects a run to fail before it has changed the bucket or the position.
func (m *memory) mustFail(t *testing.T, words string, task *sinktest.Task, settings ...string) {
	t.Helper()
	before, offset := maps.Clone(m.files), task.Committed[0].Offset
	err := m.run(t, task, settings...)
	if err == nil || plugin.IsTemporary(err) || !strings.Contains(err.Error(), words) ||
		!maps.Equal(m.files, before) || task.Committed[0].Offset != offset {
		t.Fatalf("%v from offset %d: got %v and the files %v, want %q", settings, offset, err, m.files, words)
	}
}

var byKind = []string{"partitioner.class=" + byField, "partition.field.name=kind"}

func TestRewindRepeatsNoRecord(t *testing.T) {
	m := newMemory()
	m.mustRun(t, taskAt(0, 6))
	for _, settings := range [][]string{
		nil,
		{"flush.size=2"},
		byKind,
		{"partitioner.class=" + byHour},
		{"file.delim=-", "filename.offset.zero.pad.width=0"},
		{"s3.compression.type=gzip"},
	} {
		for offset := range int64(6) {
			m.mustFail(t, "set the partition's offset to 6", taskAt(offset, 12), settings...)
		}
	}
	m.mustFail(t, "files from offset 3 on away and set its offset to 3", taskAt(5, 12))
	m.mustFail(t, "set the offset to the lowest one in their names", taskAt(1, 12))
	m.mustRun(t, taskAt(0, 3), "topics.dir=other")
	m.mustRun(t, taskAt(6, 9))
	const moved = "topics/t/partition=0/t+0+0000000006.json"
	delete(m.files, moved)
	delete(m.tags, moved)
	m.mustRun(t, taskAt(6, 9), "flush.size=1")
	if len(m.files) != 6 {
		t.Fatal(m.files)
	}
}

func TestFilesOfOthersAreKept(t *testing.T) {
	const key = "topics/t/partition=0/t+0+0000000000.json"
	m := newMemory()
	m.mustRun(t, taskAt(0, 3))
	recreated := taskAt(0, 6)
	recreated.Committed[0].TopicID[0]++
	m.mustFail(t, "another topic", recreated)
	m.mustFail(t, "another topic", recreated, byKind...)
	m.tags[key] = strings.Replace(m.tags[key], "test", "second", 1)
	m.mustFail(t, `the connector "second"`, taskAt(1, 6))
	delete(m.tags, key)
	m.mustFail(t, "another program", taskAt(0, 6))

	task := taskAt(3, 6) // a takeover, after which a second connector appears
	m.mustRun(t, task)
	m.tags["topics/t/partition=0/t+0+0000000006.json"] = "other"
	task.Add(0, event(6, "a"))
	m.mustFail(t, "another upload", task, "flush.size=1")
}

func TestInterruptedUpload(t *testing.T) {
	m, task := newMemory(), taskAt(2, 7)
	m.after = func() error { return errors.New("no answer") }
	if err := m.run(t, task, byKind...); !plugin.IsTemporary(err) || len(m.files) != 1 {
		t.Fatal(err, m.files)
	}
	m.mustFail(t, "may be incomplete: move the partition's files from offset 2 on", taskAt(3, 9), byKind...) // the intent is forgotten
	for i := range task.Records[0] {
		task.Records[0][i].Topic = "renamed"
	}
	m.mustFail(t, "transform has changed", task, byKind...)
}

func TestDirectoryIsListedOncePerRevision(t *testing.T) {
	m, task := newMemory(), taskAt(0, 6)
	m.mustRun(t, task)
	backup := task.Committed[0]
	task.Add(0, event(6, "a"))
	m.mustRun(t, task, "flush.size=1")
	if m.listings != 1 {
		t.Errorf("%d listings", m.listings)
	}
	task.Committed[0], task.Revision = backup, 1 // a restored connector is resumed
	before := maps.Clone(m.files)
	m.mustRun(t, task, "flush.size=1", "partitioner.class="+byHour)
	if m.listings != 2 || !maps.Equal(m.files, before) || task.Committed[0].Offset != 7 {
		t.Errorf("%d listings, and the files %v up to offset %d", m.listings, m.files, task.Committed[0].Offset)
	}
}

// Each rollback takes the task and its log back to offset 3, and the new log outgrows the files.
func TestRollbackStopsTheSink(t *testing.T) {
	for name, rollBack := range map[string]func(*sinktest.Task){
		"restore":       func(task *sinktest.Task) { task.Cluster[0]++ },
		"recovery":      func(task *sinktest.Task) { task.Recoveries++ },
		"disk snapshot": func(task *sinktest.Task) { task.Epoch++ },
		"failover": func(task *sinktest.Task) {
			task.Committed[0] = plugin.Partition{Topic: "t", TopicID: [16]byte{2}, Mirrored: true}
		},
		"offset set past the files": func(task *sinktest.Task) {
			task.Committed[0].Offset, task.Committed[0].State = 9, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, task := newMemory(), taskAt(0, 3)
			m.mustRun(t, task)
			backup := task.Committed[0]
			task.History++
			for n := 3; n < 9; n++ {
				task.Add(0, event(n, "lost"))
			}
			m.mustRun(t, task)
			task.Committed[0], task.Records[0] = backup, task.Records[0][:3]
			rollBack(task)
			task.History++
			for n := 3; n < 12; n++ {
				task.Add(0, event(n, "new"))
			}
			m.mustFail(t, "up to offset 9, but agrees with the partition only below offset 3", task, byKind...)
			m.mustRun(t, task, "topics.dir=other")
		})
	}
}

// The other writer is ahead, and has another directory for its files, so that no name is the same.
func TestSecondWriterStopsTheSink(t *testing.T) {
	const key = "topics/t/kind=a/t+0+0000000050.json"
	for name, found := range map[string]string{"another cluster": "02/53/0/test/50/50", "another program": ""} {
		t.Run(name, func(t *testing.T) {
			m, task := newMemory(), taskAt(0, 30)
			m.after = func() error {
				task.Time = task.Time.Add(listingTime / 2)
				if len(m.files) == 4 {
					m.files[key], m.tags[key] = "other", found
				}
				return nil
			}
			if err := m.run(t, task); err == nil || plugin.IsTemporary(err) || !strings.Contains(err.Error(), key+`" has appeared`) {
				t.Fatalf("%v, with the files %v", err, m.files)
			}
		})
	}
}

// The file appears after the sink has looked for it. Only a deposed task's upload of the same intent is harmless.
func TestSimultaneousUploadIsKept(t *testing.T) {
	for _, found := range []string{"02/3/0/test/0/0", "", "the same"} {
		m, task := newMemory(), taskAt(0, 3)
		m.before = func(u bucket.Upload) {
			m.files[u.Key], m.tags[u.Key] = "other", strings.Replace(found, "the same", u.Tag, 1)
		}
		err := m.run(t, task)
		if found == "the same" {
			if err != nil || task.Committed[0].Offset != 3 {
				t.Errorf("after the same upload: %v, at offset %d", err, task.Committed[0].Offset)
			}
		} else if err == nil || plugin.IsTemporary(err) ||
			!strings.Contains(err.Error(), "is from another upload") || task.Committed[0].Offset != 0 {
			t.Errorf("after an upload with the tag %q: %v, at offset %d", found, err, task.Committed[0].Offset)
		}
	}
}

// The sink has passed the file by the time of its next listing, as after a rollback to a snapshot of its memory.
func TestOvertakenFileStopsTheSink(t *testing.T) {
	const own, key = "topics/t/partition=0/t+0+0000000003.json", "topics/t/other/t+0+0000000003.json"
	for _, found := range []string{"01/6/0/test/3/3", "", "a copy's"} {
		m, task := newMemory(), taskAt(0, 30)
		m.after = func() error {
			if len(m.files) == 5 {
				m.files[key], m.tags[key] = "other", strings.Replace(found, "a copy's", m.tags[own], 1)
				task.Time = task.Time.Add(2 * listingTime)
			}
			return nil
		}
		err := m.run(t, task)
		_, stray := errors.AsType[*strayFileError](err)
		if stray != strings.Contains(found, "test") || stray != (err != nil) || plugin.IsTemporary(err) || m.listings != 2 {
			t.Errorf("beside a file with the tag %q: %v, after %d listings", found, err, m.listings)
		}
	}
}

func TestLargeDirectoryIsListedLessOften(t *testing.T) {
	for others, want := range map[int]int{0: 10, 4000: 3} {
		m, task := newMemory(), taskAt(0, 30)
		for n := range others {
			m.files[fmt.Sprint("topics/t/other", n)] = ""
		}
		m.after = func() error {
			task.Time = task.Time.Add(listingTime * 3 / 2)
			return nil
		}
		m.mustRun(t, task)
		if m.listings != want || task.Committed[0].Offset != 30 {
			t.Errorf("beside %d files: %d listings up to offset %d, want %d", others, m.listings, task.Committed[0].Offset, want)
		}
	}
}

func TestSinkOfAMirrorContinuesAfterTheOriginal(t *testing.T) {
	m := newMemory()
	m.mustRun(t, taskAt(0, 6), "flush.size=2")
	task := taskAt(0, 9)
	task.Committed[0] = plugin.Partition{Topic: "t", TopicID: [16]byte{2}, Mirrored: true}
	m.mustRun(t, task, "flush.size=3")
	if added := m.files["topics/t/partition=0/t+0+0000000006.json"]; len(m.files) != 4 || strings.Count(added, "\n") != 3 {
		t.Fatal(m.files)
	}
}

// An earlier release compares the whole tag when it finishes an upload.
func TestLegacyRecordsKeepTheOldTag(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(1)
	task.Legacy = true
	task.Add(0, event(0, "a"))
	m.mustRun(t, task, "flush.size=1")
	if tag := m.tags["topics/t/partition=0/t+0+0000000000.json"]; !strings.HasSuffix(tag, "/test/0/0") {
		t.Errorf("the tag is %s", tag)
	}
	task.Committed[0].Offset, task.Committed[0].State = 0, nil
	m.mustFail(t, "would be repeated", task, "flush.size=1")
}

func TestParseName(t *testing.T) {
	for name, want := range map[string]string{
		"t+3+0000000012.json": "3 12", "t.3.12.snappy.parquet": "3 12", "t--3--12": "3 12",
		"t2+3+12.json": "", "t-1-3-12.json": "", "t-1+3+12.json": "", "tx+3+12.json": "", "u+3+12.json": "", "t+3": "", "t": "",
	} {
		got := ""
		if partition, offset, ok := parseName(name, "t"); ok {
			got = fmt.Sprint(partition, offset)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
