package admincmd

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

const (
	// probeTimeout bounds one readiness probe, and maxProbeBytes the part of its response that is shown.
	probeTimeout  = 5 * time.Second
	maxProbeBytes = 512
)

func (a *app) clusterWaitReady() *cobra.Command {
	var authorities string
	cmd := &cobra.Command{
		Use: "wait-ready HOST:PORT...", Short: "Wait until the given nodes are all up and in sync", Args: command.Args(1, -1),
		Long: "Wait, without a time limit, until /readyz?for=consumers succeeds at all the given HTTP addresses.\n\n" +
			"It needs no login. Unlike safe-to-stop, it does not see damaged replicas or full disks.",
		Example: "  polylog cluster wait-ready 10.0.0.1:15672 10.0.0.2:15672",
		RunE: func(cmd *cobra.Command, addresses []string) error {
			for _, address := range addresses {
				if _, _, err := net.SplitHostPort(address); err != nil || strings.Contains(address, "/") {
					return command.Usage(fmt.Errorf("%q is not HOST:PORT", address), cmd.CommandPath())
				}
			}
			secure, err := (&command.TLSFlags{CA: authorities}).Config()
			if err != nil {
				return err
			}
			return a.waitReady(cmd.Context(), addresses, secure)
		},
	}
	// Unlike in other commands, no variable or profile turns TLS on, because the addresses do not come from there.
	cmd.Flags().StringVar(&authorities, "tls-ca", "", "use TLS, and trust the certificates in this PEM file")
	return cmd
}

// waitReady returns after a round in which every node was ready. secure is nil for plaintext.
func (a *app) waitReady(ctx context.Context, addresses []string, secure *tls.Config) error {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: secure}, Timeout: probeTimeout}
	scheme := "http"
	if secure != nil {
		scheme = "https"
	}
	for tick, shown := time.Tick(command.WatchInterval), ""; ; {
		var err error
		for i := 0; i < len(addresses) && err == nil; i++ {
			err = probeReadiness(ctx, client, scheme, addresses[i])
		}
		if err == nil {
			_, err = fmt.Fprintln(a.Out, "the nodes are ready")
			return err
		}
		if err.Error() != shown {
			shown = err.Error()
			fmt.Fprintln(a.Err, "waiting:", shown)
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return fmt.Errorf("interrupted before the nodes were ready: %s", shown)
		}
	}
}

func probeReadiness(ctx context.Context, client *http.Client, scheme, address string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+address+"/readyz?for=consumers", http.NoBody)
	if err != nil {
		return err
	}
	response, err := client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return nil
	}
	why, _ := io.ReadAll(io.LimitReader(response.Body, maxProbeBytes)) // the status decides
	return fmt.Errorf("%s answers %d %q", address, response.StatusCode, strings.TrimSpace(string(why)))
}
