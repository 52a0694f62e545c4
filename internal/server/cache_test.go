package server

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/server/config"
)

// files is a fake file system that maps paths to contents.
type files map[string]string

func (f files) read(name string) ([]byte, error) {
	if text, ok := f[name]; ok {
		return []byte(text), nil
	}
	return nil, os.ErrNotExist
}

// A limit is found wherever it is set: in a container, in a systemd unit, in a slice
// around it, by either version of cgroups.
func TestContainerMemory(t *testing.T) {
	for _, c := range []struct {
		name string
		f    files
		want int64
	}{
		{"nothing is told", files{}, 0},
		{"a container", files{"/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/memory.max": "1000\n"}, 1000},
		{"a container named from outside", files{"/proc/self/cgroup": "0::/docker/abc\n", "/sys/fs/cgroup/memory.max": "1000\n"}, 1000},
		{"MemoryMax= of a unit", files{
			"/proc/self/cgroup": "0::/system.slice/polylog.service\n",
			"/sys/fs/cgroup/system.slice/polylog.service/memory.max": "2000\n", "/sys/fs/cgroup/system.slice/memory.max": "max\n",
		}, 2000},
		{"a smaller one around it", files{
			"/proc/self/cgroup": "0::/system.slice/polylog.service\n",
			"/sys/fs/cgroup/system.slice/polylog.service/memory.max": "2000\n", "/sys/fs/cgroup/system.slice/memory.max": "1500\n",
		}, 1500},
		{"no limit", files{"/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/memory.max": "max\n"}, 0},
		{"the first version", files{
			"/proc/self/cgroup": "5:cpu:/x\n4:memory:/x\n", "/sys/fs/cgroup/memory/x/memory.limit_in_bytes": "3000\n",
			"/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 3000},
	} {
		if got := containerMemory(c.f.read); got != c.want {
			t.Errorf("%s: %d bytes, want %d", c.name, got, c.want)
		}
	}
}

// The less memory is free, the sooner a large cache is adjusted again.
func TestCacheInterval(t *testing.T) {
	for _, c := range []struct {
		free, held int64
		want       time.Duration
	}{
		{16 << 30, 8 << 30, 250 * time.Millisecond},
		{200 << 30, 8 << 30, time.Second},
		{100 << 20, 8 << 30, cacheLooks},
		{100 << 20, 64 << 20, time.Second},
	} {
		f := files{"/proc/meminfo": fmt.Sprintf("MemAvailable: %d kB\n", c.free>>10)}
		x := &cache{readFile: f.read, most: "50%", set: func(int64) {}, held: func() int64 { return c.held }}
		if got := x.adjust(); got != c.want {
			t.Errorf("%d MiB free and %d cached: again after %v, want %v", c.free>>20, c.held>>20, got, c.want)
		}
	}
}

// The cache's limit is a share of the memory that would be free without the cache, and shrinks
// as other processes take memory.
func TestCacheSize(t *testing.T) {
	const mib = 1 << 20
	meminfo := func(available int64) string {
		return fmt.Sprintf("MemTotal:  16000000 kB\nMemFree:  10 kB\nMemAvailable: %d kB\n", available/1024)
	}
	for _, c := range []struct {
		name       string
		f          files
		most       config.Amount
		held, want int64
	}{
		{"half of what is free", files{"/proc/meminfo": meminfo(8000 * mib)}, "50%", 0, 4000 * mib},
		{"the same once it is full", files{"/proc/meminfo": meminfo(4000 * mib)}, "50%", 4000 * mib, 4000 * mib},
		{"a neighbour takes 3,000", files{"/proc/meminfo": meminfo(1000 * mib)}, "50%", 4000 * mib, 2500 * mib},
		{"a size", files{"/proc/meminfo": meminfo(8000 * mib)}, "1GiB", 0, 1024 * mib},
		{"a size that is not there", files{"/proc/meminfo": meminfo(400 * mib)}, "1GiB", 0, 300 * mib},
		{"none", files{"/proc/meminfo": meminfo(8000 * mib)}, "0", 0, 1},
		{"a container, whose files can go", files{
			"/proc/meminfo": meminfo(8000 * mib), "/proc/self/cgroup": "0::/\n",
			"/sys/fs/cgroup/memory.max":     fmt.Sprint(256 * mib),
			"/sys/fs/cgroup/memory.current": fmt.Sprint(156 * mib),
			"/sys/fs/cgroup/memory.stat":    fmt.Sprintf("anon 1\ninactive_file %d\nactive_file %d\n", 60*mib, 40*mib),
		}, "50%", 0, 100 * mib},
		{"cgroup v1, whose usage includes the files of the groups below", files{
			"/proc/meminfo": meminfo(8000 * mib), "/proc/self/cgroup": "4:memory:/pod/app\n",
			"/sys/fs/cgroup/memory/pod/memory.limit_in_bytes": fmt.Sprint(256 * mib),
			"/sys/fs/cgroup/memory/pod/memory.usage_in_bytes": fmt.Sprint(156 * mib),
			"/sys/fs/cgroup/memory/pod/memory.stat": fmt.Sprintf("inactive_file 0\nactive_file 0\ntotal_inactive_file %d\ntotal_active_file %d\n",
				60*mib, 40*mib),
		}, "50%", 0, 100 * mib},
		{"MemoryHigh= of a unit", files{
			"/proc/meminfo": meminfo(8000 * mib), "/proc/self/cgroup": "0::/unit\n", "/sys/fs/cgroup/unit/memory.max": "max\n",
			"/sys/fs/cgroup/unit/memory.high": fmt.Sprint(1000 * mib), "/sys/fs/cgroup/unit/memory.current": fmt.Sprint(200 * mib),
		}, "50%", 0, 400 * mib},
		{"a little pressure", files{
			"/proc/meminfo": meminfo(8000 * mib), "/proc/pressure/memory": "some avg10=1.50 avg60=30.00\nfull avg10=0.00\n",
		}, "50%", 0, 4000 * mib},
		{"the machine waits for memory", files{
			"/proc/meminfo": meminfo(8000 * mib), "/proc/pressure/memory": "some avg10=12.50 avg60=3.00\nfull avg10=0.00\n",
		}, "50%", 0, 1000 * mib},
		{"the container does", files{
			"/proc/meminfo": meminfo(8000 * mib), "/sys/fs/cgroup/memory.pressure": "some avg10=12.50 avg60=3.00\n",
		}, "50%", 0, 1000 * mib},
		{"a system that does not tell", files{}, "50%", 7, -1},
	} {
		got := int64(-1)
		x := &cache{readFile: c.f.read, most: c.most, set: func(n int64) { got = n }, held: func() int64 { return c.held }}
		x.adjust()
		if got != c.want {
			t.Errorf("%s: %d MiB, want %d", c.name, got/mib, c.want/mib)
		}
	}
}
