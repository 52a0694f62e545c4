package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// bootstrap is a kmsg.Requestor that uses the first reachable bootstrap server. It works
// even if the servers advertise addresses that the client cannot reach.
//
// Each server has a client of its own. A client with several would take them in turn, and so
// keep waiting for one that is frozen or cut off.
type bootstrap []*kgo.Client

func (b bootstrap) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	for _, kafka := range b {
		resp, err = kafka.SeedBrokers()[0].Request(ctx, req)
		err = translate(err)
		if !errors.Is(err, ErrUnreachable) {
			break
		}
	}
	return resp, err
}

func (b bootstrap) close() {
	for _, kafka := range b {
		kafka.Close()
	}
}

// withPorts returns the addresses, with Kafka's usual port where they have none.
func withPorts(addresses []string) (complete []string) {
	for _, address := range addresses {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(address, "9092")
		}
		complete = append(complete, address)
	}
	return complete
}

// openBootstrap returns a client for each of o.Brokers. None has connected yet.
func (o *Options) openBootstrap() (seeds bootstrap, err error) {
	for _, address := range o.Brokers {
		kafka, err := o.open(address)
		if err != nil {
			seeds.close()
			return nil, err
		}
		seeds = append(seeds, kafka)
	}
	return seeds, nil
}

// firstToRespond returns the index of a server that responds. It asks the next one when a server has failed,
// or has been silent for headStart.
func (o Options) firstToRespond(ctx context.Context, seeds bootstrap) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs, finished := make([]error, len(seeds)), make(chan int, len(seeds))
	for asked, failed := 0, 0; failed < len(seeds); {
		var next <-chan time.Time
		if i := asked; i < len(seeds) {
			go func() {
				errs[i] = o.greet(ctx, seeds[i].SeedBrokers()[0], o.Brokers[i])
				finished <- i
			}()
			asked, next = asked+1, time.After(headStart)
		}
		select {
		case <-next:
		case i := <-finished:
			if errs[i] == nil {
				return i, nil
			}
			failed++
		}
	}
	return 0, cmp.Or(ctx.Err(), errors.Join(errs...))
}

// greet returns nil if a server responds within the timeout.
func (o *Options) greet(ctx context.Context, server *kgo.Broker, address string) error {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	_, err := server.Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if timedOut(err) {
		err = &connectionError{
			address: address,
			err:     fmt.Errorf("no response within %s: the server is stalled, or this is not a Kafka port", o.Timeout),
		}
	}
	if err == nil {
		return nil
	}
	err = translateAt(address, err)
	if o.User == "" && errors.Is(err, io.EOF) {
		// A server that needs a login answers ApiVersions, and closes the connection at any other request.
		if _, failed := server.Request(ctx, kmsg.NewPtrApiVersionsRequest()); failed == nil {
			return fmt.Errorf("%s: %w", address, ErrLoginRequired)
		}
	}
	return err
}
