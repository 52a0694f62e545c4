package accesscmd

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) quotaCommand() *cobra.Command {
	return command.Noun("quota", "Set, list and delete the quotas of Kafka clients", a.quotaSet(), a.quotaList(), a.quotaDelete())
}

// entityFlags are the flags that name the clients of a quota.
type entityFlags struct{ names, defaults []string }

func (e *entityFlags) add(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringArrayVar(&e.names, "name", nil, "user=NAME, client-id=NAME or ip=ADDRESS; a user and a client id can be combined")
	cmd.Flags().StringArrayVar(&e.defaults, "default", nil, "user, client-id or ip: all that have no quota of their own")
	return cmd
}

func (e *entityFlags) entity(cmd *cobra.Command) (apitypes.QuotaEntity, error) {
	entity := apitypes.QuotaEntity{}
	for _, kind := range e.defaults {
		entity[kind] = ""
	}
	for _, text := range e.names {
		kind, name, _ := strings.Cut(text, "=")
		if name == "" {
			return nil, command.Usage(fmt.Errorf("--name %q is not TYPE=NAME", text), cmd.CommandPath())
		}
		entity[kind] = name
	}
	if len(entity) == 0 || len(entity) < len(e.names)+len(e.defaults) {
		return nil, command.Usage(errors.New("name the clients with --name or --default, each type at most once"), cmd.CommandPath())
	}
	return entity, nil
}

func (a *app) quotaSet() *cobra.Command {
	var c command.APIClient
	var e entityFlags
	cmd := &cobra.Command{
		Use: "set LIMIT=VALUE...", Short: "Set limits of a quota", Args: command.Args(1, -1),
		Long: "Set limits of a quota. Its other limits keep their values.\n\n" +
			"producer_byte_rate and consumer_byte_rate are bytes per second, and request_percentage is a share of one\n" +
			"processor. controller_mutation_rate and connection_creation_rate are stored, but not enforced.",
		Example: "  polylog quota set --name user=app producer_byte_rate=1MiB\n  polylog quota set --default client-id consumer_byte_rate=5000000",
		RunE: func(cmd *cobra.Command, limits []string) error {
			entity, err := e.entity(cmd)
			if err != nil {
				return err
			}
			change := apitypes.QuotaChange{Entity: entity, Set: map[string]float64{}}
			for _, text := range limits {
				name, number, _ := strings.Cut(text, "=")
				number, err := command.UnitTable(command.KafkaUnits).Convert(name, number)
				if err != nil {
					return command.Usage(err, cmd.CommandPath())
				}
				value, err := strconv.ParseFloat(number, 64)
				if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
					return command.Usage(fmt.Errorf("%q is not LIMIT=NUMBER", text), cmd.CommandPath())
				}
				change.Set[name] = value
			}
			if err := c.Ask(cmd.Context(), "POST", "/v1/quotas", change, nil); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "quota for %s set\n", entity)
			return err
		},
	}
	return a.APIFlags(e.add(cmd), &c)
}

func (a *app) quotaList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all quotas", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			quotas := []apitypes.Quota{}
			if err := c.Ask(cmd.Context(), "GET", "/v1/quotas", nil, &quotas); err != nil {
				return err
			}
			return a.Show(quotas, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "CLIENTS", "LIMIT", "VALUE")
				for _, q := range quotas {
					for _, name := range slices.Sorted(maps.Keys(q.Limits)) {
						t.Row(q.Entity, name, strconv.FormatFloat(q.Limits[name], 'f', -1, 64))
					}
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func (a *app) quotaDelete() *cobra.Command {
	var c command.APIClient
	var e entityFlags
	cmd := &cobra.Command{
		Use: "delete [LIMIT...]", Short: "Delete a quota, or some of its limits", Args: command.Args(0, -1),
		Example: "  polylog quota delete --name user=app\n  polylog quota delete --default client-id consumer_byte_rate",
		RunE: func(cmd *cobra.Command, limits []string) error {
			entity, err := e.entity(cmd)
			if err != nil {
				return err
			}
			what := "quota"
			if len(limits) == 0 {
				err = c.Ask(cmd.Context(), "POST", "/v1/quotas/remove", entity, nil)
			} else {
				what = strings.Join(limits, ", ")
				err = c.Ask(cmd.Context(), "POST", "/v1/quotas", apitypes.QuotaChange{Entity: entity, Remove: limits}, nil)
			}
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "%s for %s deleted\n", what, entity)
			return err
		},
	}
	return a.APIFlags(e.add(cmd), &c)
}
