package sqs

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// legacy is the prefix of most error codes in the Query protocol.
const legacy = "AWS.SimpleQueueService."

// The errors of the service. Words are Amazon's where clients are known to look at
// them.
var (
	errNoQueue = &aws.Error{
		Type: "QueueDoesNotExist", Code: legacy + "NonExistentQueue",
		Message: "The specified queue does not exist.", InQuery: "The specified queue does not exist for this wsdl version.",
	}
	errQueueExists   = &aws.Error{Type: "QueueNameExists", Code: "QueueAlreadyExists"}
	errDeletedLately = &aws.Error{
		Type:    "QueueDeletedRecently",
		Code:    legacy + "QueueDeletedRecently",
		Message: "You must wait 60 seconds after deleting a queue before you can create another with the same name.",
	}
	errPurgedLately = &aws.Error{Type: "PurgeQueueInProgress", Code: legacy + "PurgeQueueInProgress", Status: 403}
	errUnsupported  = &aws.Error{Type: "UnsupportedOperation", Code: legacy + "UnsupportedOperation"}
	errEmptyBatch   = &aws.Error{Type: "EmptyBatchRequest", Code: legacy + "EmptyBatchRequest"}
	errLongBatch    = &aws.Error{Type: "BatchRequestTooLong", Code: legacy + "BatchRequestTooLong"}
	errManyEntries  = &aws.Error{Type: "TooManyEntriesInBatchRequest", Code: legacy + "TooManyEntriesInBatchRequest"}
	errSameEntryID  = &aws.Error{Type: "BatchEntryIdsNotDistinct", Code: legacy + "BatchEntryIdsNotDistinct"}
	errEntryID      = &aws.Error{
		Type:    "InvalidBatchEntryId",
		Code:    legacy + "InvalidBatchEntryId",
		Message: "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at most 80 letters long.",
	}
	errAttributeName  = &aws.Error{Type: "InvalidAttributeName"}
	errAttributeValue = &aws.Error{Type: "InvalidAttributeValue"}
	errContents       = &aws.Error{Type: "InvalidMessageContents", Message: sqsmessage.InvalidCharacters}
	errHandle         = &aws.Error{Type: "ReceiptHandleIsInvalid", Status: 404}
	errNoResource     = &aws.Error{Type: "ResourceNotFoundException", Status: 404}
	errOverLimit      = &aws.Error{Type: "OverLimit", Status: 403}
	errThrottled      = &aws.Error{Type: "RequestThrottled", Status: 403, Receiver: true}

	errValue   = &aws.Error{Type: "InvalidParameterValueException", Code: "InvalidParameterValue"}
	errMissing = &aws.Error{Type: "MissingRequiredParameterException", Code: "MissingParameter"}
)

// missing says that a parameter is not there.
func missing(parameter string) *aws.Error {
	return errMissing.Say("The request must contain the parameter %s.", parameter)
}

// invalid says why a parameter cannot have a value.
func invalid(parameter string, value any, reason string) *aws.Error {
	return errValue.Say("Value %v for parameter %s is invalid. Reason: %s", value, parameter, reason)
}

// ofBroker maps broker errors to SQS errors. Others are returned unchanged, and reported as
// internal failures.
func ofBroker(err error) error {
	for _, x := range [...]struct {
		is  error
		say *aws.Error
	}{
		{broker.ErrUnknownQueue, errNoQueue},
		{broker.ErrUnknownTenant, errNoQueue},
		{broker.ErrInvalidTopic, errValue},
		{broker.ErrInvalidArgument, errValue},
		{broker.ErrPolicy, errOverLimit},
		{broker.ErrLocked, errUnsupported},
		{broker.ErrNotQueue, errUnsupported},
		{broker.ErrNotEquivalent, errQueueExists},
		{broker.ErrTooLarge, errValue},
		{broker.ErrListTooLarge, errValue},
		{broker.ErrInvalidRecord, errValue},
		{broker.ErrInvalidTimestamp, errValue},
		{broker.ErrResting, errUnsupported},
		{broker.ErrMirrored, errUnsupported},
		{broker.ErrPromoting, aws.ErrUnavailable},
		{broker.ErrRejected, errThrottled},
		{broker.ErrBusy, errThrottled},
		{broker.ErrDiskFull, errThrottled},
		{broker.ErrNoRoom, errThrottled},
		{broker.ErrMemoryLow, errThrottled},
		{broker.ErrNotLeader, aws.ErrUnavailable},
		{broker.ErrUnknownFate, aws.ErrUnavailable},
		{broker.ErrClosed, aws.ErrUnavailable},
		{broker.ErrBucket, aws.ErrUnavailable},
		{broker.ErrDamaged, aws.ErrInternal},
		{broker.ErrMalformed, aws.ErrInternal},
		{access.ErrDenied, aws.ErrAccessDenied},
	} {
		if errors.Is(err, x.is) {
			if x.say.Message != "" {
				return x.say
			}
			return x.say.Say("%s", err.Error())
		}
	}
	return err
}
