// Package logqueue keeps a log whose output blocks, such as a full pipe or a file on a hung disk, from blocking the
// goroutines that write to it.
//
// While the output keeps up, Write returns after its line has been written. A panic or a kill therefore loses no
// line, and a burst slows its writers down. Once a line takes too long, the output is behind: nobody waits, and lines
// are queued within a bound. Further lines are dropped, and a notice with their number takes their place.
package logqueue

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"
)

var (
	// ErrQueued means that a line has not been written yet. It will be if the output continues.
	ErrQueued = errors.New("the output is blocked, so the line is queued")
	// ErrDropped means that a line will never be written.
	ErrDropped = errors.New("the output is blocked and its queue is full, so the line is dropped")
)

// Writer passes lines to an output in order. All methods may be called from any goroutine. It has a goroutine only
// while lines are queued, so it needs no Close.
type Writer struct {
	out     io.Writer
	maxWait time.Duration
	notice  func(dropped int64)

	mu sync.Mutex
	// queue[0] is being written, since the time in began.
	queue []*entry
	began time.Time
	// bytes is the size of the lines in queue.
	bytes int
	// behind is set when a line takes longer than maxWait, and cleared when a quick write empties the queue.
	behind  bool
	dropped int64
}

// entry is a line, or if dropped > 0 a gap of that many lines.
type entry struct {
	line    []byte
	dropped int64
	// done is closed when the entry has left the queue. err is valid from then on.
	done chan struct{}
	err  error
}

// New returns a Writer whose Write waits for at most maxWait. notice is called where lines are missing, and should
// say so by writing directly to out.
func New(out io.Writer, maxWait time.Duration, notice func(dropped int64)) *Writer {
	return &Writer{out: out, maxWait: maxWait, notice: notice}
}

// Write passes a copy of line to the output in one call. It returns ErrQueued, ErrDropped or the output's error.
func (w *Writer) Write(line []byte) (int, error) {
	e, err := w.add(line)
	if err != nil {
		return 0, err
	}
	if !e.await(w.maxWait) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.behind = true
		return 0, ErrQueued
	}
	if e.err != nil {
		return 0, e.err
	}
	return len(line), nil
}

// add queues or drops a line. It returns an entry only if the caller should wait for it.
func (w *Writer) add(line []byte) (*entry, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// A gap lasts until the queue is half empty. Otherwise a slow output would get a notice after every line.
	if w.bytes > maxQueuedBytes/2 && w.last().dropped > 0 {
		w.last().dropped++
		w.dropped++
		return nil, ErrDropped
	}
	if w.bytes >= maxQueuedBytes {
		w.push(&entry{dropped: 1})
		w.dropped++
		return nil, ErrDropped
	}
	w.push(&entry{line: bytes.Clone(line)})
	if w.behind {
		return nil, ErrQueued
	}
	return w.last(), nil
}

func (w *Writer) last() *entry { return w.queue[len(w.queue)-1] }

func (w *Writer) push(e *entry) {
	e.done = make(chan struct{})
	w.queue = append(w.queue, e)
	w.bytes += len(e.line)
	if len(w.queue) == 1 {
		w.began = time.Now()
		go w.drain(e)
	}
}

// drain writes entries, starting with the first in the queue, until the queue is empty.
func (w *Writer) drain(first *entry) {
	for e := first; e != nil; e = w.advance() {
		if e.dropped > 0 {
			w.notice(e.dropped)
		} else {
			_, e.err = w.out.Write(e.line)
		}
	}
}

// advance removes the entry that has been written, and returns the next one or nil.
func (w *Writer) advance() *entry {
	w.mu.Lock()
	defer w.mu.Unlock()
	written := w.queue[0]
	w.queue[0] = nil
	w.queue = w.queue[1:]
	w.bytes -= len(written.line)
	close(written.done)
	if len(w.queue) == 0 {
		w.behind = time.Since(w.began) > w.maxWait
		return nil
	}
	w.began = time.Now()
	return w.queue[0]
}

// await reports whether the entry leaves the queue within the limit.
func (e *entry) await(limit time.Duration) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-e.done:
		return true
	case <-timer.C:
		return false
	}
}

// Flush waits until the lines queued so far are written, for at most flushTime. Call it before the process ends.
func (w *Writer) Flush() {
	w.mu.Lock()
	if len(w.queue) == 0 {
		w.mu.Unlock()
		return
	}
	last := w.last()
	w.mu.Unlock()
	last.await(flushTime)
}

// Status describes a Writer.
type Status struct {
	// Blocked is how long the output has been busy with one line, and 0 if it is idle.
	Blocked time.Duration
	// Dropped counts all lines that were dropped.
	Dropped int64
}

// Status returns the current status.
func (w *Writer) Status() Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := Status{Dropped: w.dropped}
	if len(w.queue) > 0 {
		s.Blocked = time.Since(w.began)
	}
	return s
}
