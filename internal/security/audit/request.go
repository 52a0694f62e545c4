package audit

import "context"

// An HTTP request is recorded by the outermost handler, which sees its status. Inner handlers
// learn who asks and about what, and pass that outward through the request's context.

// Request is the entry of a request under way. It belongs to the request's goroutine.
type Request struct {
	Entry
	// Recorded says that the request has its line already, as a failed login.
	Recorded bool
}

type requestKey struct{}

// WithRequest returns a context in which RequestOf finds r.
func WithRequest(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestOf returns the entry of the request that ctx belongs to. If the request is not
// audited, it returns one that nobody reads.
func RequestOf(ctx context.Context) *Request {
	if r, ok := ctx.Value(requestKey{}).(*Request); ok {
		return r
	}
	return new(Request)
}
