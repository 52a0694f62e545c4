package load

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// alarm is a precise time.Sleep for one goroutine, built on a timerfd.
//
// The simpler ways add a delay that would count as the server's latency. Go's timers are rounded
// to whole milliseconds in an idle program. A goroutine in nanosleep keeps its processor until the
// scheduler's monitor takes it away, which can stall the goroutines that read responses for 10 ms.
type alarm struct {
	fd   int
	file *os.File // owns fd, and waits for it in the runtime's poller
}

func newAlarm() (*alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a timer: %w", err)
	}
	return &alarm{fd, os.NewFile(uintptr(fd), "timer")}, nil
}

func (a *alarm) close() { _ = a.file.Close() }

// sleepUntil returns at once if t has passed.
func (a *alarm) sleepUntil(t time.Time) error {
	d := time.Until(t)
	if d <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return fmt.Errorf("set a timer: %w", err)
	}
	var expirations [8]byte
	if _, err := a.file.Read(expirations[:]); err != nil {
		return fmt.Errorf("wait for a timer: %w", err)
	}
	return nil
}
