package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/lib/egress"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// Source implements source.Source.
type Source struct {
	source.Identity
	client *kgo.Client
	// hangUpHint says what a closed connection probably means.
	hangUpHint string

	mu sync.Mutex
	// verified holds the partitions whose leader is known to have all that was copied.
	verified map[partitionKey]source.Partition
	// withheld holds the topics whose settings the source has refused when they were last asked for.
	withheld map[string]bool

	watch watch
}

type partitionKey struct {
	topic  string
	number int32
}

func keyOf(p *source.Partition) partitionKey { return partitionKey{p.Topic, p.Number} }

// Open returns a source, which connects on its first call. Every connection is made by the dialer,
// also those to the addresses that the source advertises. role is nil unless the node's own may be used. An
// error means that a is invalid.
func Open(a *source.Address, dialer *egress.Dialer, role *Role) (source.Source, error) {
	secured, err := a.TLS.Config()
	if err != nil {
		return nil, err
	}
	s := &Source{
		verified:   map[partitionKey]source.Partition{},
		withheld:   map[string]bool{},
		hangUpHint: "check whether it needs TLS or a login",
	}
	s.Expected = a.Cluster
	opts := []kgo.Opt{
		kgo.SeedBrokers(a.Servers...), kgo.ClientID("polylog-mirror"), kgo.DisableClientMetrics(), kgo.RequestRetries(1),
		kgo.BrokerMaxReadBytes(maxResponseBytes), kgo.RequestTimeoutOverhead(callTimeout),
		kgo.WithHooks(&s.watch), kgo.ConnIdleTimeout(2 * unwatchedTime),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil || secured == nil {
				return conn, err
			}
			return handshake(ctx, conn, address, secured)
		}),
	}
	if a.Mechanism+a.User+a.Password != "" {
		login, err := mechanism(a, role)
		if err != nil {
			return nil, err
		}
		opts, s.hangUpHint = append(opts, kgo.SASL(login)), "check the user and password, and whether it needs TLS"
	}
	if s.client, err = kgo.NewClient(opts...); err != nil {
		return nil, fmt.Errorf("the source's address: %w", err)
	}
	return s, nil
}

// handshake starts TLS on a connection, and closes the connection if that fails.
func handshake(ctx context.Context, conn net.Conn, address string, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // the dialer has checked it
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("TLS handshake with %s: %w", address, err)
	}
	return secured, nil
}

func mechanism(a *source.Address, role *Role) (sasl.Mechanism, error) {
	switch strings.ToUpper(a.Mechanism) {
	case "PLAIN", "":
		return plain.Auth{User: a.User, Pass: a.Password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: a.User, Pass: a.Password}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: a.User, Pass: a.Password}.AsSha512Mechanism(), nil
	case "OAUTHBEARER":
		return oauth.Auth{Token: a.Password}.AsMechanism(), nil
	case source.MSKMechanism:
		return iamMechanism(a, role)
	}
	return nil, fmt.Errorf("there is no SASL mechanism %q: use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM", a.Mechanism)
}

// Close implements source.Source.
func (s *Source) Close() { go s.client.Close() }

// call runs a blocking function on a new goroutine, and passes its result to done.
func call[T any](s *Source, what string, done func(T, error), blocking func(context.Context) (T, error)) {
	go func() {
		ctx, cancel := context.WithTimeout(s.client.Context(), callTimeout)
		defer cancel()
		result, err := blocking(ctx)
		if err != nil {
			err = fmt.Errorf("%s: %w", what, s.explain(err))
		}
		done(result, err)
	}()
}

// explain adds the probable cause to an error that does not name it.
func (s *Source) explain(err error) error {
	switch {
	case errors.Is(err, kerr.IllegalSaslState):
		return fmt.Errorf("the source expects no login at this address: %w", err)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), syserr.Is(err, syscall.ECONNRESET):
		return fmt.Errorf("the source closed the connection (if it is running, %s): %w", s.hangUpHint, err)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the source does not answer: %w", err)
	}
	return err
}
