package supervisor

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// passedOn has the signals that the console sends to the command too, so they are only caught.
var passedOn = []os.Signal{os.Interrupt, syscall.SIGTERM}

// Main does nothing, because Windows needs no supervisor process.
func Main() {}

// Run runs the command and returns its exit code. It ends the command if ctx is done. The
// command's descendants end when this process does.
func Run(ctx context.Context, c Command, _ Signals) (int, error) {
	if err := enterJob(); err != nil {
		return 0, fmt.Errorf("creating a job object for the command: %w", err)
	}
	cmd := program(c.Args)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Environ, c.In, c.Out, c.Err
	if err := cmd.Start(); err != nil {
		return reportFailedStart(c.Err, c.Args[0], err), nil
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })() // fails only if the command has ended
	if err := cmd.Wait(); cmd.ProcessState == nil {
		return 0, fmt.Errorf("waiting for the command: %w", err)
	}
	return cmd.ProcessState.ExitCode(), nil
}

// enterJob puts this process, and so all its future descendants, into a job that is killed when
// its only handle closes. The handle stays open until this process ends.
func enterJob() error {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return err
	}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	// The system call takes the structure by its address and size.
	if _, err := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits))); err != nil {
		return err
	}
	return windows.AssignProcessToJobObject(job, windows.CurrentProcess())
}
