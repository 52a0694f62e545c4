package sns

import (
	"errors"
	"net/http"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

// The errors of the service. Words are Amazon's where clients are known to look at them.
var (
	errNoTopic        = &aws.Error{Type: "NotFound", Status: http.StatusNotFound, Message: "Topic does not exist"}
	errNoSubscription = errNoTopic.Say("Subscription does not exist")
	errNoResource     = &aws.Error{Type: "ResourceNotFound", Status: http.StatusNotFound, Message: "Resource does not exist"}
	errParameter      = &aws.Error{Type: "InvalidParameter"}
	errValue          = &aws.Error{Type: "ParameterValueInvalid"}
	// errDenied has the type by which the audit log and the hints for clients without a key
	// recognize a denial.
	errDenied    = &aws.Error{Type: aws.ErrAccessDenied.Type, Code: "AuthorizationError", Status: http.StatusForbidden}
	errState     = &aws.Error{Type: "InvalidState"}
	errThrottled = &aws.Error{Type: "Throttled", Status: http.StatusTooManyRequests, Receiver: true}

	errManyTags          = &aws.Error{Type: "TagLimitExceeded", Message: "Could not complete request: tag quota of per resource exceeded"}
	errManyTopics        = &aws.Error{Type: "TopicLimitExceeded", Status: http.StatusForbidden}
	errManySubscriptions = &aws.Error{Type: "SubscriptionLimitExceeded", Status: http.StatusForbidden}
	errManyFilters       = &aws.Error{Type: "FilterPolicyLimitExceeded", Status: http.StatusForbidden}

	errEmptyBatch  = &aws.Error{Type: "EmptyBatchRequest", Message: "The batch request doesn't contain any entries."}
	errManyEntries = &aws.Error{Type: "TooManyEntriesInBatchRequest", Message: "The batch request contains more entries than permissible."}
	errSameEntryID = &aws.Error{Type: "BatchEntryIdsNotDistinct", Message: "Two or more batch entries in the request have the same Id."}
	errEntryID     = &aws.Error{
		Type:    "InvalidBatchEntryId",
		Message: "A batch entry's Id has 1 to 80 letters, digits, hyphens and underscores.",
	}
	errLongBatch = &aws.Error{Type: "BatchRequestTooLong"}
)

// invalid says why a parameter is refused.
func invalid(format string, args ...any) *aws.Error {
	return errParameter.Say("Invalid parameter: "+format, args...)
}

// brokerErrors maps the broker's errors to the service's. The first match counts.
var brokerErrors = [...]struct {
	is  error
	say *aws.Error
}{
	{sns.ErrTooManyTags, errManyTags},
	{sns.ErrTooManyFilters, errManyFilters},
	{broker.ErrPolicy, errManySubscriptions},
	{broker.ErrUnknownExchange, errNoTopic},
	{broker.ErrUnknownTenant, errNoTopic},
	{broker.ErrUnknownSubscription, errNoSubscription},
	{broker.ErrInvalidArgument, errParameter},
	{broker.ErrInvalidName, errParameter},
	{broker.ErrReserved, errParameter},
	{broker.ErrNotEquivalent, errParameter},
	{broker.ErrLocked, errParameter},
	{broker.ErrTooLarge, errParameter},
	{broker.ErrListTooLarge, errParameter},
	{broker.ErrInvalidRecord, errParameter},
	{broker.ErrInvalidTimestamp, errParameter},
	{broker.ErrUpgradeUnfinished, errState},
	{broker.ErrResting, errState},
	{broker.ErrNoMoreIDs, errState},
	{broker.ErrMirrored, errState},
	{broker.ErrBusy, errThrottled},
	{broker.ErrDiskFull, errThrottled},
	{broker.ErrNoRoom, errThrottled},
	{broker.ErrMemoryLow, errThrottled},
	{broker.ErrUnknownQueue, aws.ErrUnavailable}, // deleted during a publish; a retry no longer routes to it
	{broker.ErrResharded, aws.ErrUnavailable},
	{broker.ErrPromoting, aws.ErrUnavailable},
	{broker.ErrNotLeader, aws.ErrUnavailable},
	{broker.ErrUnknownFate, aws.ErrUnavailable},
	{broker.ErrClosed, aws.ErrUnavailable},
	{broker.ErrBucket, aws.ErrUnavailable},
	{broker.ErrDamaged, aws.ErrInternal},
}

// ofBroker translates a broker's error. Others are returned unchanged.
func ofBroker(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*sqsmessage.AttributeError](err); ok {
		return errValue.Say("%s", err)
	}
	if e, ok := errors.AsType[*sns.ParameterError](err); ok {
		return invalid("%s Reason: %s", e.Parameter, e)
	}
	if errors.Is(err, broker.ErrRejected) {
		return errThrottled.Say("%s. Retry when its consumers have caught up, or raise its maximum length.", err)
	}
	for _, x := range brokerErrors {
		switch {
		case !errors.Is(err, x.is):
		case x.say.Message != "":
			return x.say
		case x.say == errParameter:
			return invalid("%s", err)
		default:
			return x.say.Say("%s", err)
		}
	}
	return err
}
