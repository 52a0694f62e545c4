package server

import (
	"fmt"
	"io/fs"
	"testing"
	"time"
)

// In one second on a machine with eight processors, six are idle and the process uses half of one.
func TestIdleCPUTime(t *testing.T) {
	for _, c := range []struct {
		name  string
		files map[string]string
		want  time.Duration
	}{
		{"no quota", map[string]string{"/sys/fs/cgroup/cpu.max": "max 100000\n"}, 6 * time.Second},
		{"a quota of two processors", map[string]string{"/sys/fs/cgroup/cpu.max": "200000 100000\n"}, 1500 * time.Millisecond},
		{"a quota that is used up, in cgroup v1", map[string]string{
			"/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "50000\n", "/sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}, 0},
		{"no counters", map[string]string{"/proc/stat": ""}, 0},
	} {
		seconds := 100
		idle := newIdleCPU(func(name string) ([]byte, error) {
			if text, ok := c.files[name]; ok {
				return []byte(text), nil
			}
			switch name {
			case "/proc/stat":
				return fmt.Appendf(nil, "cpu  %d 0 0 %d %d 0 0\ncpu0 1 2 3\n", 200*seconds, 500*seconds, 100*seconds), nil
			case "/proc/self/stat":
				return fmt.Appendf(nil, "7 (a) b) S 1 7 7 0 -1 4 9 0 0 0 %d %d 0 0 20\n", 30*seconds, 20*seconds), nil
			}
			return nil, fs.ErrNotExist
		}, 8)
		idle.now = func() time.Time { return time.Unix(int64(seconds), 0) }
		before := idle.total()
		seconds++
		if got := idle.total() - before; got != c.want {
			t.Errorf("%s: %v were idle, want %v", c.name, got, c.want)
		}
	}
}
