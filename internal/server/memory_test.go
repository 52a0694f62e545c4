package server

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func TestMemoryLimitOfContainer(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	const mib100, tenth9 = "104857600\n", 94371840
	type files map[string]string
	for _, c := range []struct {
		name  string
		files files
		env   string
		want  int64
	}{
		{"a container", files{"/sys/fs/cgroup/memory.max": mib100}, "", tenth9},
		{"an old container", files{"/sys/fs/cgroup/memory/memory.limit_in_bytes": mib100}, "", tenth9},
		{"no limit", files{"/sys/fs/cgroup/memory.max": "max\n"}, "", before},
		{"no limit, the old way", files{"/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, "", before},
		{"no container", files{}, "", before},
		{"GOMEMLIMIT counts more", files{"/sys/fs/cgroup/memory.max": mib100}, "1GiB", before},
		{"a unit of systemd", files{
			"/proc/self/cgroup":                                        "0::/system.slice/polylog.service\n",
			"/sys/fs/cgroup/system.slice/memory.max":                   "max\n",
			"/sys/fs/cgroup/system.slice/polylog.service/memory.max":   mib100,
			"/sys/fs/cgroup/system.slice/another.service/memory.max":   "1",
			"/sys/fs/cgroup/system.slice/polylog.service/x/memory.max": "1",
		}, "", tenth9},
		{"its slice has less", files{
			"/proc/self/cgroup":                                      "0::/system.slice/polylog.service\n",
			"/sys/fs/cgroup/system.slice/memory.max":                 mib100,
			"/sys/fs/cgroup/system.slice/polylog.service/memory.max": "209715200\n",
		}, "", tenth9},
		{"a unit, the old way", files{
			"/proc/self/cgroup":                           "11:cpu,cpuacct:/other\n4:memory:/system.slice/polylog.service\n1:name=systemd:/other\n0::/other\n",
			"/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"/sys/fs/cgroup/memory/system.slice/polylog.service/memory.limit_in_bytes": mib100,
			"/sys/fs/cgroup/memory/other/memory.limit_in_bytes":                        "1",
		}, "", tenth9},
		{"nonsense", files{"/proc/self/cgroup": "0\n::\n0::\n", "/sys/fs/cgroup/memory.max": "much"}, "", before},
	} {
		debug.SetMemoryLimit(before)
		limitMemory(func(path string) ([]byte, error) {
			text, ok := c.files[path]
			if !ok {
				return nil, os.ErrNotExist
			}
			return []byte(text), nil
		}, c.env)
		if got := debug.SetMemoryLimit(-1); got != c.want {
			t.Errorf("%s: limit %d, want %d", c.name, got, c.want)
		}
	}
}

func TestPercentOfGarbage(t *testing.T) {
	for _, c := range []struct {
		live, scan uint64
		want       int
	}{
		{0, 0, 200},
		{4 << 20, 2 << 20, 200},
		{24 << 20, 4 << 20, 100},
		{96 << 20, 8 << 20, 25},
		{96 << 20, 48 << 20, 50},
		{96 << 20, 96 << 20, 100},
		{1 << 30, 1 << 20, 20},
	} {
		if got := percentFor(c.live, c.scan); got != c.want {
			t.Errorf("%d in use, %d to look through: %d %%, want %d", c.live, c.scan, got, c.want)
		}
	}
}

func TestGarbageUnderAMemoryLimit(t *testing.T) {
	for _, c := range []struct{ live, limit, want uint64 }{{200, 0, 200}, {200, 2000, 200}, {200, 600, 100}, {500, 600, 60}, {700, 600, 60}} {
		if got := boundGarbage(c.live, c.live, c.limit); got != c.want {
			t.Errorf("%d in use of %d: %d of garbage, want %d", c.live, c.limit, got, c.want)
		}
	}
}

// A heap is stable after a whole period with little allocation, and no longer as soon as much is allocated.
func TestCalm(t *testing.T) {
	var c calm
	for _, step := range []struct {
		at        time.Duration
		allocated uint64
		want      bool
	}{
		{0, 1000, false},
		{calmTime / 2, 1010, false},
		{calmTime, 1050, true},
		{2 * calmTime, 1140, true},
		{2*calmTime + time.Second, 1240, false},
		{3 * calmTime, 1240, false},
		{4 * calmTime, 1240, true},
	} {
		if got := c.note(time.Unix(0, 0).Add(step.at), step.allocated, 100); got != step.want {
			t.Errorf("after %v and %d bytes: %t, want %t", step.at, step.allocated, got, step.want)
		}
	}
}

// The GC percentage follows the live heap after each collection.
func TestPaceOfTheCollector(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2)) // each pair of cores may leave more garbage
	afterCollection(&pacing{percent: 100})
	percent := func() uint64 {
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	wait := func(want func(uint64) bool) {
		t.Helper()
		// Servers of earlier tests stay in the heap until their console's next sample is due.
		deadline := time.Now().Add(time.Minute)
		for i := 0; !want(percent()); i++ {
			if time.Now().After(deadline) {
				t.Fatalf("%d %% after %d collections", percent(), i)
			}
			runtime.GC()
			runtime.Gosched()
		}
	}
	buffer := make([]byte, 200<<20)
	wait(func(p uint64) bool { return p <= 30 })
	runtime.KeepAlive(buffer)
	wait(func(p uint64) bool { return p >= 60 })
}
