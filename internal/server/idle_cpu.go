package server

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// idleCPU counts the processor time that the process could have used, and that was left idle. A container's quota can
// be used up on an idle machine, so that is the lesser of the machine's idle time and the unused quota. The count stays
// 0 where the system does not report these.
type idleCPU struct {
	readFile func(string) ([]byte, error)
	now      func() time.Time
	cpus     float64 // that the process may use

	sum  time.Duration
	last cpuTimes
}

// cpuTimes is one reading of the kernel's counters.
type cpuTimes struct {
	at               time.Time
	machineIdle, own time.Duration
}

// clockTick is the unit of processor times in /proc.
const clockTick = 10 * time.Millisecond

func newIdleCPU(readFile func(string) ([]byte, error), cpus int) *idleCPU {
	return &idleCPU{readFile: readFile, now: time.Now, cpus: min(float64(cpus), containerCPUs(readFile))}
}

// total implements store.Options.IdleCPUTime.
func (c *idleCPU) total() time.Duration {
	t, ok := c.read()
	if !ok {
		return c.sum
	}
	if !c.last.at.IsZero() {
		unused := time.Duration(c.cpus*float64(t.at.Sub(c.last.at))) - (t.own - c.last.own)
		c.sum += max(min(t.machineIdle-c.last.machineIdle, unused), 0)
	}
	c.last = t
	return c.sum
}

func (c *idleCPU) read() (t cpuTimes, ok bool) {
	machine, _ := c.readFile("/proc/stat")
	var user, nice, system, idle, ioWait int64
	if _, err := fmt.Sscanf(string(machine), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &ioWait); err != nil {
		return t, false
	}
	t.at, t.machineIdle = c.now(), time.Duration(idle+ioWait)*clockTick

	// The process's name is in parentheses, and may have any characters. Its user and system times follow 11 other fields.
	process, _ := c.readFile("/proc/self/stat")
	fields := strings.Fields(string(process[strings.LastIndexByte(string(process), ')')+1:]))
	if len(fields) < 13 {
		return t, false
	}
	for _, field := range fields[11:13] {
		ticks, _ := strconv.ParseInt(field, 10, 64)
		t.own += time.Duration(ticks) * clockTick
	}
	return t, true
}
