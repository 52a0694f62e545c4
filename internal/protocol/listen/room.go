package listen

import (
	"log/slog"
	"math"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Room is a connection limit, shared by several gates. It is safe for concurrent use.
type Room struct {
	limit  int64
	taken  atomic.Int64
	warned atomic.Bool // the warning about the limit was logged
}

// NewRoom returns room for limit connections.
func NewRoom(limit int64) *Room { return &Room{limit: limit} }

// Clients returns the process-wide limit for clients of all protocols. It stays below
// the open-file limit (ulimit -n), because the log fails permanently if it cannot open
// a file.
var Clients = sync.OnceValue(func() *Room {
	clients, _ := splitLimits(OpenFiles(), debug.SetMemoryLimit(-1)) // -1 only reads the limit
	return NewRoom(clients)
})

// MaxHTTP returns the limit on HTTP connections. It is separate from Clients, so that a
// full server can still be inspected.
func MaxHTTP() int64 {
	_, web := splitLimits(OpenFiles(), math.MaxInt64)
	return web
}

// splitLimits computes the limits for protocol clients and for HTTP connections. It starts from
// the open-file limit, less reservedFiles, and from the collector's limit in bytes. That is nine
// tenths of a container's memory, of which idle clients may use half.
func splitLimits(files, memory int64) (clients, web int64) {
	most := min(maxClients, memory/9*5/idleBytes)
	if files == 0 {
		return min(unknownClients, most), maxHTTP
	}
	free := max(files-reservedFiles, files/4)
	web = min(free/8, maxHTTP)
	return min(free-web, most), web
}

// Limit returns how many connections there may be.
func (r *Room) Limit() int64 { return r.limit }

// Full reports whether the next connection will be refused.
func (r *Room) Full() bool { return r.taken.Load() >= r.limit }

// Watch returns a function for http.Server.ConnState that closes new connections while the
// limit is reached.
func (r *Room) Watch(log *slog.Logger) func(net.Conn, http.ConnState) {
	var refused sync.Map // of net.Conn
	return func(nc net.Conn, is http.ConnState) {
		switch is {
		case http.StateNew:
			if !r.acquire(log) {
				refused.Store(nc, nil)
				_ = nc.Close()
			}
		case http.StateClosed, http.StateHijacked:
			if _, was := refused.LoadAndDelete(nc); !was {
				r.release()
			}
		}
	}
}

// acquire acquires a slot, if one is free. It logs the first refusal, and another only
// after usage has dropped below 90 %.
func (r *Room) acquire(log *slog.Logger) bool {
	if r.taken.Add(1) <= r.limit {
		return true
	}
	r.taken.Add(-1)
	if !r.warned.Swap(true) {
		log.Warn("refusing clients: there are as many connections as the limits of open files (ulimit -n) and of memory allow",
			"connections", r.limit, "open files", OpenFiles())
	}
	return false
}

// release releases a slot.
func (r *Room) release() {
	if r.taken.Add(-1) < r.limit-r.limit/10 && r.warned.Load() {
		r.warned.Store(false)
	}
}
