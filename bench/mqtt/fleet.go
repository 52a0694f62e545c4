package mqtt

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
)

const (
	// Connecting is the number of devices that connect at a time. More would overflow Mosquitto's listen
	// backlog, and the load would measure the kernel's retransmission timer.
	Connecting = 100
	// broadcastTopic is the topic that all devices of a Broadcast subscribe to.
	broadcastTopic = "commands/all"
)

// Fleet is a number of devices, each with a connection and a will.
type Fleet struct {
	Addr       string
	Devices    int
	Persistent bool // sessions outlast their connections
	QoS        byte // of the subscriptions
	// Filter returns a device's subscription. If it is nil, the devices only publish.
	Filter func(device int) string
	// Limit bounds the time to connect all devices, and each wait for messages.
	Limit time.Duration

	conns []*conn
	drop  context.CancelFunc // drops the connections, including those that are being opened
}

// SameFilter is the Filter for Broadcast.
func SameFilter(int) string { return broadcastTopic }

// OwnFilter is the Filter for Reconnect.
func OwnFilter(device int) string { return fmt.Sprint("commands/", device) }

// Connect connects all devices, and subscribes those that have no session. Its latencies are the times from
// the start until each device was ready. Call Drop afterwards, even after an error.
func (f *Fleet) Connect(ctx context.Context) (load.Result, error) {
	ctx, f.drop = context.WithCancel(ctx)
	defer time.AfterFunc(f.Limit, f.drop).Stop()
	f.conns = make([]*conn, f.Devices)
	began, ready := time.Now(), load.NewHistogram()
	var failure error
	var mu sync.Mutex
	var wg sync.WaitGroup
	for first := range Connecting {
		wg.Go(func() {
			for i := first; i < f.Devices && ctx.Err() == nil; i += Connecting {
				err := f.connectDevice(ctx, i)
				mu.Lock()
				if err == nil {
					load.Record(ready, time.Since(began))
				} else if ctx.Err() == nil {
					failure = err
					f.drop()
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	n, took := ready.TotalCount(), time.Since(began).Seconds()
	if ctx.Err() != nil {
		return load.Result{}, fmt.Errorf("%d of %d devices were ready after %.0f s: %w",
			n, f.Devices, took, cmp.Or(failure, context.DeadlineExceeded))
	}
	return load.Result{Requests: n, Records: n, Seconds: took, Latency: load.Summarize(ready)}, nil
}

func (f *Fleet) connectDevice(ctx context.Context, i int) (err error) {
	flags := byte(willAtQoS1)
	if !f.Persistent {
		flags |= cleanSession
	}
	f.conns[i], err = dial(ctx, f.Addr, fmt.Sprint("device-", i), flags)
	if err != nil || f.Filter == nil || f.conns[i].resumed {
		return err
	}
	return f.conns[i].subscribe(f.Filter(i), f.QoS)
}

// Drop ends all connections without a DISCONNECT.
func (f *Fleet) Drop() {
	for _, c := range f.conns {
		if c != nil {
			c.drop()
		}
	}
	f.drop()
}

// within returns a context that ends after d and the fleet's Limit. If that time passes, the devices are dropped.
func (f *Fleet) within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, d+f.Limit)
	stop := context.AfterFunc(ctx, f.drop)
	return ctx, func() {
		stop()
		cancel()
	}
}

// receiveAll has each device receive one message.
func (f *Fleet) receiveAll(qos byte) error {
	for i, c := range f.conns {
		if _, err := c.receive(qos); err != nil {
			return fmt.Errorf("device %d: %w", i, err)
		}
	}
	return nil
}
