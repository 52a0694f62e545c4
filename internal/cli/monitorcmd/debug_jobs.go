package monitorcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// dumpJobs lists the relations, the jobs and each shard's tasks in a checkpoint folder.
func dumpJobs(fs vfs.FS, dir string, w io.Writer) error {
	return readCheckpoint(fs, dir, func(restore restoreFunc) error {
		topics, relations, jobs := topic.NewCatalog(), relation.New(), job.NewCatalog()
		for kind, s := range map[shard.Kind]shard.Section{shard.KindCatalog: topics, shard.KindRelation: relations, shard.KindJob: jobs} {
			if err := restore(record.MetadataShard, kind, s); err != nil {
				return err
			}
		}
		var out strings.Builder
		out.WriteString(relations.Snapshot().Dump() + jobs.Snapshot().Dump())
		for _, id := range topics.Shards() {
			tasks := job.NewTasks(id)
			if err := restore(id, shard.KindTask, tasks); err != nil {
				return err
			}
			if text := tasks.Dump(); text != "" {
				fmt.Fprintf(&out, "shard %d:\n%s", id, text)
			}
		}
		_, err := io.WriteString(w, out.String())
		return err
	})
}
