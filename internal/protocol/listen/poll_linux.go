//go:build !portable

package listen

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// poll is an epoll instance. The Go runtime's network poller waits on it as on a socket, so no
// thread has to block in epoll_wait.
type poll struct {
	file *os.File
	raw  syscall.RawConn
}

// interest is the edge-triggered event mask. 1<<31 is EPOLLET, whose constant is
// negative on some platforms.
const interest = syscall.EPOLLIN | syscall.EPOLLRDHUP | 1<<31

func newPoll() (*poll, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	if err := syscall.SetNonblock(fd, true); err != nil { // required for the runtime's poller
		_ = syscall.Close(fd)
		return nil, os.NewSyscallError("fcntl", err)
	}
	p := &poll{file: os.NewFile(uintptr(fd), "epoll")}
	if p.raw, err = p.file.SyscallConn(); err != nil {
		_ = p.file.Close()
		return nil, fmt.Errorf("polling sockets: %w", err)
	}
	return p, nil
}

// add registers a socket under id. Data that is already pending triggers an event too.
func (p *poll) add(s *Socket, id uint64) error {
	return p.control(s, syscall.EPOLL_CTL_ADD, id)
}

// remove undoes add. Errors are ignored, because closing a socket also removes it from epoll.
func (p *poll) remove(s *Socket) { _ = p.control(s, syscall.EPOLL_CTL_DEL, 0) }

func (p *poll) control(s *Socket, op int, id uint64) error {
	e := syscall.EpollEvent{Events: interest, Fd: int32(uint32(id)), Pad: int32(uint32(id >> 32))}
	var refused, gone error
	err := p.raw.Control(func(poll uintptr) {
		gone = s.plain.raw.Control(func(fd uintptr) {
			refused = os.NewSyscallError("epoll_ctl", syscall.EpollCtl(int(poll), op, int(fd), &e))
		})
	})
	return errors.Join(err, gone, refused)
}

// run polls until p.close is called. For each batch of events it calls the first callback once
// per socket, passing whether the peer has closed the socket, and then calls the second
// callback once.
func (p *poll) run(tell func(id uint64, ended bool), read func()) {
	events := make([]syscall.EpollEvent, maxEvents)
	_ = p.raw.Read(func(fd uintptr) (done bool) { // ends with an error when the file is closed
		for {
			n, err := syscall.EpollWait(int(fd), events, 0)
			if err == syscall.EINTR {
				continue
			}
			for _, e := range events[:max(n, 0)] {
				tell(uint64(uint32(e.Fd))|uint64(uint32(e.Pad))<<32, e.Events&^syscall.EPOLLIN != 0)
			}
			read()
			if n < len(events) {
				return false // later events wake the runtime's poller
			}
		}
	})
}

func (p *poll) close() { _ = p.file.Close() }
