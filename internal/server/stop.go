package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/pprof"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
)

var errStopOverdue = fmt.Errorf("the server did not stop within %s; its log lists the goroutines that were left", stopTime)

// Stop answers the requests in flight, refuses new ones, and closes everything within a
// second; a cluster member first waits for Manager.Leave, and a pod for lingerAsPod. Acknowledged
// writes are on disk in any case. Stop gives up after stopTime, which StopError then reports.
func (s *Server) Stop() {
	s.stop.Do(func() {
		s.lingerAsPod()
		s.state.CompareAndSwap(int32(ops.Serving), int32(ops.Stopping))
		s.closeBefore(time.After(stopTime))
	})
}

// StopError returns an error if Stop has given up. The process should then exit, since it still locks the
// data folder. Stop must have returned.
func (s *Server) StopError() error { return s.stopErr }

// closeBefore is s.close, but gives up when overdue fires. That takes a bug or a hung disk, so the
// log then gets what is needed to tell which.
func (s *Server) closeBefore(overdue <-chan time.Time) {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		s.close()
	}()
	select {
	case <-closed:
	case <-overdue:
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // equal stacks are counted, and arguments left out
		s.log.Error("the server does not stop; acknowledged writes are on disk", "goroutines", stacks.String())
		s.stopErr = errStopOverdue
	}
}

// close releases everything that s.start has created.
func (s *Server) close() {
	if s.members != nil && s.State() != ops.Failed {
		s.members.Leave()
	}
	tasks := s.opts.Scheduler
	end := tasks.Now().Add(drainTime)
	drain, cancel := tasks.WithTimeout(context.Background(), drainTime)
	defer cancel()
	if b := s.Broker(); b != nil {
		// Closing a connection does not end a read that waits for the bucket.
		defer context.AfterFunc(drain, b.Cold().Close)()
	}
	s.closeListeners(false)
	s.operations.Stop(drain)
	if engine := s.SQL(); engine != nil {
		engine.Close() // a push query would never let its connection drain
	}
	s.shutdown(drain)
	if jobs := s.Jobs(); jobs != nil {
		jobs.Close()
		s.closeConnectors()
		s.sqlTasks.Close()
		s.sqlStore.Close()
	}
	if b := s.Broker(); b != nil {
		// Unresponsive clients may have used up drainTime, so give the broker at least
		// closeTime.
		rest, cancel := tasks.WithTimeout(context.Background(), max(end.Sub(tasks.Now()), closeTime))
		defer cancel()
		s.closing("the broker", b.Close(rest))
		if s.State() != ops.Failed && s.host.Checkpoint(rest) != nil {
			s.log.Info("there was no time for a last checkpoint: the next start reads the log")
		}
	}
	// The background goroutines and HTTP's handlers may wait for a loop. So the groups stop now, which fails
	// whatever waits for them, and the loops run until those callers have ended.
	s.halt()
	if s.host != nil {
		s.host.Stop()
	}
	if s.http != nil {
		rest, cancel := tasks.WithTimeout(context.Background(), closeTime)
		defer cancel()
		if s.http.Shutdown(rest) != nil {
			s.closing("HTTP", s.http.Close())
		}
	} else {
		s.closeListeners(true)
	}
	s.running.Wait()
	s.haltLoops()
	s.closeAudit()
	if s.host != nil {
		s.host.Close()
	}
	if s.members != nil {
		s.members.Close()
	}
	if s.State() == ops.Stopping {
		s.markStopped() // while the store still locks the folder
	}
	if s.store != nil {
		s.closing("the store", s.store.Close())
	}
	if s.timers != nil {
		s.timers.Close()
	}
}

// shutdown lets the protocols answer the requests in flight.
func (s *Server) shutdown(drain context.Context) {
	s.haltLinks(drain)
	if b := s.Broker(); b != nil {
		b.Groups.EndWaits()
		// Without a majority, pending requests end only when the broker fails them, so drain
		// the broker once drainTime is over.
		defer context.AfterFunc(drain, func() { b.Drain() })()
	}
	var all sync.WaitGroup
	for _, service := range s.services {
		all.Go(func() { service.Shutdown(drain) })
	}
	all.Wait()
}

// closing logs a failure to close something.
func (s *Server) closing(what string, err error) {
	if err != nil && !errors.Is(err, net.ErrClosed) {
		s.log.Warn("closing "+what, "error", err)
	}
}
