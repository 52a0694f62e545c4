package api

import (
	"cmp"
	"math"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

func queueRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/queues", "List queues", listQueues).needs(listsVisible),
		withResult("GET /v1/queues/{name}", "Describe a queue", getQueue).needs("describe on the queue"),
		withBodyAndResult("PUT /v1/queues/{name}", "Declare a queue, which survives a restart only if durable is true", putQueue).
			needs("create on the queue; for a dead-letter target, read on the queue and write on the target"),
		withBodyAndResult("PATCH /v1/queues/{name}", "Change a queue's settings", changeQueue).
			needs("alter on the queue; for a dead-letter target, read on the queue and write on the target"),
		withResult("DELETE /v1/queues/{name}", "Delete a queue", deleteQueue,
			flagParam("if-unused", "Fail if the queue has consumers."), flagParam("if-empty", "Fail if the queue has messages."), permanentParam()).
			trashing().needs("delete on the queue"),
		withResult("POST /v1/queues/{name}/purge", "Delete a queue's ready messages", purgeQueue,
			flagParam("all", "Also delete the messages that are in flight, scheduled or being dead-lettered.")).needs("read on the queue"),
		withResult("POST /v1/queues/{name}/peek", "Show a queue's oldest messages, and change nothing", peekQueue,
			numberParam("max", "The most messages to return. The default is 10."), numberParam("from", "Skip the messages before this offset.")).
			needs("read on the queue"),
		withBodyAndResult("POST /v1/queues/{name}/redrive", "Move messages to another queue", redriveQueue).
			needs("read on the queue and write on the destination"),
		withResult("GET /v1/operations", "List the running and recent redrives of all nodes", listOperations).
			mayBePartial().needs("read on a redrive's queue for it to be listed"),
		plain("POST /v1/operations/{name}/pause", "Pause a redrive", setOperationState(apitypes.OperationPaused)).
			needs("read on the redrive's queue"),
		plain("POST /v1/operations/{name}/resume", "Resume a redrive", setOperationState(apitypes.OperationRunning)).
			needs("read on the redrive's queue"),
		plain("POST /v1/operations/{name}/stop", "Stop a redrive", setOperationState(apitypes.OperationStopped)).
			needs("read on the redrive's queue"),
	}
}

func listQueues(c *call) ([]apitypes.Queue, error) { return c.ops.Queues(c.Context()) }

func getQueue(c *call) (apitypes.Queue, error) { return c.ops.Queue(c.Context(), c.name()) }

func putQueue(c *call, n apitypes.NewQueue) (apitypes.Queue, error) {
	q, created, err := c.ops.DeclareQueue(c.Context(), c.name(), &n)
	c.existed = err == nil && !created
	return q, err
}

func changeQueue(c *call, change apitypes.QueueChange) (apitypes.Queue, error) {
	return c.ops.ChangeQueue(c.Context(), c.name(), change.Settings)
}

func deleteQueue(c *call) (n apitypes.Count, err error) {
	ifUnused, errUnused := c.flag("if-unused")
	ifEmpty, errEmpty := c.flag("if-empty")
	permanent, errPermanent := c.permanent()
	err = cmp.Or(errUnused, errEmpty, errPermanent)
	if err == nil {
		n, err = c.ops.DeleteQueue(c.Context(), c.name(), ifUnused, ifEmpty, permanent)
		c.reportTrash(n.Trash)
	}
	return n, err
}

func purgeQueue(c *call) (apitypes.Purged, error) {
	switch all, err := c.flag("all"); {
	case err != nil:
		return apitypes.Purged{}, err
	case all:
		return c.ops.EmptyQueue(c.Context(), c.name())
	}
	return c.ops.PurgeQueue(c.Context(), c.name())
}

func peekQueue(c *call) ([]apitypes.Message, error) {
	limit, errLimit := c.number("max", 10, 1, maxPeek)
	from, errFrom := c.number("from", 0, 0, math.MaxInt64)
	if err := cmp.Or(errLimit, errFrom); err != nil {
		return nil, err
	}
	return c.ops.PeekQueue(c.Context(), c.name(), record.Offset(from), int(limit))
}

func redriveQueue(c *call, r apitypes.Redrive) (apitypes.Count, error) {
	n, err := c.ops.Redrive(c.Context(), c.name(), &r)
	return apitypes.Count{Messages: n}, err
}

func listOperations(c *call) ([]apitypes.Operation, error) {
	all, missing := c.ops.Operations(c.Context())
	apitypes.SetMissingNodes(c.w.Header().Set, missing.Nodes())
	return all, nil
}

func setOperationState(state string) func(*call) error {
	return func(c *call) error { return c.ops.SetOperationState(c.Context(), c.name(), state) }
}
