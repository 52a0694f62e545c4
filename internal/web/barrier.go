package web

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/web/api"
	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

// withBarrier makes a cluster node wait until its metadata is current (the metadata barrier)
// before h handles a request about definitions. If the node cannot reach a majority, changes
// fail with 503. Reads are then served from the local replica, since operators need them most
// in an outage. A read that would report an object or user as unknown gets 503 instead.
func withBarrier(n ops.Node, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n.State() != ops.Serving || !usesDefinitions(r) {
			h.ServeHTTP(w, r)
			return
		}
		var err error
		reads := r.Method == http.MethodGet || r.Method == http.MethodHead
		if reads {
			err = admitRead(r.Context(), n.Broker())
		} else {
			err = admit(n.Broker(), func() bool { return listen.AwaitAbandoned(r) })
		}
		switch {
		case err == nil:
			h.ServeHTTP(w, r)
		case errors.Is(err, broker.ErrUnavailable) && reads:
			h.ServeHTTP(&unconfirmed{ResponseWriter: w, request: r, why: err}, r)
		case errors.Is(err, broker.ErrAbandoned):
			w.WriteHeader(http.StatusServiceUnavailable) // the client has disconnected
		default:
			unavailable(w, r, err)
		}
	})
}

func admit(b *broker.Broker, gone func() bool) error {
	if err := b.AdmitRequest(gone); err != nil {
		return err
	}
	return b.AdmitChange(record.MetadataShard, gone)
}

// readBarrierTime is how long a read waits for the metadata barrier. It outlasts an election, and
// leaves a list time to find the silent shards before the command line gives up after 10 s.
const readBarrierTime = 5 * time.Second

// admitRead is admit for a request that changes nothing, and so cannot take effect too late.
func admitRead(ctx context.Context, b *broker.Broker) error {
	if !b.Replicated(record.MetadataShard) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readBarrierTime)
	defer cancel()
	err := broker.AwaitContext(ctx, func(done func(error)) {
		go func() { done(admit(b, func() bool { return false })) }()
	})
	if err != nil && ctx.Err() != nil {
		return shard.UnavailableError(false)
	}
	return err
}

// usesDefinitions reports whether a request must wait for the metadata barrier. Cluster status,
// health and debug requests never wait.
func usesDefinitions(r *http.Request) bool {
	path := r.URL.Path
	for _, prefix := range [...]string{
		"/v1/cluster", "/v1/node", "/v1/health", "/v1/debug/", "/v1/openapi.yaml", "/api/health/", "/api/nodes",
	} {
		if strings.HasPrefix(path, prefix) {
			return false
		}
	}
	return strings.HasPrefix(path, "/v1/") || strings.HasPrefix(path, "/api/") || changes(r)
}

// unavailable answers 503 in the format of the request's API.
func unavailable(w http.ResponseWriter, r *http.Request, why error) {
	switch {
	case strings.HasPrefix(r.URL.Path, "/api/"):
		rabbitapi.Unavailable(w, why)
	case strings.HasPrefix(r.URL.Path, "/v1/"):
		api.Unavailable(w, why)
	default:
		http.Error(w, why.Error(), http.StatusServiceUnavailable)
	}
}

// unconfirmed is a ResponseWriter that replaces the statuses 404 and 401 with 503, because the
// node's definitions may be outdated.
type unconfirmed struct {
	http.ResponseWriter
	request  *http.Request
	why      error
	replaced bool
}

// WriteHeader implements http.ResponseWriter.
func (u *unconfirmed) WriteHeader(status int) {
	u.replaced = status == http.StatusNotFound || status == http.StatusUnauthorized
	if !u.replaced {
		u.ResponseWriter.WriteHeader(status)
		return
	}
	u.Header().Del("Content-Length")
	u.Header().Del("WWW-Authenticate")
	unavailable(u.ResponseWriter, u.request, u.why)
}

// Write implements http.ResponseWriter.
func (u *unconfirmed) Write(b []byte) (int, error) {
	if u.replaced {
		return len(b), nil
	}
	return u.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (u *unconfirmed) Unwrap() http.ResponseWriter { return u.ResponseWriter }
