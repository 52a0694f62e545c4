package audit

import "context"

// An HTTP request is recorded by the outermost handler, which sees its status. Inner handlers
// determine the user and the target, and pass them outward through the request's context.

// Request is the audit entry of a request in progress. Only the request's goroutine may use it.
type Request struct {
	Entry
	// Recorded is set if the request has already been logged as a failed login.
	Recorded bool
}

type requestKey struct{}

// WithRequest returns a context in which RequestOf finds r.
func WithRequest(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestOf returns the audit entry of ctx's request. If the request is not audited, it returns
// a throwaway entry.
func RequestOf(ctx context.Context) *Request {
	if r, ok := ctx.Value(requestKey{}).(*Request); ok {
		return r
	}
	return new(Request)
}
