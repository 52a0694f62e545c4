//go:build linux

package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	amqp10 "github.com/Azure/go-amqp"
)

// secondPacker names the AMQP 1.0 worker, which shares the queue packing with the 0-9-1 worker.
const secondPacker = "packing over AMQP 1.0"

// errUnconfirmed is the result of an outcome that was sent: the server does not confirm its commit.
var errUnconfirmed = errors.New("the outcome is not confirmed")

func (w *world) workAMQP10(ctx context.Context) error {
	setup, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	conn, err := amqp10.Dial(setup, "amqps://"+dispatchTeam+":"+password+"@"+w.anyNode().tls["amqp"],
		&amqp10.ConnOptions{TLSConfig: w.authority.Client()})
	if err != nil {
		return err
	}
	defer conn.Close()
	session, err := conn.NewSession(setup, nil)
	if err != nil {
		return err
	}
	receiver, err := session.NewReceiver(setup, "/queues/packing", &amqp10.ReceiverOptions{Credit: 4})
	if err != nil {
		return err
	}
	for {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		settle := func() error { return cmp.Or(receiver.AcceptMessage(ctx, m), errUnconfirmed) }
		retry := func() error {
			return cmp.Or(receiver.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true}), errUnconfirmed)
		}
		if err := w.handle("packing", string(m.GetData()), !m.Header.FirstAcquirer, settle, retry); !errors.Is(err, errUnconfirmed) {
			return err
		}
		w.amqp10Deliveries.Add(1)
	}
}

// awaitSecondPacker waits until the AMQP 1.0 worker has handled another delivery. The other worker would hide its absence.
func (w *world) awaitSecondPacker() {
	before := w.amqp10Deliveries.Load()
	w.await(func() error {
		if w.amqp10Deliveries.Load() == before {
			return fmt.Errorf("%s gets no notices; the latest error: %v", secondPacker, w.workers.latestFailure(secondPacker))
		}
		return nil
	})
}
