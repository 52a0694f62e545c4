package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
)

// measuredAtOnce is how many groups 'group list' measures concurrently.
const measuredAtOnce = 16

// listedGroup is a row of 'group list'. Its lag is nil if it could not be measured.
type listedGroup struct {
	groupLine  `yaml:",inline"`
	Lag        *int64   `json:"lag" yaml:"lag"`
	LagSeconds *float64 `json:"lagSeconds" yaml:"lagSeconds"`
	// Unknown is set if the lag is missing for another reason than the user's rights.
	Unknown bool `json:"unknown,omitempty" yaml:"unknown,omitempty"`
}

func (a *app) groupList() *cobra.Command {
	var r redisGroups
	cmd := &cobra.Command{
		Use: "list", Short: "List all groups with their lag", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			groups, onlyRedis := []listedGroup{}, r.stream != "" || r.api.Tenant != "/"
			if !onlyRedis {
				err := a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) (err error) {
					groups, err = listKafkaGroups(cmd.Context(), c)
					return err
				})
				if err != nil {
					return err
				}
			}
			var incomplete error
			if onlyRedis || r.sameServer(cmd, a.Brokers) {
				found, err := r.list(cmd.Context())
				if err != nil && onlyRedis {
					return err
				} else if command.IsUnavailable(err) {
					incomplete = fmt.Errorf("the list lacks the Redis groups: %w", err)
				} else if err != nil && command.IsTerminal(a.Err) {
					fmt.Fprintf(a.Err, "warning: Redis groups are not listed: %v\n", err)
				}
				for i := range found {
					d := redisDetail(&found[i])
					groups = append(groups, listedGroup{groupLine: d.groupLine, Lag: &d.Lag, LagSeconds: d.LagSeconds})
				}
			}
			return cmp.Or(a.Show(groups, func(w io.Writer, wide bool) error { return writeGroups(w, groups, wide) }), incomplete)
		},
	}
	return a.FormatFlag(a.redisFlags(a.KafkaFlags(cmd), &r))
}

// listKafkaGroups lists and measures the groups of a Kafka server. A group that the user may not
// measure is listed without its lag.
func listKafkaGroups(ctx context.Context, c *kafkaclient.Client) ([]listedGroup, error) {
	found, err := c.Groups(ctx)
	if err != nil {
		return nil, err
	}
	groups := make([]listedGroup, len(found))
	var measuring sync.WaitGroup
	slots := make(chan struct{}, measuredAtOnce)
	for i, g := range found {
		groups[i].groupLine = groupLine{Name: g.Name, State: g.State, Protocol: g.ProtocolType, Coordinator: g.Coordinator, Type: g.Type}
		slots <- struct{}{}
		measuring.Go(func() {
			if d, err := describeGroup(ctx, c, g.Name); err == nil {
				groups[i].Lag, groups[i].LagSeconds = &d.Lag, d.LagSeconds
			} else {
				groups[i].Unknown = !errors.Is(err, kafkaclient.GroupDenied.Err()) && !errors.Is(err, kafkaclient.TopicDenied.Err())
			}
			<-slots
		})
	}
	measuring.Wait()
	return groups, ctx.Err()
}

func writeGroups(w io.Writer, groups []listedGroup, wide bool) error {
	columns := []string{"NAME", "STATE"}
	if wide {
		columns = append(columns, "PROTOCOL", "COORDINATOR", "TYPE")
	}
	t := command.NewTable(w, append(columns, "LAG", "BEHIND", "STREAM")...)
	for _, g := range groups {
		cells, lag := []any{g.Name, g.State}, any(command.TextIf("unknown", g.Unknown))
		if wide {
			cells = append(cells, g.Protocol, g.Coordinator, g.Type)
		}
		if g.Lag != nil {
			lag = *g.Lag
		}
		t.Row(append(cells, lag, command.Age(g.LagSeconds), g.Stream)...)
	}
	return t.Flush()
}
