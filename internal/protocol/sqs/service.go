package sqs

import (
	"net/url"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Authorizer checks the permissions of every operation. Authorize returns nil if the principal
// may perform action a on resource r.
type Authorizer interface {
	Authorize(who access.Principal, a access.Action, r access.Resource) error
}

// Options configures the service.
type Options struct {
	Engine Engine
	Access Authorizer
	Clock  clock.Clock
	// Pauses enables Amazon's one-minute cooldowns between purges of a queue, and before a
	// deleted queue's name can be reused.
	Pauses bool
}

// service carries out the operations.
type service struct {
	Options
	engine  Engine
	purged  *pauses
	deleted *pauses
}

// New returns the service.
func New(opts Options) aws.Service {
	if opts.Clock == nil {
		opts.Clock = clock.System()
	}
	s := &service{Options: opts, engine: opts.Engine, purged: newPauses(opts.Clock), deleted: newPauses(opts.Clock)}
	out := aws.Service{
		Name: "sqs", Target: "AmazonSQS", Namespace: "com.amazonaws.sqs", XMLNamespace: "http://queue.amazonaws.com/doc/2012-11-05/",
		Version: "2012-11-05",
	}
	for _, a := range s.actions() {
		out.Operations = append(out.Operations, a.Operation)
	}
	return out
}

// request is a request that is being carried out.
type request struct {
	*aws.Call
	*service
	// queue and tenant are the request's target; queue is nil until it is looked up.
	queue  Queue
	tenant string
}

// allowed returns nil if the caller may do something to a queue of the request's
// tenant.
func (r *request) allowed(a access.Action, name string) error {
	err := r.Authorize(r.Access, a, access.Resource{Tenant: r.tenant, Type: access.Topic, Name: name})
	if err != nil {
		return aws.ErrAccessDenied.Say("Access to the resource %s is denied.", r.urlOf(name))
	}
	return nil
}

// urlOf returns a queue's URL, with the host name that the client used.
func (r *request) urlOf(name string) string {
	return r.Origin + "/" + url.PathEscape(aws.AccountOf(r.tenant)) + "/" + url.PathEscape(name)
}

// parseURL returns what the URL of a queue means: its last two parts are the account and
// the name. A name alone is a queue of the caller.
func parseURL(text, account string) (tenant, name string, ok bool) {
	path := text
	if _, rest, found := strings.Cut(text, "://"); found {
		_, path, _ = strings.Cut(rest, "/")
	}
	parts := strings.Split(strings.Trim(path, "/"), "/")
	name, err := url.PathUnescape(parts[len(parts)-1])
	if err != nil || name == "" {
		return "", "", false
	}
	if len(parts) > 1 {
		if account, err = url.PathUnescape(parts[len(parts)-2]); err != nil {
			return "", "", false
		}
	}
	return aws.TenantOf(account), name, true
}

// find looks up the request's queue by its URL, or else by the request path, and checks the
// given permission.
func (r *request) find(queueURL string, need access.Action) error {
	if queueURL == "" && r.Path != "/" {
		queueURL = r.Path
	}
	if queueURL == "" {
		return missing("QueueUrl")
	}
	tenant, name, ok := parseURL(queueURL, r.Account)
	if !ok {
		return errNoQueue
	}
	r.tenant = tenant
	if err := r.allowed(need, name); err != nil {
		return err
	}
	r.queue = r.lookup(tenant, name)
	if r.queue == nil {
		return r.noQueue(name)
	}
	return nil
}

// noQueue returns the error for a name that lookup has not found. It keeps Amazon's words, which clients match.
func (r *request) noQueue(name string) error {
	if r.engine.Partitions(r.tenant, name) <= 1 {
		return errNoQueue
	}
	const reason = " The topic of this name has several partitions, and SQS can use only a topic with one. Let a SQL query copy it into a queue."
	e := *errNoQueue
	e.Message, e.InQuery = e.Message+reason, e.InQuery+reason
	return &e
}

// byARN returns the queue that an ARN names, nil if there is none.
func (r *request) byARN(text string) (Queue, error) {
	tenant, name, ok := parseARN(text)
	if !ok {
		return nil, errValue.Say("You must use this format to specify an ARN: arn:<partition>:<service>:<region>:<account-id>:<resource-id>")
	}
	return r.lookup(tenant, name), nil
}

// lookup returns a queue, or nil if the cluster has none of this name.
func (r *request) lookup(tenant, name string) (q Queue) {
	r.Find(func() bool { q = r.engine.Queue(tenant, name); return q != nil })
	return q
}

// now returns the time in ms since the Unix epoch.
func (s *service) now() int64 { return s.Clock.Now().UnixMilli() }
