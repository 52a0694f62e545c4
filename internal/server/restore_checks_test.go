package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/ops/storage"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// backUpAndLose runs a server on an empty folder until it has made a cut, and returns its timeline.
func backUpAndLose(t *testing.T, c config.Config, resume bool) string {
	t.Helper()
	s := start(t, vfs.NewMem(), c)
	defer s.Stop()
	if resume {
		if err := s.Backup().Resume(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	var cut backup.Cut
	for range 2 { // the round of the first cut may have begun before the resume
		var err error
		if cut, err = s.Backup().Now(t.Context(), false); err != nil {
			t.Fatal(err)
		}
	}
	return fmt.Sprintf("%016x", cut.Timeline)
}

func TestASupersededTimelineNeedsConfirmation(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{config.RestoreTakeOver, config.RestoreCopy} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := settings()
			c.Tier.URL = "file://" + t.TempDir()
			c.Restore = config.Restore{From: c.Tier.URL, Mode: config.RestoreCopy, Timeline: backUpAndLose(t, c, false)}
			backUpAndLose(t, c, false) // a drill supersedes nothing
			c.Restore.Mode = mode
			for range 2 { // the first confirmation does not cover the second loss
				newer := backUpAndLose(t, c, mode == config.RestoreCopy)
				s, err := Start(t.Context(), Options{Config: c, FS: vfs.NewMem()})
				if err == nil {
					s.Stop()
				}
				if r, ok := errors.AsType[*Refusal](err); !ok || !strings.Contains(r.Way, "--restore-ignore-timeline "+newer) {
					t.Fatalf("got %v, want a refusal that names %s", err, newer)
				}
				c.Restore.IgnoreTimeline = newer
			}
			c.Restore.Timeline, c.Restore.IgnoreTimeline = c.Restore.IgnoreTimeline, ""
			start(t, vfs.NewMem(), c)
		})
	}
}

func TestAnAbandonedTimelineNeedsConfirmation(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{config.RestoreTakeOver, config.RestoreCopy} {
		for _, resumed := range []bool{false, true} {
			t.Run(fmt.Sprint(mode, resumed), func(t *testing.T) {
				t.Parallel()
				c := settings()
				c.Tier.URL = "file://" + t.TempDir()
				c.Restore = config.Restore{From: c.Tier.URL, Mode: mode, Timeline: backUpAndLose(t, c, false)}
				abandoned := backUpAndLose(t, c, resumed)
				c.Restore.IgnoreTimeline = abandoned
				live := backUpAndLose(t, c, true)
				c.Restore.Timeline = abandoned
				s, err := Start(t.Context(), Options{Config: c, FS: vfs.NewMem()})
				if err == nil {
					s.Stop()
				}
				if r, ok := errors.AsType[*Refusal](err); !ok || !strings.Contains(r.Way, "--restore-ignore-timeline "+live) {
					t.Fatalf("got %v, want a refusal that names %s", err, live)
				}
				c.Restore.Timeline, c.Restore.IgnoreTimeline = live, ""
				start(t, vfs.NewMem(), c).Stop()
			})
		}
	}
}

func TestAnEmptyFolderReportsTheLostClustersBackup(t *testing.T) {
	t.Parallel()
	c, folder := settings(), t.TempDir()
	c.Tier.URL, c.Backup.Interval = "file://"+folder, time.Second
	lost := backUpAndLose(t, c, false)
	s := start(t, vfs.NewMem(), c)
	await := func(warns bool) {
		t.Helper()
		tick, late := time.Tick(10*time.Millisecond), time.After(time.Minute)
		for strings.Contains(fmt.Sprint(storage.DescribeBackup(s).Warnings), "take-over --restore-timeline "+lost) != warns {
			select {
			case <-tick:
			case <-late:
				t.Fatalf("the warnings are %q", storage.DescribeBackup(s).Warnings)
			}
		}
	}
	await(true)
	if err := os.RemoveAll(filepath.Join(folder, lost)); err != nil {
		t.Fatal(err)
	}
	await(false)
}

func TestAnInspectedCopyStaysOne(t *testing.T) {
	t.Parallel()
	c, fs := settings(), vfs.NewMem()
	c.Tier.URL = "file://" + t.TempDir()
	backUpAndLose(t, c, false)
	c.Restore = config.Restore{From: c.Tier.URL, Mode: config.RestoreInspect}
	start(t, fs, c).Stop()
	c.Restore.Mode = config.RestoreTakeOver
	wantRefusal(t, fs, c, "restore.mode")
	if err := start(t, fs, settings()).Backup().Resume(t.Context()); !errors.Is(err, backup.ErrInspecting) {
		t.Errorf("resuming after a start without the restore settings: %v", err)
	}
}
