package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// Interruptible returns a reader whose Read returns when ctx ends, so that Ctrl-C interrupts a read from a
// terminal. The underlying read continues and its result is dropped.
func Interruptible(ctx context.Context, r io.Reader) io.Reader { return interruptible{ctx, r} }

type interruptible struct {
	ctx context.Context //nolint:containedctx // Read takes none
	r   io.Reader
}

func (u interruptible) Read(p []byte) (int, error) {
	type outcome struct {
		n   int
		err error
	}
	own, read := make([]byte, len(p)), make(chan outcome, 1)
	go func() {
		n, err := u.r.Read(own)
		read <- outcome{n, err}
	}()
	select {
	case <-u.ctx.Done():
		return 0, u.ctx.Err()
	case o := <-read:
		return copy(p, own[:o.n]), o.err
	}
}

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream any) bool {
	if w, ok := stream.(io.Writer); ok {
		stream = Unescaped(w)
	}
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}

// ReadDocument reads a text file, or stdin for "-".
func (a *Invocation) ReadDocument(ctx context.Context, name string) ([]byte, error) {
	if name == "-" {
		return textfile.Read(interruptible{ctx, a.In})
	}
	return textfile.ReadFile(name)
}

// Confirm asks the person at the terminal a question. Any answer but yes is no.
func (a *Invocation) Confirm(ctx context.Context, question string) bool {
	fmt.Fprint(a.Err, question, " [y/N] ")
	line, _ := bufio.NewReader(interruptible{ctx, a.In}).ReadString('\n')
	answer := strings.ToLower(strings.TrimSpace(line))
	return answer == "y" || answer == "yes"
}

// ReadPassword reads the first line of stdin, with echo disabled on a terminal.
func (a *Invocation) ReadPassword(ctx context.Context) (string, error) {
	if f, ok := a.In.(*os.File); ok && IsTerminal(f) {
		fmt.Fprint(a.Err, "password: ")
		defer a.unseen(f)()
	}
	line, err := bufio.NewReader(textfile.NewReader(interruptible{ctx, a.In})).ReadString('\n')
	line = strings.TrimRight(line, "\r\n")
	switch {
	case !utf8.ValidString(line):
		return "", errors.New("the password is not UTF-8, which clients use: convert the input")
	case line != "" && ctx.Err() == nil:
		return line, nil
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("reading the password: %w", err)
	}
	return "", errors.New("the input has no password")
}

// unseen disables the terminal's echo, if the system has stty, until the returned function is
// called.
func (a *Invocation) unseen(f *os.File) (seen func()) {
	stty := func(echo string) error {
		cmd := exec.Command("stty", echo) //nolint:gosec,noctx // one of two words, and echo must be restored even after a cancellation
		cmd.Stdin = f
		return cmd.Run()
	}
	if stty("-echo") != nil {
		return func() {}
	}
	return func() {
		_ = stty("echo")    // best effort
		fmt.Fprintln(a.Err) // Enter was not echoed
	}
}
