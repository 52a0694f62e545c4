// Package kafkaclient adapts franz-go (kgo and kadm) to the command line. It works against
// Polylog and any other Kafka server.
//
// franz-go provides the connections, SASL, request routing, the consumer and group
// membership. This package adds what a short-lived command needs: one timeout for an
// operation and its retries, reads that stop at a given offset, and errors that a person
// can act on.
package kafkaclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Options configures a Client.
type Options struct {
	// Brokers are the bootstrap addresses, host:port. They are tried in order, and a silent one does not hold up the next.
	Brokers []string
	// ClientID is the name under which the server sees this client.
	ClientID string
	// Timeout limits each request, and all retries of one operation together.
	Timeout time.Duration
	// TLS is nil for plaintext. A certificate is verified against the host that was dialled.
	TLS *tls.Config
	// User is the login as name:password, or "" for none.
	User string
	// ReadCommitted makes reads skip aborted transactions, and makes a partition end where
	// its first open transaction begins.
	ReadCommitted bool
}

// Client is a connection to a cluster. Its methods may be called concurrently.
type Client struct {
	// opts.Brokers and seeds start with the server that has responded. kafka is that server's client.
	opts  Options
	seeds bootstrap
	kafka *kgo.Client
	admin *kadm.Client
}

// Connect returns a client as soon as one of the bootstrap servers has responded. If none
// does, it fails without retrying.
func Connect(ctx context.Context, opts Options) (*Client, error) {
	opts.Brokers = withPorts(opts.Brokers)
	seeds, err := opts.openBootstrap()
	if err != nil {
		return nil, err
	}
	first, err := opts.firstToRespond(ctx, seeds)
	if err != nil {
		seeds.close()
		return nil, err
	}
	opts.Brokers = slices.Concat(opts.Brokers[first:], opts.Brokers[:first])
	seeds = slices.Concat(seeds[first:], seeds[:first])
	admin := kadm.NewClient(seeds[0])
	admin.SetTimeoutMillis(int32(opts.requestTimeout().Milliseconds()))
	return &Client{opts: opts, seeds: seeds, kafka: seeds[0], admin: admin}, nil
}

// open returns a further kgo client, which starts at the server that has responded.
func (c *Client) open(extra ...kgo.Opt) (*kgo.Client, error) {
	return c.opts.open(c.opts.Brokers[0], extra...)
}

// Close closes all connections.
func (c *Client) Close() { c.seeds.close() }

// requestTimeout returns Timeout, limited to the range that kgo accepts.
func (o *Options) requestTimeout() time.Duration {
	return min(max(o.Timeout, 100*time.Millisecond), 15*time.Minute)
}

// open returns a new kgo client that starts at the given server. Unless the extra options enable retries,
// the kgo client does not retry, because Client.retry does that.
func (o *Options) open(seed string, extra ...kgo.Opt) (*kgo.Client, error) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.DescribeGroups), 5) // the last version that describes groups of every type
	all := []kgo.Opt{
		kgo.SeedBrokers(seed), kgo.ClientID(o.ClientID), kgo.Dialer(o.dial), kgo.MaxVersions(versions),
		kgo.RequestTimeoutOverhead(o.requestTimeout()), kgo.ProduceRequestTimeout(o.requestTimeout()),
		kgo.RequestRetries(0), kgo.RetryBackoffFn(backoff), kgo.MetadataMinAge(retryFirst),
		kgo.BrokerMaxReadBytes(maxMessage), kgo.BrokerMaxWriteBytes(maxMessage), kgo.DisableClientMetrics(),
	}
	if o.User != "" {
		mechanism, err := o.mechanism()
		if err != nil {
			return nil, fmt.Errorf("logging in: %w", err)
		}
		all = append(all, kgo.SASL(mechanism))
	}
	return kgo.NewClient(append(all, extra...)...)
}

// mechanism returns PLAIN over TLS, because a server that only has a hash of the password
// cannot verify SCRAM. Without TLS it returns SCRAM-SHA-256, which does not send the password.
func (o *Options) mechanism() (sasl.Mechanism, error) {
	name, password, _ := strings.Cut(o.User, ":")
	if name == "" || password == "" {
		return nil, authenticationFailed.Err()
	}
	if o.TLS != nil {
		return plain.Auth{User: name, Pass: password}.AsMechanism(), nil
	}
	return scram.Auth{User: name, Pass: password}.AsSha256Mechanism(), nil
}

func (o *Options) dial(ctx context.Context, network, address string) (net.Conn, error) {
	tcp := &net.Dialer{Timeout: o.Timeout}
	dial := tcp.DialContext
	if o.TLS != nil {
		dial = (&tls.Dialer{NetDialer: tcp, Config: o.TLS}).DialContext
	}
	failure := connectionError{address: address, advertised: !slices.Contains(o.Brokers, address)}
	conn, err := dial(ctx, network, address)
	if err != nil {
		failure.err = err
		return nil, &failure
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	return &handshakeConn{Conn: conn, failure: failure, cause: ctx.Err, stop: stop}, nil
}

// handshakeConn is a connection that is closed if the request that opened it ends before the
// server's first response. kgo's handshake ignores the request's context, so a frozen server
// would otherwise hold the request beyond its deadline.
type handshakeConn struct {
	net.Conn
	failure connectionError // describes the address
	cause   func() error    // returns the error of the request's context
	stop    func() bool     // cancels the automatic close; nil after the first Read
}

func (c *handshakeConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.stop == nil {
		return n, err
	}
	if !c.stop() {
		n, err = 0, c.cause()
	}
	c.stop = nil
	if timedOut(err) {
		c.failure.err = err
		return n, &c.failure
	}
	return n, err
}

// responsive returns the known server that responds first, or the bootstrap servers if none
// responds within the timeout.
func (c *Client) responsive(ctx context.Context) kmsg.Requestor {
	ctx, cancel := context.WithTimeout(ctx, c.opts.Timeout)
	defer cancel()
	servers := c.kafka.DiscoveredBrokers()
	responded := make(chan *kgo.Broker, len(servers))
	for _, server := range servers {
		go func() {
			if _, err := server.Request(ctx, kmsg.NewPtrApiVersionsRequest()); err != nil {
				server = nil
			}
			responded <- server
		}()
	}
	for range servers {
		if server := <-responded; server != nil {
			return server
		}
	}
	return c.seeds
}

// backoff returns the pause after the given number of failures.
func backoff(failures int) time.Duration {
	return min(retryFirst<<min(max(failures-1, 0), 10), retryMost)
}

// retry runs op until it succeeds, the timeout has passed, or the given predicate rejects op's
// error as not retriable. The context of op expires at the timeout plus responseGrace. Errors
// of franz-go are translated.
func (c *Client) retry(ctx context.Context, again func(error) bool, op func(context.Context) error) error {
	expired := time.After(c.opts.Timeout)
	limited, cancel := context.WithTimeout(ctx, c.opts.Timeout+responseGrace)
	defer cancel()
	var last error
	for failures := 1; ; failures++ {
		err := translate(op(limited))
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case limited.Err() != nil && timedOut(err): // an earlier attempt's error is more informative
			if !errors.Is(err, ErrUnreachable) {
				err = &connectionError{err: fmt.Errorf("no response within %s: %w", c.opts.Timeout, os.ErrDeadlineExceeded)}
			}
			return c.explainOutage(ctx, cmp.Or(last, err))
		case !again(err):
			return err
		}
		last = err
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-expired:
			return c.explainOutage(ctx, err)
		case <-time.After(backoff(failures)):
		}
	}
}

// explainOutage returns an *UnavailableError if err may come from a missing leader and the
// server knows no controller either. Otherwise it returns err.
func (c *Client) explainOutage(ctx context.Context, err error) error {
	if !leaderless(err) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, outageProbe)
	defer cancel()
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	if resp, failed := req.RequestWith(ctx, c.seeds); failed != nil || resp.ControllerID >= 0 {
		return err
	}
	return &UnavailableError{err}
}
