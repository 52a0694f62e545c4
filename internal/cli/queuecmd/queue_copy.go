package queuecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// 'queue copy' reads copyPage messages at a time, and ends a write before it exceeds copyBytes.
const (
	copyPage  = 500
	copyBytes = 4 << 20
)

// queueCopy is one run of 'queue copy'.
type queueCopy struct {
	from, to    command.APIClient
	name        string
	skipDelayed bool
	// next is the source's first offset that is not known to be copied.
	next   int64
	copied int
}

func (a *app) queueCopy() *cobra.Command {
	var q queueCopy
	cmd := &cobra.Command{
		Use: "copy NAME --from ADDRESS", Short: "Append another server's messages to the queue of the same name", Args: command.Args(1, 1),
		Long: "Append the ready and unacknowledged messages of another Polylog's queue to the queue of the same name.\n\n" +
			"Messages of every protocol keep their order, content, attributes, group and priority. Their TTLs\n" +
			"and delivery counts start again, and SQS gives them new ids. The source does not change.",
		Example: "  polylog queue copy jobs --from backup-host:15672 --from-user admin:secret",
		RunE: func(cmd *cobra.Command, names []string) error {
			q.name = names[0]
			q.from.Tenant = q.to.Tenant
			q.from.Limit = q.to.Limit
			q.from.TimeoutFlag = q.to.TimeoutFlag
			q.from.Progress = q.to.Progress
			q.from.User, q.from.KeepAlive, q.to.KeepAlive = cmp.Or(q.from.User, a.Getenv(command.FromUserEnv, "")), true, true
			if strings.HasPrefix(q.from.Base, "https://") {
				q.from.TLS = q.to.TLS
			}
			if q.from.Base == "" || q.from.Address(false) == q.to.Address(false) || q.next < 0 {
				return command.Usage(errors.New("--from must name another server, and --offset must not be negative"), cmd.CommandPath())
			}
			defer q.from.HTTP.CloseIdleConnections()
			defer q.to.HTTP.CloseIdleConnections()
			end, err := q.check(cmd.Context())
			if err != nil {
				return err
			}
			if err := q.run(cmd.Context(), end); err != nil {
				return fmt.Errorf("%w; %s copied before: continue with --offset %d, which may repeat some",
					err, command.Plural(q.copied, "message"), q.next)
			}
			_, err = fmt.Fprintf(a.Out, "%s copied to queue %s\n", command.Plural(q.copied, "message"), q.name)
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&q.from.Base, "from", "", "HTTP address of the source; with https://, the --tls flags apply to it too")
	f.StringVar(&q.from.User, "from-user", "", "name:password at the source; also "+command.FromUserEnv)
	f.Int64Var(&q.next, "offset", 0, "start at this offset of the source")
	f.BoolVar(&q.skipDelayed, "skip-delayed", false, "leave out messages that are not due yet, instead of refusing")
	return command.VhostFlag(a.APIFlags(cmd, &q.to), &q.to)
}

// check refuses what cannot be copied exactly, and returns the source's end offset.
func (q *queueCopy) check(ctx context.Context) (end int64, err error) {
	var from, to apitypes.Queue
	if err := q.from.Ask(ctx, "GET", q.from.Path("queues", q.name, ""), nil, &from); err != nil {
		return 0, fmt.Errorf("at %s: %w", q.from.Base, err)
	}
	if err := q.to.Ask(ctx, "GET", q.to.Path("queues", q.name, ""), nil, &to); err != nil {
		return 0, err
	}
	switch {
	case from.Topic || from.Type == apitypes.TypeStream:
		return 0, command.Hinted(fmt.Errorf("%s is a topic or stream", q.name), "'polylog mirror create' copies it", command.ExitRefused)
	case from.Unknown:
		return 0, command.Hinted(fmt.Errorf("%s cannot read queue %s at present", q.from.Base, q.name),
			"try again later", command.ExitUnreachable)
	case from.Scheduled > 0 && !q.skipDelayed:
		return 0, command.Hinted(
			fmt.Errorf("the source has %s, whose delay cannot be copied; nothing was copied",
				command.Plural(int(from.Scheduled), "delayed message")),
			"wait, release them there with 'polylog schedule now', or leave them out with --skip-delayed", command.ExitRefused,
		)
	}
	return from.NextOffset, nil
}

// run copies the messages before the offset end.
func (q *queueCopy) run(ctx context.Context, end int64) error {
	for q.next < end {
		var page []apitypes.Message
		path := command.WithQuery(command.WithQuery(q.from.Path("queues", q.name, "peek"), "max", strconv.Itoa(copyPage)),
			"from", strconv.FormatInt(q.next, 10))
		if err := q.from.Ask(ctx, "POST", path, nil, &page); err != nil {
			return fmt.Errorf("at %s: %w", q.from.Base, err)
		}
		if len(page) == 0 {
			return nil
		}
		if page[0].Offset < q.next { // earlier releases ignore the parameter
			return fmt.Errorf("%s runs an older version", q.from.Base)
		}
		for len(page) > 0 {
			n, err := q.write(ctx, page)
			if err != nil {
				return err
			}
			q.next, q.copied, page = page[n-1].Offset+1, q.copied+n, page[n:]
		}
	}
	return nil
}

// write sends at least the first message, and returns how many it has sent.
func (q *queueCopy) write(ctx context.Context, messages []apitypes.Message) (int, error) {
	var records []json.RawMessage
	size := 0
	for i := range messages {
		encoded, err := encodeCopy(&messages[i])
		size += len(encoded)
		if i > 0 && (err != nil || size > copyBytes) {
			break
		} else if err != nil {
			return 0, err
		}
		records = append(records, encoded)
	}
	return len(records), q.to.Ask(ctx, "POST", command.WithQuery(q.to.Path("queues", q.name, "messages"), "copy", "true"), records, nil)
}

// encodeCopy returns a message as an apitypes.NewRecord in JSON.
func encodeCopy(m *apitypes.Message) (json.RawMessage, error) {
	r := apitypes.NewRecord{Timestamp: &m.Timestamp}
	r.Key, r.KeyBase64 = emptyOrBinary(m.Key)
	var empty *string
	empty, r.ValueBase64 = emptyOrBinary(m.Value)
	if empty != nil {
		r.Value = json.RawMessage(`""`)
	}
	for _, h := range m.Headers {
		if strings.ContainsRune(h.Key, utf8.RuneError) { // JSON has replaced its invalid bytes
			return nil, fmt.Errorf("the message at offset %d has a header whose name is not text", m.Offset)
		}
		header := apitypes.NewHeader{Name: h.Key}
		header.Value, header.ValueBase64 = emptyOrBinary(h.Value)
		r.Headers = append(r.Headers, header)
	}
	return json.Marshal(&r)
}

// emptyOrBinary returns b in the two fields of a request. Base64 bounds the size of the JSON, but
// cannot tell empty from null.
func emptyOrBinary(b *apitypes.Bytes) (empty *string, binary []byte) {
	switch {
	case b == nil:
		return nil, nil
	case b.Len() == 0:
		return new(""), nil
	case b.Text != "":
		return nil, []byte(b.Text)
	}
	return nil, b.Base64
}
