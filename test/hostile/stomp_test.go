package hostile

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
	"github.com/polylog-mq/polylog/test/harness"
)

const stompConnect = "CONNECT|accept-version:1.2"

type stompClient struct {
	base
	*stompclient.Client
}

func stompSend(size int) string {
	return fmt.Sprintf("SEND|destination:/queue/stomp-trips|content-length:%d||%s", size, make([]byte, size))
}

func connectSTOMP(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	c := &stompClient{base{ctx, t, s}, stompclient.Connect(t, s.Address("stomp"))}
	c.must(c.SetDeadline(time.Now().Add(giveUpTime)))
	c.Ask("SUBSCRIBE|id:1|destination:/queue/stomp-trips|receipt:1", "RECEIPT")
	return c
}

func (c *stompClient) roundTrip(size int) error {
	return cameBack(size, len(c.Ask(stompSend(size), "MESSAGE").Body))
}

func (*stompClient) unfinishedRequest() []byte {
	return unfinished(stompclient.Encode(stompConnect, stompSend(largeBytes)))
}

func (c *stompClient) largeAnswer() []byte {
	connectAMQP(c.ctx, c.t, c.s).largeAnswer() // fills the stream
	return stompclient.Encode(stompConnect, "SUBSCRIBE|id:1|ack:client|prefetch-count:100|x-stream-offset:first|destination:/amq/queue/"+bait)
}
