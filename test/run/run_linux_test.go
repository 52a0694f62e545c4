//go:build !portable

package run

import (
	"bufio"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"
	"unsafe"
)

func TestDaemonsAreEnded(t *testing.T) {
	s := start(t, `exec polylog run -- sh -c '(setsid sh -c "tail -f /dev/null & echo ready; wait" &); exec tail -f /dev/null'`)
	s.await("ready\n")
	check(t, s.cmd.Process.Kill())
	s.finish("", -1)
}

// terminal starts an interactive shell on a new pseudo-terminal, and returns a function that types.
func terminal(t *testing.T) (s *session, press func(keys string)) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	check(t, err)
	t.Cleanup(func() { master.Close() })
	raw, err := master.SyscallConn()
	check(t, err)
	var locked, number uint32
	check(t, raw.Control(func(fd uintptr) {
		syscall.Syscall(syscall.SYS_IOCTL, fd, syscall.TIOCSPTLCK, uintptr(unsafe.Pointer(&locked)))
		syscall.Syscall(syscall.SYS_IOCTL, fd, syscall.TIOCGPTN, uintptr(unsafe.Pointer(&number)))
	}))
	slave, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	check(t, err)
	defer slave.Close()
	check(t, master.SetReadDeadline(time.Now().Add(patience)))
	cmd := shell(t, "stty -echo; PS1='prompt> ' exec bash --norc --noediting +o history -i")
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr.Setctty = slave, slave, slave, true
	check(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	s = &session{t, cmd, bufio.NewReader(master)}
	s.await("prompt> ")
	return s, func(keys string) { fmt.Fprint(master, keys) }
}

func TestTerminal(t *testing.T) {
	const ctrlC, ctrlZ = "\x03", "\x1a"
	s, press := terminal(t)
	dialogue := func(steps ...string) {
		t.Helper()
		for i := 0; i < len(steps); i += 2 {
			press(steps[i])
			s.await(steps[i+1])
		}
	}
	// A command that does not read the terminal.
	dialogue(`polylog run -- bash -c 'trap "echo continued" CONT; echo ready; while :; do tail -f /dev/null & wait $!; done'`+"\n", "ready",
		ctrlZ, "Stopped", "fg\n", "continued\r\n", ctrlC, "prompt> ", "echo code $?\n", "code 130")
	// A command that does.
	dialogue("polylog run -- sed s/ping/answer/\n", "", "ping 1\n", "answer 1",
		ctrlZ, "Stopped", "fg\n", "answer/", "ping 2\n", "answer 2", ctrlC, "prompt> ", "echo code $?\n", "code 130")
	// A script has the terminal again afterwards.
	dialogue(`sh -c 'polylog run -- sed "s/ping/answer/;q"; read line; echo "script $line"'`+"\n", "",
		"ping 3\n", "answer 3", "reads\n", "script reads")
}
