package aws

import (
	"context"
	"reflect"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// Service is one of Amazon's services.
type Service struct {
	// Name is that in signatures and ARNs: sqs.
	Name string
	// Target stands before the operation in X-Amz-Target: AmazonSQS.
	Target string
	// Namespace stands before the types of errors in JSON 1.0: com.amazonaws.sqs.
	Namespace string
	// XMLNamespace is that of answers in XML; "" if the service does not speak Query.
	XMLNamespace string
	// Subset is a sentence for clients that says which part of the service there is, "" if
	// it is whole.
	Subset string
	// CBOR says that it speaks that beside JSON.
	CBOR       bool
	Operations []Operation
}

// Operation is one of a service. On, Direct or OnJSON makes it.
type Operation struct {
	Name string
	// Input and Output describe the request and the answer; nil with OnJSON.
	Input, Output *Shape
	run           func(c *Call, read func(*Shape, reflect.Value) error) (reflect.Value, error)
	// direct stands in place of run if the operation writes its answer itself.
	direct func(*exchange) error
}

// On returns the operation of a name that do carries out. It may be called from any
// number of goroutines. What it is given is its own until it returns; what it returns
// is encoded before the next request is. An error that is no *Error is the server's
// own trouble.
func On[In, Out any](name string, do func(*Call, *In) (*Out, error)) Operation {
	op := Operation{Name: name, Input: ShapeOf[In](), Output: ShapeOf[Out]()}
	op.run = func(c *Call, read func(*Shape, reflect.Value) error) (reflect.Value, error) {
		in := new(In)
		if err := read(op.Input, reflect.ValueOf(in).Elem()); err != nil {
			return reflect.Value{}, err
		}
		out, err := do(c, in)
		if err != nil {
			return reflect.Value{}, err
		}
		return reflect.ValueOf(out).Elem(), nil
	}
	return op
}

// Call is a request that is being carried out.
type Call struct {
	// Context is done when nobody waits for the answer any more, or the server stops:
	// an operation that waits for something to happen then answers.
	Context context.Context //nolint:containedctx // it lives as long as the request
	// Caller is who asks, in the tenant of the account.
	Caller access.Principal
	// Account is the number of the caller's account, and Key the id of the access key
	// that was used, "" for none.
	Account, Key string
	// Region is the one that the request was signed for.
	Region string
	// Origin is the scheme, host and port by which the client knows the server, and
	// Path the one that it asked for.
	Origin, Path string
	// RequestID names the request in logs.
	RequestID string
	// TraceID is the header X-Amzn-Trace-Id, "" if there is none.
	TraceID string
	// Query says that the request is in Query, whose clients know other errors.
	Query bool

	// The latest permission that was denied, and the latest granted one that changes
	// definitions; see Authorize.
	denied, change question

	exchange *exchange // for the memory of the answer
	// definitions is nil once Find has passed the metadata barrier; unconfirmed is why that failed.
	definitions Definitions
	unconfirmed error
}

// DefaultAccount is the account of the default tenant.
const DefaultAccount = "000000000000"

// defaultRegion is that of requests without a signature.
const defaultRegion = "us-east-1"

// TenantOf returns the tenant of an account. An account is a tenant of its name.
func TenantOf(account string) string {
	if account == DefaultAccount {
		return ""
	}
	return account
}

// AccountOf returns the account of a tenant, which may be named "/" as well as "".
func AccountOf(tenant string) string {
	if tenant == "" || tenant == "/" {
		return DefaultAccount
	}
	return tenant
}
