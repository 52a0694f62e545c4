package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Server is a running Polylog or peer process.
type Server struct {
	Name    string
	Version string
	Addr    string        // Kafka address, or a peer's only address
	AMQP    string        // AMQP address
	AWS     string        // SQS and Kinesis address
	Redis   string        // Redis address
	MQTT    string        // MQTT address
	HTTP    string        // address of Polylog's HTTP API
	Dir     string        // its scratch directory
	Started time.Duration // from the start of the process until it listens
	Began   time.Time     // when the process was started
	Others  []*Server     // the other nodes of its cluster, or its broker; Usage and Stop include them
	env     []string      // additional environment variables
	args    []string
	cmd     *exec.Cmd
	stopped *atomic.Bool  // whether Stop or Kill was called for the current process
	exited  chan struct{} // closed when the process is gone
	outcome error         // exit status; valid once exited is closed

	KafkaTLS, AMQPTLS string // addresses of the TLS listeners, if there are any

	cleanups []func() error // see AfterStop
}

// Usage is what a server process has used so far.
type Usage struct {
	CPU      time.Duration // user and system
	Resident int64         // bytes of memory, without Polylog's cache and the page cache
	Written  int64         // bytes handed to the block layer
}

// start runs a program with additional environment variables, and returns when addr accepts
// connections. The output goes to dir/name.log.
func start(name, dir, addr string, env []string, args ...string) (*Server, error) {
	s := &Server{Name: name, Addr: addr, Dir: dir, env: env, args: args}
	return s, s.launch()
}

// launch starts the process and waits until it listens.
func (s *Server) launch() error {
	log, err := os.OpenFile(s.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("start %s: %w", s.Name, err)
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(s.args[0], s.args[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Dir = log, log, s.Dir
	cmd.Env = append(os.Environ(), s.env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	s.Began = time.Now()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", s.Name, err)
	}
	exited := make(chan struct{})
	s.cmd, s.exited, s.stopped = cmd, exited, new(atomic.Bool)
	go func() {
		s.outcome = cmd.Wait()
		close(exited)
	}()
	for time.Since(s.Began) < 5*time.Minute {
		c, err := net.DialTimeout("tcp", s.Addr, time.Second)
		if err == nil {
			s.Started = time.Since(s.Began)
			return c.Close()
		}
		select {
		case <-s.exited:
			return fmt.Errorf("start %s: %w", s.Name, s.Exited())
		case <-time.After(2 * time.Millisecond):
		}
	}
	return errors.Join(fmt.Errorf("start %s: nothing listens on %s after five minutes; the end of its log:\n%s",
		s.Name, s.Addr, s.logTail()), s.Kill())
}

// While runs work with a context that is canceled if the server's current process exits without
// a call to Stop or Kill. If work fails, While waits up to a second for the exit, because a
// broken connection can be the first sign of a crash.
func (s *Server) While(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	gone, stopped := s.exited, s.stopped
	go func() {
		select {
		case <-gone:
			if !stopped.Load() {
				cancel()
			}
		case <-ctx.Done():
		}
	}()
	err := work(ctx)
	if err != nil {
		select {
		case <-gone:
		case <-time.After(time.Second):
		}
	}
	return err
}

// Exited returns nil while the server is running. Otherwise it returns an error with the exit
// status and the end of the log.
func (s *Server) Exited() error {
	select {
	case <-s.exited:
	default:
		return nil
	}
	how := "status 0"
	if s.outcome != nil {
		how = s.outcome.Error()
	}
	return fmt.Errorf("%s has exited (%s); the end of its log:\n%s", s.Name, how, s.logTail())
}

func (s *Server) logPath() string { return filepath.Join(s.Dir, s.Name+".log") }

// logTail returns the end of the server's output. Errors quote it, because the run deletes the file.
func (s *Server) logTail() []byte {
	output, _ := os.ReadFile(s.logPath())
	return output[max(0, len(output)-logTailBytes):]
}

// logTailBytes is how many bytes of a log an error quotes.
const logTailBytes = 2000

// Restart starts a stopped or killed server again, with the same data and addresses.
func (s *Server) Restart() error { return s.launch() }

// AfterStop adds a function that the next Stop calls when the server has ended.
func (s *Server) AfterStop(cleanup func() error) { s.cleanups = append(s.cleanups, cleanup) }

// Stop ends the server and waits for it.
func (s *Server) Stop() (err error) {
	if len(s.Others) == 0 {
		err = s.terminate()
	} else {
		for _, n := range s.Nodes() { // a graceful stop of the last nodes would wait for a majority
			err = errors.Join(err, n.Kill())
		}
	}
	for _, cleanup := range s.cleanups {
		err = errors.Join(err, cleanup())
	}
	s.cleanups = nil
	return err
}

func (s *Server) terminate() error {
	if err := s.signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop %s: %w", s.Name, err)
	}
	select {
	case <-s.exited:
		return s.signal(syscall.SIGKILL) // kills child processes that outlive a start script
	case <-time.After(20 * time.Second):
		return s.Kill()
	}
}

// Kill ends the server as a crash would.
func (s *Server) Kill() error {
	if s.Exited() != nil && s.stopped.Load() { // its process id may belong to another process by now
		return nil
	}
	if err := s.signal(syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill %s: %w", s.Name, err)
	}
	<-s.exited
	return nil
}

// signal signals the server's whole process group, because some servers are started by a
// script.
func (s *Server) signal(sig syscall.Signal) error {
	s.stopped.Store(true)
	if err := syscall.Kill(-s.cmd.Process.Pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

// Usage returns the total resource usage of the server's process, its child processes and the
// other nodes of its cluster.
func (s *Server) Usage() (Usage, error) {
	var all Usage
	for pids := []int{s.cmd.Process.Pid}; len(pids) > 0; pids = pids[1:] {
		u, err := s.usageOf(pids[0])
		if err != nil {
			return Usage{}, err
		}
		all.CPU += u.CPU
		all.Resident += u.Resident
		all.Written += u.Written
		pids = append(pids, children(pids[0])...)
	}
	var err error
	all.Resident, err = s.withoutCache(all.Resident)
	for _, o := range s.Others {
		u, failed := o.Usage()
		all, err = Usage{all.CPU + u.CPU, all.Resident + u.Resident, all.Written + u.Written}, errors.Join(err, failed)
	}
	return all, err
}

// PeakResident returns the most bytes that the server's process has had in memory, plus those of its
// child processes.
func (s *Server) PeakResident() (sum int64, err error) {
	for pids := []int{s.cmd.Process.Pid}; len(pids) > 0; pids = append(pids[1:], children(pids[0])...) {
		kib, err := procField(fmt.Sprintf("/proc/%d/status", pids[0]), "VmHWM:")
		if err != nil {
			return 0, err
		}
		sum += kib << 10
	}
	return sum, nil
}

// children returns the processes that a process has started, none if it is gone.
func children(pid int) (pids []int) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			continue
		}
		for word := range strings.FieldsSeq(string(text)) {
			if n, err := strconv.Atoi(word); err == nil {
				pids = append(pids, n)
			}
		}
	}
	return pids
}

func (s *Server) usageOf(pid int) (Usage, error) {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	// The clock of a process's CPU time, as clock_getcpuclockid computes it. The times in /proc
	// count in steps of 10 ms, which is too coarse for a short round.
	var spent unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|2), &spent)
	if err != nil {
		return Usage{}, fmt.Errorf("read the CPU time of %s: %w", s.Name, err)
	}
	u := Usage{CPU: time.Duration(spent.Nano())}
	if u.Resident, err = procField(filepath.Join(proc, "status"), "VmRSS:"); err != nil {
		return Usage{}, err
	}
	u.Resident <<= 10
	u.Written, err = procField(filepath.Join(proc, "io"), "write_bytes:")
	return u, err
}

// OwnTime returns the processor time that this process has used, user and system.
func OwnTime() time.Duration {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func procField(path, name string) (int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", name, err)
	}
	defer func() { _ = f.Close() }()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if rest, ok := strings.CutPrefix(lines.Text(), name); ok {
			return strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
		}
	}
	return 0, fmt.Errorf("read %s: no such line in %s", name, path)
}

// DiskUsed returns the disk space in bytes that the server and the other nodes of its cluster
// use.
func (s *Server) DiskUsed() int64 {
	var sum int64
	for _, n := range s.Nodes() {
		if n == s || filepath.Dir(n.Dir) != s.Dir { // a folder below the first node's is already counted
			n.files(func(_ string, st *syscall.Stat_t) { sum += st.Blocks * 512 })
		}
	}
	return sum
}

// DropCache evicts the server's files from the page cache, so that the next read comes from the
// disk.
func (s *Server) DropCache() {
	unix.Sync()
	s.files(func(path string, _ *syscall.Stat_t) {
		f, err := os.Open(path)
		if err != nil {
			return // the file was deleted during the walk
		}
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		_ = f.Close()
	})
}

// Settle flushes all dirty pages, so that one server's syncs do not wait for data that another
// server has written.
func Settle() { unix.Sync() }

// Rewritten waits until the files in the named subfolder of the server's folder hold at least
// the given number of bytes, and have not grown for two seconds. It fails if ctx ends first. It
// adds up file sizes rather than allocated blocks, because the kernel delays block allocation.
func (s *Server) Rewritten(ctx context.Context, name string, least int64) error {
	look := time.NewTicker(time.Second)
	defer look.Stop()
	for size, still := int64(0), 0; ; {
		was := size
		size = 0
		s.files(func(path string, st *syscall.Stat_t) {
			if filepath.Base(filepath.Dir(path)) == name {
				size += st.Size
			}
		})
		still++
		if size != was {
			still = 0
		}
		if size >= least && still >= 2 {
			return nil
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return fmt.Errorf("only %d MB of at least %d were rewritten: %w", size/1e6, least/1e6, ctx.Err())
		}
	}
}

// files calls f for every file in the server's folder.
func (s *Server) files(f func(path string, st *syscall.Stat_t)) {
	_ = filepath.WalkDir(s.Dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil //nolint:nilerr // deleted meanwhile
		}
		if i, err := d.Info(); err == nil {
			if st, ok := i.Sys().(*syscall.Stat_t); ok {
				f(path, st)
			}
		}
		return nil
	})
}

// Reset kills a single node, and starts it again without its data and log.
func (s *Server) Reset() error {
	if err := s.Kill(); err != nil {
		return err
	}
	// A start script's child outlives it for a moment, and would be taken for the new server.
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(10 * time.Millisecond) {
		c, err := net.DialTimeout("tcp", s.Addr, time.Second)
		if err != nil {
			break
		}
		_ = c.Close()
	}
	if err := errors.Join(os.RemoveAll(filepath.Join(s.Dir, "data")), os.Remove(s.logPath())); err != nil {
		return fmt.Errorf("reset %s: %w", s.Name, err)
	}
	return s.Restart()
}

// AwaitIdle returns when the server uses less than a fifth of a core.
func (s *Server) AwaitIdle(ctx context.Context) error {
	const interval = 250 * time.Millisecond
	for before := -interval; ; {
		u, err := s.Usage()
		if err != nil || u.CPU-before < interval/5 {
			return err
		}
		before = u.CPU
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return fmt.Errorf("%s is still busy: %w", s.Name, ctx.Err())
		}
	}
}
