package mqtt

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/polylog-mq/polylog/bench/load"
)

// Publish has each connected device send a message at QoS 1, wait for the PUBACK, and repeat.
// Only the times of loop are used.
func (f *Fleet) Publish(ctx context.Context, loop load.Loop, sink Sink, onCount, onEnd func()) (load.Result, error) {
	ctx, cancel := f.within(ctx, loop.Warmup+loop.Duration)
	defer cancel()
	await, err := sink(ctx)
	if err != nil {
		return load.Result{}, err
	}
	packets := make([][]byte, f.Devices)
	for i := range packets {
		packets[i] = message(fmt.Sprint(readings, "/", i), 1)
	}
	var sent atomic.Int64
	loop.Workers, loop.Step = f.Devices, func(i int) (load.Step, error) {
		sent.Add(1)
		return step(1), f.conns[i].send(packets[i], 1)
	}
	r, err := loop.Run(ctx, onCount, onEnd)
	if err != nil {
		return r, err
	}
	return r, await(sent.Load())
}

func step(messages int) load.Step {
	return load.Step{Requests: messages, Records: messages, Bytes: messages * PayloadBytes}
}

// Broadcast publishes a message, waits until every connected device has it, and repeats. It counts
// deliveries. Only the times of loop are used.
func (f *Fleet) Broadcast(ctx context.Context, loop load.Loop, onCount, onEnd func()) (load.Result, error) {
	ctx, cancel := f.within(ctx, loop.Warmup+loop.Duration)
	defer cancel()
	publisher, err := dial(ctx, f.Addr, "", cleanSession)
	if err != nil {
		return load.Result{}, err
	}
	command := message(broadcastTopic, f.QoS)
	loop.Workers, loop.Step = 1, func(int) (load.Step, error) {
		err := publisher.send(command, f.QoS)
		if err == nil {
			err = f.receiveAll(f.QoS)
		}
		return step(f.Devices), err
	}
	return loop.Run(ctx, onCount, onEnd)
}

// Reconnect drops all connected devices at once, and measures Connect. onEnd runs when every will has also
// arrived. Each device must then receive a message, or publish one if it has no subscription.
func (f *Fleet) Reconnect(ctx context.Context, onCount, onEnd func()) (load.Result, error) {
	watching, stop := context.WithTimeout(ctx, 2*f.Limit)
	defer stop()
	watcher, err := subscriber(watching, f.Addr, willTopics+"+")
	if err != nil {
		return load.Result{}, err
	}
	wills := make(chan error, 1)
	go func() { wills <- f.awaitWills(watcher) }()
	onCount()
	f.Drop()
	r, err := f.Connect(ctx)
	if err != nil {
		return r, fmt.Errorf("reconnect: %w", err)
	}
	if err := <-wills; err != nil {
		return r, err
	}
	onEnd()
	if f.Filter == nil {
		return r, f.hearAll(ctx)
	}
	return r, f.reachAll(ctx)
}

func (f *Fleet) awaitWills(watcher *conn) error {
	for gone := map[string]bool{}; len(gone) < f.Devices; {
		topic, err := watcher.receive(1)
		if err != nil {
			return fmt.Errorf("%d of %d wills arrived: %w", len(gone), f.Devices, err)
		}
		gone[string(topic)] = true
	}
	return nil
}

// reachAll sends each device a message through its own subscription.
func (f *Fleet) reachAll(ctx context.Context) error {
	ctx, cancel := f.within(ctx, 0)
	defer cancel()
	publisher, err := dial(ctx, f.Addr, "", cleanSession)
	if err != nil {
		return err
	}
	var packets []byte
	for i := range f.Devices {
		packets = append(packets, message(f.Filter(i), 0)...)
	}
	if err := publisher.send(packets, 0); err != nil {
		return err
	}
	return f.receiveAll(0)
}

// hearAll has each device publish a message to one subscriber.
func (f *Fleet) hearAll(ctx context.Context) error {
	ctx, cancel := f.within(ctx, 0)
	defer cancel()
	await, err := Subscriber(f.Addr)(ctx)
	for i := 0; i < f.Devices && err == nil; i++ {
		err = f.conns[i].send(message(fmt.Sprint(readings, "/", i), 1), 0) // the PUBACK is not awaited
	}
	if err != nil {
		return err
	}
	return await(int64(f.Devices))
}
