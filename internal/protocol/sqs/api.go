package sqs

import (
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// action is a row of the table of operations.
type action struct {
	aws.Operation
	// needs is the required permission on the queue; 0 if the handler checks permissions
	// itself.
	needs access.Action
}

// actions returns the table.
func (s *service) actions() []action {
	return []action{
		at(s, "AddPermission", access.Alter, (*request).addPermission),
		free(s, "CancelMessageMoveTask", (*request).cancelMove),
		at(s, "ChangeMessageVisibility", access.Consume, (*request).changeVisibility),
		at(s, "ChangeMessageVisibilityBatch", access.Consume, (*request).changeVisibilityBatch),
		free(s, "CreateQueue", (*request).createQueue),
		at(s, "DeleteMessage", access.Consume, (*request).deleteMessage),
		at(s, "DeleteMessageBatch", access.Consume, (*request).deleteMessageBatch),
		at(s, "DeleteQueue", access.Delete, (*request).deleteQueue),
		at(s, "GetQueueAttributes", access.Describe, (*request).getQueueAttributes),
		free(s, "GetQueueUrl", (*request).getQueueURL),
		at(s, "ListDeadLetterSourceQueues", access.Describe, (*request).listSources),
		free(s, "ListMessageMoveTasks", (*request).listMoves),
		at(s, "ListQueueTags", access.Describe, (*request).listTags),
		free(s, "ListQueues", (*request).listQueues),
		at(s, "PurgeQueue", access.Consume, (*request).purgeQueue),
		at(s, "ReceiveMessage", access.Consume, (*request).receiveMessage),
		at(s, "RemovePermission", access.Alter, (*request).removePermission),
		at(s, "SendMessage", access.Produce, (*request).sendMessage),
		at(s, "SendMessageBatch", access.Produce, (*request).sendMessageBatch),
		at(s, "SetQueueAttributes", access.Alter, (*request).setQueueAttributes),
		free(s, "StartMessageMoveTask", (*request).startMove),
		at(s, "TagQueue", access.Alter, (*request).tagQueue),
		at(s, "UntagQueue", access.Alter, (*request).untagQueue),
	}
}

// The function at builds an operation on the queue that a request names.
func at[In, Out any, P interface {
	*In
	url() string
}](s *service, name string, needs access.Action, do func(*request, P) (*Out, error),
) action {
	return action{needs: needs, Operation: aws.On(name, func(c *aws.Call, in *In) (*Out, error) {
		r := &request{Call: c, service: s}
		if err := r.find(P(in).url(), needs); err != nil {
			return nil, err
		}
		out, err := do(r, in)
		return out, ofBroker(err)
	})}
}

// free returns an operation whose handler looks up its queues and checks permissions itself.
func free[In, Out any](s *service, name string, do func(*request, *In) (*Out, error)) action {
	return action{Operation: aws.On(name, func(c *aws.Call, in *In) (*Out, error) {
		out, err := do(&request{Call: c, service: s, tenant: c.Caller.Tenant}, in)
		return out, ofBroker(err)
	})}
}
