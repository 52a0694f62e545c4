package server

import (
	"bytes"
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"
)

// cgroup is a control group that may limit memory: the server's own or an ancestor.
type cgroup struct {
	limit, usage string // file paths; the limit file holds a number of bytes, or "max"
	stat         string // path of the file that says how much of the usage is page cache
	// subtree is the prefix of the fields in the stat file that include descendant cgroups, as
	// the usage file does. Only cgroup v1 has separate fields for that.
	subtree string
	// File paths for cgroup v2 only. g.high holds the usage above which the group is throttled,
	// and g.pressure reports the group's memory stalls.
	high, pressure string
	cpuMax         string // holds the processor time that the group may use in a period, and that period
}

// cgroups returns the process's cgroup and its ancestors, innermost first. The root is always
// included, because a container's own cgroup is mounted there, whatever path the kernel
// reports.
func cgroups(readFile func(string) ([]byte, error)) (all []cgroup) {
	text, _ := readFile("/proc/self/cgroup") // lines of number:controllers:path
	in := func(controller string) string {
		for line := range strings.Lines(string(text)) {
			if f := strings.SplitN(strings.TrimSpace(line), ":", 3); len(f) == 3 && f[1] == controller {
				return path.Clean("/" + f[2])
			}
		}
		return "/"
	}
	for dir := in(""); ; dir = path.Dir(dir) {
		at := path.Join("/sys/fs/cgroup", dir)
		all = append(all, cgroup{
			limit: at + "/memory.max", usage: at + "/memory.current", stat: at + "/memory.stat",
			high: at + "/memory.high", pressure: at + "/memory.pressure", cpuMax: at + "/cpu.max",
		})
		if dir == "/" {
			break
		}
	}
	for dir := in("memory"); ; dir = path.Dir(dir) { // cgroup v1
		at := path.Join("/sys/fs/cgroup/memory", dir)
		all = append(all, cgroup{
			limit: at + "/memory.limit_in_bytes", usage: at + "/memory.usage_in_bytes", stat: at + "/memory.stat", subtree: "total_",
		})
		if dir == "/" {
			return all
		}
	}
}

// containerMemory returns the memory limit of the process's container or systemd unit
// in bytes, 0 if there is none.
func containerMemory(readFile func(string) ([]byte, error)) int64 {
	least := int64(0)
	for _, g := range cgroups(readFile) {
		if n := readBytes(readFile, g.limit); n > 0 && (least == 0 || n < least) {
			least = n
		}
	}
	return least
}

// containerCPUs returns how many processors' time the process's container or systemd unit may use, or infinity.
func containerCPUs(readFile func(string) ([]byte, error)) float64 {
	least := math.Inf(1)
	limit := func(quota, period int64) {
		if quota > 0 && period > 0 {
			least = min(least, float64(quota)/float64(period))
		}
	}
	for _, g := range cgroups(readFile) {
		if g.cpuMax != "" {
			text, _ := readFile(g.cpuMax)
			var quota, period int64
			_, _ = fmt.Sscan(string(text), &quota, &period) // without a quota, the first word is "max"
			limit(quota, period)
		}
	}
	limit(readBytes(readFile, "/sys/fs/cgroup/cpu/cpu.cfs_quota_us"), readBytes(readFile, "/sys/fs/cgroup/cpu/cpu.cfs_period_us")) // cgroup v1
	return least
}

// freeMemory returns how many bytes are still available to the process, including
// reclaimable page cache; ok is false if the system does not report it.
func freeMemory(readFile func(string) ([]byte, error), groups []cgroup) (free int64, ok bool) {
	text, err := readFile("/proc/meminfo")
	if err != nil {
		return 0, false
	}
	free, ok = field(text, "MemAvailable:")
	if !ok {
		return 0, false
	}
	free <<= 10 // it is in KiB
	for _, g := range groups {
		limit := readBytes(readFile, g.limit)
		if g.high != "" {
			if high := readBytes(readFile, g.high); high > 0 && (limit == 0 || high < limit) {
				limit = high
			}
		}
		if limit == 0 {
			continue
		}
		stat, _ := readFile(g.stat)
		inactive, _ := field(stat, g.subtree+"inactive_file")
		active, _ := field(stat, g.subtree+"active_file")
		free = min(free, max(limit-readBytes(readFile, g.usage)+inactive+active, 0))
	}
	return free, true
}

// memoryPressure returns the percentage of the last ten seconds in which some task of the
// machine, or of the process's own group, waited for memory; 0 if the system does not say.
func memoryPressure(readFile func(string) ([]byte, error), groups []cgroup) (percent float64) {
	for _, name := range [...]string{"/proc/pressure/memory", groups[0].pressure} {
		text, _ := readFile(name) // some avg10=0.00 avg60=…
		if f := strings.Fields(string(text)); len(f) > 1 {
			n, _ := strconv.ParseFloat(strings.TrimPrefix(f[1], "avg10="), 64)
			percent = max(percent, n)
		}
	}
	return percent
}

// readBytes returns the number that a file holds, 0 if there is none or it stands
// for "no limit".
func readBytes(readFile func(string) ([]byte, error), name string) int64 {
	text, err := readFile(name)
	if err != nil {
		return 0
	}
	n, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/1024 {
		return 0
	}
	return n
}

// field returns the number that follows the given name at the start of a line.
func field(text []byte, name string) (int64, bool) {
	for line := range bytes.Lines(text) {
		if f := bytes.Fields(line); len(f) > 1 && string(f[0]) == name {
			n, err := strconv.ParseInt(string(f[1]), 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}
