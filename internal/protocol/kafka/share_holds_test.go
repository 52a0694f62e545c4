package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/coordinator"
)

func TestShareGroupChangesTakeTurns(t *testing.T) {
	r := newShareRig(t)
	r.batches("abc")
	began, ended := make(chan func(error), 1), make(chan error, 1)
	r.broker.Groups.WhileShareGroupEmpty(nil, "g", coordinator.CreateGroup, func(finished func(error)) {
		began <- finished
	}, func(err error) { ended <- err })
	finish := <-began

	second := dial(t, r.address)
	req := &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}
	sent := second.send(req)
	r.is(r.beat("a", 0).ErrorCode, errCoordinatorLoadInProgress)

	failure := errors.New("the change has failed")
	finish(failure)
	r.is(<-ended, failure)
	r.is(second.receive(req, sent).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode, errNone)
	r.is(r.beat("a", 0).ErrorCode, errNone)
}
