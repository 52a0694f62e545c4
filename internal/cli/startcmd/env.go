package startcmd

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// variable is an environment variable that clients read.
type variable struct {
	Name  string `json:"name" yaml:"name"`
	Value string `json:"value" yaml:"value"`
}

func (a *app) envCommand() *cobra.Command {
	var c command.APIClient
	var shell string
	cmd := &cobra.Command{
		Use: "env", Short: "Print the environment variables with which clients find the server", Args: command.Args(0, 0),
		Long: "Print shell commands that set the environment variables with which clients find the server at --http.\n\n" +
			"The AWS credentials are placeholders: any are accepted from this machine. Version 1 of the AWS command line does not read\n" +
			"AWS_ENDPOINT_URL_SQS; give it --endpoint-url.",
		Example: "  eval \"$(polylog env)\"\n  polylog env --shell powershell | Invoke-Expression",
		RunE: func(cmd *cobra.Command, _ []string) error {
			assignment, ok := assignments[shell]
			if !ok {
				return command.Usage(fmt.Errorf("--shell is sh, powershell or cmd, not %q", shell), cmd.CommandPath())
			}
			var node struct{ Listeners map[string]string }
			if err := c.Ask(cmd.Context(), "GET", "/v1/node", nil, &node); err != nil {
				return err
			}
			host := "" // stays empty, meaning 127.0.0.1, if --http has no scheme
			if u, err := url.Parse(c.Base); err == nil {
				host = u.Hostname()
			}
			all := variables(node.Listeners, host)
			return a.Show(all, func(w io.Writer, _ bool) error {
				for _, v := range all {
					if _, err := fmt.Fprintf(w, assignment, v.Name, v.Value); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&shell, "shell", "sh", "the shell that will run the commands: sh, powershell or cmd")
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// assignments has each shell's command that sets a variable, as a format of its name and value.
var assignments = map[string]string{"sh": "export %s='%s'\n", "powershell": "$env:%s='%s'\n", "cmd": "set \"%s=%s\"\n"}

// variables returns the environment for a server with the given listeners, keyed by protocol.
// host replaces a wildcard address.
func variables(listeners map[string]string, host string) (all []variable) {
	at := func(protocol string) string {
		name, port, err := net.SplitHostPort(listeners[protocol])
		if err != nil {
			return ""
		}
		if ip, err := netip.ParseAddr(name); name == "" || err == nil && ip.IsUnspecified() {
			name = cmp.Or(host, "127.0.0.1")
		}
		return net.JoinHostPort(name, port)
	}
	if kafka := at("kafka"); kafka != "" {
		all = append(all, variable{"KAFKA_BOOTSTRAP_SERVERS", kafka}, variable{"POLYLOG_BROKERS", kafka})
	}
	if amqp := at("amqp"); amqp != "" {
		u := "amqp://guest:guest@" + amqp + "/%2f" // every client reads this as the vhost "/"
		all = append(all, variable{"AMQP_URL", u}, variable{"CELERY_BROKER_URL", u})
	}
	if aws := at("aws"); aws != "" {
		all = append(all,
			variable{"AWS_ENDPOINT_URL_SQS", "http://" + aws}, variable{"AWS_ENDPOINT_URL_SNS", "http://" + aws},
			variable{"AWS_ENDPOINT_URL_KINESIS", "http://" + aws},
			variable{"AWS_ENDPOINT_URL_DYNAMODB", "http://" + aws}, variable{"AWS_REGION", "us-east-1"}, variable{"AWS_DEFAULT_REGION", "us-east-1"},
			variable{"AWS_ACCESS_KEY_ID", "any"}, variable{"AWS_SECRET_ACCESS_KEY", "any"})
	}
	if redis := at("redis"); redis != "" {
		all = append(all, variable{"REDIS_URL", "redis://" + redis})
	}
	if registry := at("registry"); registry != "" {
		all = append(all, variable{"SCHEMA_REGISTRY_URL", "http://" + registry})
	}
	if sql := at("sql"); sql != "" {
		all = append(all, variable{"KSQL_URL", "http://" + sql})
	}
	if http := at("http"); http != "" {
		all = append(all, variable{"POLYLOG_HTTP", "http://" + http})
	}
	if amqp := at("amqp"); amqp != "" { // some clients of AMQP 1.0 would take a path for an address
		all = append(all, variable{"AMQP10_URL", "amqp://guest:guest@" + amqp})
	}
	for _, v := range pluginVariables {
		if address := at(v.listener); address != "" {
			all = append(all, variable{v.name, v.scheme + address + v.path})
		}
	}
	return all
}

// pluginVariables are the URLs of MQTT and STOMP. They need no login, since a client without one is guest.
var pluginVariables = []struct{ name, listener, scheme, path string }{
	{"MQTT_URL", "mqtt", "mqtt://", ""},
	{"MQTT_WEBSOCKET_URL", "mqttWebSocket", "ws://", "/ws"},
	{"STOMP_URL", "stomp", "stomp://", ""},
	{"STOMP_WEBSOCKET_URL", "stompWebSocket", "ws://", "/ws"},
}
