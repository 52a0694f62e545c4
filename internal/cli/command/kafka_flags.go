package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/lib/clientid"
)

// The default of --brokers, and the environment variable that overrides it.
const (
	DefaultBrokers = "127.0.0.1:9092"
	brokersEnv     = "POLYLOG_BROKERS"
)

// KafkaFlags adds the flags of commands that use the Kafka protocol.
func (a *Invocation) KafkaFlags(cmd *cobra.Command) *cobra.Command {
	brokers := DefaultBrokers
	for _, kv := range a.Environ {
		if v, ok := strings.CutPrefix(kv, brokersEnv+"="); ok && v != "" {
			brokers = v
		}
	}
	cmd.Flags().StringSliceVarP(&a.Brokers, "brokers", "b", strings.Split(brokers, ","),
		"Kafka addresses of the server, host:port; also "+brokersEnv)
	cmd.Flags().DurationVar(&a.Timeout, "timeout", 10*time.Second, "how long to wait for the server, retries included")
	cmd.Flags().StringVarP(&a.User, "user", "u", "", "name:password; also "+UserEnv+". Not needed on the server's machine")
	a.tlsFlags(cmd, &a.TLS)
	return cmd
}

// loginFor returns the name:password to log in with. --user always applies; the environment
// variable applies only to remote servers, because local clients need no login.
func (a *Invocation) loginFor(brokers []string) string {
	if a.User != "" {
		return a.User
	}
	for _, b := range brokers {
		host, _, err := net.SplitHostPort(b)
		if ip, bad := netip.ParseAddr(host); err != nil || host == "localhost" || bad == nil && ip.IsLoopback() {
			return ""
		}
	}
	return a.Getenv(UserEnv, "")
}

// ConnectKafka validates the connection flags and returns a Kafka client.
func (a *Invocation) ConnectKafka(ctx context.Context) (*kafkaclient.Client, error) {
	brokers, err := addresses(ctx, a.Brokers)
	if err != nil {
		return nil, HintedError{err, "--brokers and " + brokersEnv + " take a comma-separated list of host:port", ExitUsage}
	}
	if a.Timeout <= 0 {
		return nil, HintedError{fmt.Errorf("--timeout is %s", a.Timeout), "it must be positive", ExitUsage}
	}
	secure, err := a.TLS.Config()
	if err != nil {
		return nil, err
	}
	id := clientid.CommandLine
	if a.DeletesPermanently {
		id = clientid.CommandLinePermanent
	}
	options := kafkaclient.Options{
		Brokers: brokers, ClientID: id, Timeout: a.Timeout, TLS: secure, User: a.loginFor(brokers), ReadCommitted: a.ReadCommitted,
	}
	client, err := kafkaclient.Connect(ctx, options)
	options.User = a.Getenv(UserEnv, "")
	if options.User != "" && errors.Is(err, kafkaclient.ErrLoginRequired) { // a local server with require-login
		return kafkaclient.Connect(ctx, options)
	}
	return client, err
}

// addresses validates broker addresses. It skips empty ones, which come from unset shell
// variables.
func addresses(ctx context.Context, brokers []string) ([]string, error) {
	var given []string
	for _, b := range brokers {
		if b == "" {
			continue
		}
		_, port, err := net.SplitHostPort(b) // the port is optional
		if err == nil {
			var n int
			n, err = net.DefaultResolver.LookupPort(ctx, "tcp", port)
			if n == 0 {
				err = errors.New("no port")
			}
		} else if !strings.Contains(b, "/") {
			err = nil
		}
		if err != nil {
			return nil, fmt.Errorf("%q is not the address of a server", b)
		}
		given = append(given, b)
	}
	if len(given) == 0 {
		return nil, errors.New("no server is named")
	}
	return given, nil
}

// WithKafka runs fn with a connected client.
func (a *Invocation) WithKafka(ctx context.Context, fn func(*kafkaclient.Client) error) error {
	client, err := a.ConnectKafka(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	return fn(client)
}
