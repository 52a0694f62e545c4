package server

import (
	"fmt"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// machine fakes memory usage: the MiB in use, how many of them giveBack can release, and how
// long that takes.
type machine struct {
	used, spare, given int
	takes              time.Duration
}

func (m *machine) readFile(path string) ([]byte, error) {
	switch path {
	case "/proc/meminfo":
		return []byte("MemTotal:  1024000 kB\nMemFree: 1 kB\n"), nil // 1000 MiB
	case "/proc/self/statm":
		return fmt.Appendf(nil, "999999999 %d 1 1 0 1 0\n", m.used<<20/os.Getpagesize()), nil
	}
	return nil, os.ErrNotExist
}

func (m *machine) giveBack() {
	<-time.After(m.takes)
	m.used, m.spare = m.used-m.spare, 0
	m.given++
}

func nothingCached() int64 { return 0 }

// TestMemoryWatermark runs in virtual time.
func TestMemoryWatermark(t *testing.T) { synctest.Test(t, testMemoryWatermark) }

func testMemoryWatermark(t *testing.T) {
	m := new(machine)
	w := newWatermark(m.readFile, m.giveBack, nothingCached, slog.New(slog.DiscardHandler))
	if err := w.set("40%"); err != nil {
		t.Fatal(err)
	}
	if got := w.now().Limit; got != 400<<20 {
		t.Fatalf("limit %d", got)
	}
	for i, c := range []struct {
		what        string
		used, spare int
		takes       time.Duration
		low         bool
		given       int // calls of giveBack so far
	}{
		{"little", 100, 0, 0, false, 0},
		{"just as much as it may", 400, 0, 0, false, 0},
		{"more, most of which comes back", 500, 300, 10 * time.Millisecond, false, 1},
		{"the same a second later", 500, 300, 10 * time.Millisecond, false, 2},
		{"more that is needed", 450, 10, 10 * time.Millisecond, true, 3},
		{"less, but not by much", 390, 0, 10 * time.Millisecond, true, 4},
		{"garbage is no reason to go on", 390, 200, 10 * time.Millisecond, false, 5},
		{"as much as ends no alarm", 390, 0, 0, false, 5},
		{"a large heap, which takes long", 500, 200, time.Second, false, 6},
		{"and is not looked through all the time", 500, 200, time.Second, true, 6},
		{"less", 370, 0, 0, false, 6},
	} {
		m.used, m.spare, m.takes = c.used, c.spare, c.takes
		w.look()
		if got := w.now(); got.Low != c.low || m.given != c.given || got.Used != uint64(m.used)<<20 {
			t.Errorf("%d, %s: %+v, given back %d times", i, c.what, got, m.given)
		}
		<-time.After(memoryLooks)
	}
	// If giveBack is rate-limited, the alarm ends once it may run again.
	m.used, m.spare = 500, 200
	for n := 0; n == 0 || w.now().Low; n++ {
		if n > memoryRelief {
			t.Fatal("nothing is given back while the alarm lasts")
		}
		w.look()
		<-time.After(memoryLooks)
	}
}

func TestMemoryLimits(t *testing.T) {
	for _, c := range []struct {
		name      string
		to        config.Amount
		container string
		limit     uint64
		low       bool
	}{
		{"a share", "50%", "", 500 << 20, false},
		{"a share of the container", "50%", "314572800", 150 << 20, false},
		{"a size", "90MiB", "", 90 << 20, true},
		{"nothing", "0%", "", 1, true},
		{"nothing, as a size", "0", "", 1, true},
		{"all", "100%", "", 1000 << 20, false},
	} {
		m := &machine{used: 100}
		w := newWatermark(func(path string) ([]byte, error) {
			if path == "/sys/fs/cgroup/memory.max" && c.container != "" {
				return []byte(c.container), nil
			}
			return m.readFile(path)
		}, m.giveBack, nothingCached, slog.New(slog.DiscardHandler))
		if err := w.set(c.to); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if got := w.now(); got.Limit != c.limit || got.Low != c.low {
			t.Errorf("%s: %+v", c.name, got)
		}
		for _, bad := range []config.Amount{"", "much", "101%", "-1%", "NaN%", "%"} {
			if w.set(bad) == nil || w.now().Limit != c.limit {
				t.Errorf("%q is taken", bad)
			}
		}
	}
	// Without /proc, the total comes from a system call.
	nothing := newWatermark(func(string) ([]byte, error) { return nil, os.ErrNotExist }, func() {},
		nothingCached, slog.New(slog.DiscardHandler))
	if err := nothing.set("0%"); err != nil || !nothing.now().Low || nothing.total < 100<<20 {
		t.Errorf("%v, %+v, a total of %d", err, nothing.now(), nothing.total)
	}
	// If that fails too, a percentage means no limit, and a size still applies.
	nothing.total = 0
	if err := nothing.set("0%"); err != nil || nothing.now().Low || nothing.now().Used == 0 {
		t.Errorf("%v, %+v", err, nothing.now())
	}
	if err := nothing.set("1KiB"); err != nil || !nothing.now().Low {
		t.Errorf("%v, %+v", err, nothing.now())
	}
}

// A message larger than the limit must not wait for an alarm that its own reservation causes.
func TestReservedMemoryRaisesNoAlarm(t *testing.T) {
	m := &machine{used: 450}
	w := newWatermark(m.readFile, m.giveBack, nothingCached, slog.New(slog.DiscardHandler))
	client := w.budget.Open("publisher", nil, nil)
	message := client.Requests.NewReservation()
	message.Resize(256 << 20)
	if err := w.set("400MiB"); err != nil || w.now().Low || w.budget.Limit() != 100<<20 {
		t.Errorf("with 256 MiB reserved: %+v, a budget of %d MiB, %v", w.now(), w.budget.Limit()>>20, err)
	}
	client.Close()
	w.look()
	if !w.now().Low {
		t.Error("no alarm although nothing is reserved")
	}
}

// fakeJobs counts the large jobs that run and that are suspended.
type fakeJobs struct {
	pressed            bool
	running, suspended int
}

func (f *fakeJobs) SetPressed(pressed bool) { f.pressed = pressed }
func (f *fakeJobs) Suspend(*job.Job)        { f.running, f.suspended = f.running-1, f.suspended+1 }

func (f *fakeJobs) Suspendable() *job.Job {
	if f.running == 0 {
		return nil
	}
	return new(job.Job)
}

func (f *fakeJobs) ResumeOne() {
	if f.suspended > 0 {
		f.running, f.suspended = f.running+1, f.suspended-1
	}
}

func TestJobsGiveWayBeforeProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, jobs := new(machine), &fakeJobs{running: 2}
		w := newWatermark(m.readFile, m.giveBack, nothingCached, slog.New(slog.DiscardHandler))
		w.govern(jobs)
		for _, c := range []struct {
			what        string
			used, spare int
			want        fakeJobs
			alarm       bool
		}{
			{"enough memory", 80, 0, fakeJobs{false, 2, 0}, false},
			{"little memory", 90, 0, fakeJobs{true, 2, 0}, false},
			{"only garbage", 99, 30, fakeJobs{false, 2, 0}, false},
			{"nearly none", 97, 0, fakeJobs{true, 1, 1}, false},
			{"none, but a job can give way", 105, 0, fakeJobs{true, 0, 2}, false},
			{"the jobs' memory is still being freed", 105, 0, fakeJobs{true, 0, 2}, false},
			{"the last resort", 105, 0, fakeJobs{true, 0, 2}, true},
			{"recovered", 50, 0, fakeJobs{false, 1, 1}, false},
			{"too much to wait", 130, 0, fakeJobs{true, 0, 2}, true},
		} {
			<-time.After(graceTime / 2)
			m.used, m.spare = c.used, c.spare
			if err := w.set("100MiB"); err != nil || *jobs != c.want || w.now().Low != c.alarm {
				t.Fatalf("%s: jobs %+v, alarm %v, error %v", c.what, *jobs, w.now().Low, err)
			}
		}
		m.used, m.takes = 50, time.Second
		w.look() // a job resumes
		m.used = 105
		w.look()
		m.spare = 40
		w.look()
		if m.spare > 0 {
			t.Error("after a slow collection, the suspended job's garbage stays")
		}
	})
}

func TestJobsWaitForTheirGarbage(t *testing.T) {
	m, jobs := new(machine), &fakeJobs{running: 1}
	w := newWatermark(m.readFile, m.giveBack, nothingCached, slog.New(slog.DiscardHandler))
	w.govern(jobs)
	if err := w.set("100MiB"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what                         string
		used, spare, left, suspended int
	}{
		{"enough memory", 70, 30, 70, 0},
		{"garbage", 120, 60, 60, 0},
		{"more garbage at once", 120, 40, 80, 0},
		{"high but steady use", 83, 3, 83, 0},
		{"memory in use", 99, 1, 98, 1},
	} {
		m.used, m.spare = c.used, c.spare
		w.afterAllocation()
		if m.used != c.left || jobs.suspended != c.suspended || w.now().Low {
			t.Fatalf("%s: %d MiB are left, jobs %+v, alarm %v", c.what, m.used, *jobs, w.now().Low)
		}
	}
}

// The resident pages of mapped data files are not the server's memory, but those of its program are.
func TestMappedFilesDoNotCount(t *testing.T) {
	const mib = 1 << 20
	statm := func(string) ([]byte, error) {
		return fmt.Appendf(nil, "999999999 %d %d 1 0 1 0\n", 500*mib/os.Getpagesize(), 420*mib/os.Getpagesize()), nil
	}
	w := newWatermark(statm, func() {}, nothingCached, slog.New(slog.DiscardHandler))
	for mapped, want := range map[int64]uint64{0: 500 * mib, 400 * mib: 100 * mib, 3000 * mib: 80 * mib} {
		w.mapped = func() int64 { return mapped }
		if got := w.resident(); got != want {
			t.Errorf("%d MiB are used with %d MiB mapped", got/mib, mapped/mib)
		}
	}
}
