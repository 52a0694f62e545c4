package queuecmd

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/record/recordfmt"
)

// publishing is a message as RabbitMQ's management API takes it.
type publishing struct {
	Key        string `json:"routing_key"`
	Payload    string `json:"payload"`
	Encoding   string `json:"payload_encoding"` // string or base64
	Properties struct {
		DeliveryMode int            `json:"delivery_mode"`
		Headers      map[string]any `json:"headers,omitempty"`
	} `json:"properties"`
}

func (p *publishing) set(body []byte) {
	p.Payload, p.Encoding = string(body), "string"
	if !utf8.Valid(body) {
		p.Payload, p.Encoding = base64.StdEncoding.EncodeToString(body), "base64"
	}
}

func (a *app) exchangePublish() *cobra.Command {
	var c command.APIClient
	var p publishing
	var headers []string
	var whole bool
	cmd := &cobra.Command{
		Use: "publish NAME", Short: "Publish messages to an exchange, one per line of the input", Args: command.Args(1, 1),
		Long: "Publish messages to an exchange, one per line of stdin, and report how many were unroutable.\n\n" +
			"The exchange amq.default routes to the queue whose name is the routing key.",
		Example: "  echo '{\"id\": 7}' | polylog exchange publish orders --key order.7.paid",
		RunE: func(cmd *cobra.Command, names []string) error {
			args, err := command.ParseArguments(headers)
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			p.Properties.DeliveryMode, p.Properties.Headers = 2, args // 2: persistent
			sent, lost, err := a.publish(cmd.Context(), &c, names[0], &p, whole)
			c.Progress.Clear()
			if err != nil {
				return fmt.Errorf("%w; %s published before", err, command.Plural(sent, "message"))
			}
			fmt.Fprintf(a.Out, "%s published to exchange %s", command.Plural(sent, "message"), names[0])
			if lost > 0 {
				fmt.Fprintf(a.Out, ", of which no queue got %d", lost)
			}
			fmt.Fprintln(a.Out)
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVarP(&p.Key, "key", "k", "", "the routing key")
	f.StringArrayVarP(&headers, "header", "H", nil, "a header of every message, name=value; can be given several times")
	f.BoolVar(&whole, "whole", false, "publish the whole input as one message")
	return command.VhostFlag(a.ManagementFlags(cmd, &c), &c)
}

// publish publishes the input, and returns how many messages were sent and how many were
// unroutable.
func (a *app) publish(ctx context.Context, c *command.APIClient, exchange string, p *publishing, whole bool) (sent, lost int, err error) {
	next, err := a.messages(ctx, whole)
	if err != nil {
		return 0, 0, err
	}
	c.KeepAlive = true
	path := "/api/exchanges/" + url.PathEscape(c.Tenant) + "/" + url.PathEscape(exchange) + "/publish"
	for {
		body, err := next()
		if errors.Is(err, io.EOF) {
			return sent, lost, nil
		}
		if err != nil {
			return sent, lost, err
		}
		p.set(body)
		var answer struct{ Routed bool }
		if err := c.Ask(ctx, "POST", path, p, &answer); err != nil {
			return sent, lost, err
		}
		sent++
		if !answer.Routed {
			lost++
		}
		if sent%1000 == 0 {
			c.Progress.Show("%d messages", sent)
		}
	}
}

// messages returns a function that reads the next message and returns io.EOF after the last. A
// message is one line, or the entire input if whole is set.
func (a *app) messages(ctx context.Context, whole bool) (next func() ([]byte, error), err error) {
	in := command.Interruptible(ctx, a.In)
	if !whole {
		lines, err := recordfmt.NewSource(in, `%v\n`, func(what string) { fmt.Fprintf(a.Err, "warning: %s\n", what) })
		return func() ([]byte, error) {
			var r recordfmt.Record
			err := lines.Next(&r)
			return r.Value, err
		}, err
	}
	read := false
	return func() ([]byte, error) {
		if read {
			return nil, io.EOF
		}
		read = true
		body, err := io.ReadAll(io.LimitReader(in, recordfmt.MaxRecord+1))
		if len(body) > recordfmt.MaxRecord {
			err = fmt.Errorf("the message is longer than %d bytes", recordfmt.MaxRecord)
		}
		return body, err
	}, nil
}
