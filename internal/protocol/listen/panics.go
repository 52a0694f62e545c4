package listen

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"sync/atomic"
)

// PanicMessage is what Recover logs.
const PanicMessage = "recovered from a panic"

var panics atomic.Int64

// Panics returns how many panics Recover has caught in this process.
func Panics() int64 { return panics.Load() }

// Recover wraps a handler so that its panics are logged as errors and counted; net/http
// would log them like a client's mistake. The response is aborted, as net/http does.
func Recover(h http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			p := recover()
			if p == nil {
				return
			}
			if err, _ := p.(error); !errors.Is(err, http.ErrAbortHandler) {
				panics.Add(1)
				// The query is left out: it may hold a signature or a token.
				log.Error(PanicMessage, "method", r.Method, "path", r.URL.Path, "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			}
			panic(http.ErrAbortHandler)
		}()
		h.ServeHTTP(w, r)
	})
}
