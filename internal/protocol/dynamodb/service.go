package dynamodb

import (
	"errors"
	"log/slog"
	"regexp"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// Options configures the service.
type Options struct {
	Broker *broker.Broker
	Access aws.Authorizer
	// Clock provides table creation times, and decides which rows have expired; default: the
	// system clock.
	Clock clock.Clock
	// Logger defaults to none.
	Logger *slog.Logger
}

func (o *Options) setDefaults() {
	if o.Clock == nil {
		o.Clock = clock.System()
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// New returns the service. A KCL lease table corresponds to a Kafka consumer group, so a table
// uses the permissions of the group with the same name.
func New(opts Options) aws.Service {
	o := &opts
	o.setDefaults()
	return aws.Service{
		Name: "dynamodb", Target: "DynamoDB_20120810", Namespace: "com.amazonaws.dynamodb.v20120810", Subset: subset,
		Refused: o.logRefusals(),
		Operations: []aws.Operation{
			on(o, "CreateTable", access.Consume, (*request).createTable),
			on(o, "DeleteItem", access.Consume, (*request).deleteItem),
			on(o, "DeleteTable", access.Delete, (*request).deleteTable),
			on(o, "DescribeContinuousBackups", access.Describe, (*request).describeContinuousBackups),
			on(o, "DescribeTable", access.Describe, (*request).describeTable),
			on(o, "DescribeTimeToLive", access.Describe, (*request).describeTimeToLive),
			on(o, "GetItem", access.Consume, (*request).getItem),
			aws.OnJSON("ListTables", o.listTables), // authorizes each table itself
			on(o, "ListTagsOfResource", access.Describe, (*request).listTagsOfResource),
			on(o, "PutItem", access.Consume, (*request).putItem),
			on(o, "Query", access.Consume, (*request).query),
			on(o, "Scan", access.Consume, (*request).scan),
			on(o, "TagResource", access.Consume, (*request).tagResource),
			on(o, "UntagResource", access.Consume, (*request).untagResource),
			on(o, "UpdateContinuousBackups", access.Consume, (*request).updateContinuousBackups),
			on(o, "UpdateItem", access.Consume, (*request).updateItem),
			on(o, "UpdateTable", access.Consume, (*request).updateTable),
			on(o, "UpdateTimeToLive", access.Consume, (*request).updateTimeToLive),
		},
	}
}

const subset = "Polylog has only the part of DynamoDB that the Kinesis Client Library needs."

// request is a request that is being carried out.
type request struct {
	*aws.Call
	*Options
	name string // of the table
}

// tableRef is how requests name their table.
type tableRef struct{ TableName string }

func (in *tableRef) table(*aws.Call) string { return in.TableName }

var validName = regexp.MustCompile(`^[a-zA-Z0-9_.-]{3,255}$`)

func (r *request) resource(table string) access.Resource {
	return access.Resource{Tenant: r.Caller.Tenant, Type: access.Group, Name: table}
}

// on returns an operation on the table that a request names.
func on[In, Out any, P interface {
	*In
	table(*aws.Call) string
}](o *Options, name string, needs access.Action, do func(*request, P) (*Out, error),
) aws.Operation {
	return aws.OnJSON(name, func(c *aws.Call, in *In) (*Out, error) {
		r := &request{Call: c, Options: o, name: P(in).table(c)}
		if !validName.MatchString(r.name) {
			return nil, errValidation.Say("A table must be of the caller's account, and its name must match %s.", validName)
		}
		if err := c.Authorize(o.Access, needs, r.resource(r.name)); err != nil {
			return nil, aws.ErrAccessDenied.Say("%v", err)
		}
		out, err := do(r, in)
		return out, ofBroker(err)
	})
}

// The errors of the service.
var (
	errValidation = &aws.Error{Type: "ValidationException"}
	errNotFound   = &aws.Error{Type: "ResourceNotFoundException"}
	errInUse      = &aws.Error{Type: "ResourceInUseException"}
	errLimit      = &aws.Error{Type: "LimitExceededException"}
	errThroughput = &aws.Error{Type: "ProvisionedThroughputExceededException"}
	errCondition  = &aws.Error{Type: "ConditionalCheckFailedException"}
)

// ofBroker maps an error of the broker. Others are left as they are.
func ofBroker(err error) error {
	switch {
	case errors.Is(err, item.ErrTooMany), errors.Is(err, broker.ErrItemsFull):
		return errLimit.Say("%v", err)
	case errors.Is(err, item.ErrChanged), errors.Is(err, broker.ErrBusy), errors.Is(err, broker.ErrNoRoom), errors.Is(err, broker.ErrDiskFull),
		errors.Is(err, broker.ErrMemoryLow):
		return errThroughput.Say("%v", err)
	case errors.Is(err, broker.ErrMirrored):
		return errValidation.Say("The table or item cannot be changed: %v", err)
	case errors.Is(err, broker.ErrNotLeader), errors.Is(err, broker.ErrUnknownFate),
		errors.Is(err, broker.ErrClosed), errors.Is(err, broker.ErrPromoting):
		return aws.ErrUnavailable.Say("%v", err)
	}
	return err
}
