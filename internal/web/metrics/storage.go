package metrics

import "github.com/polylog-mq/polylog/internal/ops/storage"

func writeTier(s *scrape) {
	t := storage.DescribeTier(s.node)
	s.one(gauge, "polylog_tier_enabled", "1 if the cluster has object storage.", truth(t.Enabled))
	s.one(gauge, "polylog_tier_failing_seconds", "For how long this node has been unable to use the bucket.", float64(t.FailingMs)/1000)
	s.by(gauge, "polylog_tier_objects", "Tiered objects of the whole cluster: live, or released and waiting to be deleted.", "state",
		map[string]float64{"live": float64(t.Objects), "released": float64(t.ReleasedObjects)})
	s.one(gauge, "polylog_tier_bytes", "Size of the live tiered objects of the whole cluster.", float64(t.Bytes))
	s.one(gauge, "polylog_tier_waiting_bytes",
		"Records that are not uploaded yet, in the tiered partitions that this node leads.", float64(t.WaitingBytes))
	s.one(counter, "polylog_tier_slowed_seconds_total",
		"Time for which producers had to wait, because they outran the uploads on a disk over 80 % full.", float64(t.SlowedMs)/1000)
	s.by(counter, "polylog_tier_uploads_total", "Uploads of tiered objects: ok or failed.", "result",
		map[string]float64{"ok": float64(t.Uploads), "failed": float64(t.FailedUploads)})
	s.one(counter, "polylog_tier_uploaded_bytes_total", "Bytes of tiered objects uploaded.", float64(t.UploadedBytes))
	s.by(counter, "polylog_tier_reads_total", "Requests for tiered records that the cache lacked: ok or failed.", "result",
		map[string]float64{"ok": float64(t.Reads), "failed": float64(t.FailedReads)})
	s.one(counter, "polylog_tier_read_bytes_total", "Bytes downloaded for readers.", float64(t.ReadBytes))
	s.one(gauge, "polylog_tier_cache_bytes", "Size of the cache of tiered records on disk.", float64(t.CacheBytes))
	s.one(counter, "polylog_tier_deleted_objects_total", "Tiered objects deleted from the bucket.", float64(t.DeletedObjects))
	s.one(gauge, "polylog_tier_stopped_timelines",
		"Timelines in which nothing is deleted until 'polylog tier take-over'.", float64(len(t.StoppedTimelines)))
}

func writeBackup(s *scrape) {
	b := storage.DescribeBackup(s.node)
	var newest float64
	if b.Cuts > 0 {
		newest = float64(b.Newest.UnixMilli()) / 1000
	}
	s.one(gauge, "polylog_backup_cuts", "Moments to which the cluster can be restored.", float64(b.Cuts))
	s.one(gauge, "polylog_backup_last_timestamp_seconds", "Time of the newest cut; 0: there is none. An idle cluster creates no cuts.", newest)
	s.one(gauge, "polylog_backup_behind_seconds", "For how long this node has had a change that is in no cut.", float64(b.BehindMs)/1000)
	s.one(gauge, "polylog_backup_overdue", "1 while a change has been in no cut for five times backup.interval.", truth(b.Overdue))
	s.by(gauge, "polylog_backup_restore_bytes", "Bytes that a restore of the newest cut downloads: base or log.", "kind",
		map[string]float64{"base": float64(b.BaseBytes), "log": float64(b.LogBytes)})
	s.one(counter, "polylog_backup_uploaded_bytes_total", "Bytes uploaded for the backup.", float64(b.UploadedBytes))
	s.one(gauge, "polylog_backup_foreign", "1 if this cluster started empty on a bucket that holds another cluster's backup.", truth(b.Foreign))
	s.one(gauge, "polylog_backup_paused", "1 from a restore until 'polylog backup resume'.", truth(b.Paused))
}
