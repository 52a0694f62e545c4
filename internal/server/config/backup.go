package config

import (
	"errors"
	"fmt"
	"strconv"
	"time"
)

// Backup holds the settings backup.*.
type Backup struct {
	Interval, Retention time.Duration
	KeyFile             string
}

// Restore holds the settings restore.*.
type Restore struct{ From, Mode, At, Timeline, IgnoreTimeline string }

// The values of restore.mode.
const (
	RestoreCopy     = "copy"
	RestoreInspect  = "inspect"
	RestoreTakeOver = "take-over"
)

// Time returns restore.at, or the zero time if it is empty.
func (r *Restore) Time() (time.Time, error) {
	if r.At == "" {
		return time.Time{}, nil
	}
	at, err := time.Parse(time.RFC3339, r.At)
	if err != nil {
		return at, fmt.Errorf("restore.at: %q is not a time: write it like 2026-01-02T15:04:05Z", r.At)
	}
	return at, nil
}

// TimelineID returns restore.timeline, or 0 if it is empty.
func (r *Restore) TimelineID() (uint64, error) { return parseTimeline("restore.timeline", r.Timeline) }

// IgnoredID returns restore.ignore-timeline, or 0 if it is empty.
func (r *Restore) IgnoredID() (uint64, error) {
	return parseTimeline("restore.ignore-timeline", r.IgnoreTimeline)
}

func parseTimeline(setting, text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil || id == 0 {
		return 0, fmt.Errorf("%s: %q is not a timeline, which has 16 hexadecimal digits", setting, text)
	}
	return id, nil
}

func (r *Restore) check() error {
	switch {
	case r.From == "" && *r != Restore{}:
		return errors.New("restore.from: the other restore settings need the URL of the bucket")
	case r.From != "" && r.Mode != RestoreCopy && r.Mode != RestoreInspect && r.Mode != RestoreTakeOver:
		return errors.New("restore.mode: choose copy for a drill, which leaves the original's objects alone, inspect to read from the backup, or take-over if the original is lost")
	}
	_, badTime := r.Time()
	_, badTimeline := r.TimelineID()
	_, badIgnored := r.IgnoredID()
	return errors.Join(badTime, badTimeline, badIgnored)
}

func durationBetween(low, high time.Duration) func(any) error {
	return func(v any) error {
		if d, ok := v.(time.Duration); !ok || d < low || d > high {
			return fmt.Errorf("must be between %s and %s", low, high)
		}
		return nil
	}
}

var backupSettings = []setting{
	{
		"backup.interval", "time between two cuts of the backup in tier.url; a restore loses about this much. The same for all nodes",
		func(c *Config) any { return &c.Backup.Interval }, durationBetween(time.Second, time.Hour),
	},
	{
		"backup.retention", "how far back a restore can go; the newest cut is always kept. The same for all nodes",
		func(c *Config) any { return &c.Backup.Retention }, durationBetween(time.Second, 365*24*time.Hour),
	},
	{
		"backup.key-file", "file with the key that encrypts users, passwords and keys in the backup, 64 hexadecimal digits, the same for all nodes; a restore needs it. Empty: no encryption",
		func(c *Config) any { return &c.Backup.KeyFile }, nil,
	},
	{
		"restore.from", "bucket, written like tier.url, from whose backup a node with an empty data folder restores the cluster; a restored cluster ignores it",
		func(c *Config) any { return &c.Restore.From }, nil,
	},
	{
		"restore.mode", "copy: never change the original cluster's objects; inspect: a copy that never writes to the bucket and cannot be resumed; take-over: own the objects, because the original is lost. restore.from needs it",
		func(c *Config) any { return &c.Restore.Mode }, nil,
	},
	{
		"restore.at", "restore the newest cut at or before this time, like 2026-01-02T15:04:05Z; empty: the newest of all",
		func(c *Config) any { return &c.Restore.At }, nil,
	},
	{
		"restore.timeline", "the timeline to restore, if the bucket has several",
		func(c *Config) any { return &c.Restore.Timeline }, nil,
	},
	{
		"restore.ignore-timeline", "the newest timeline that has superseded restore.timeline; confirms a restore that lacks its changes",
		func(c *Config) any { return &c.Restore.IgnoreTimeline }, nil,
	},
}
