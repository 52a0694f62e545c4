package kinesis

import (
	"cmp"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func TestSNSMessagesHaveAPartitionKey(t *testing.T) {
	for name, tc := range map[string]struct {
		shards int
		raw    string
		group  []byte
	}{
		"raw":            {1, "true", nil},
		"wrapped":        {1, "false", nil},
		"several shards": {3, "true", nil},
		"with a group":   {3, "true", []byte("g")},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClient(t, tc.shards)
			id := c.notify(tc.raw, sqsmessage.Message{Body: []byte("m"), Group: tc.group})
			key, stream := cmp.Or(string(tc.group), id), c.broker.Metadata.Topic("s")
			s := stream.KinesisShardOf([]byte(key))
			c.want("GetRecords", c.iterator(s.Number, `"TRIM_HORIZON"`), `"PartitionKey":"`+key+`"`)

			log, err := stream.Partitions[s.Partition].Log()
			if err != nil {
				t.Fatal(err)
			}
			var res shard.Result
			defer res.Release()
			next, err := log.Entries(&res, 0, 1, readStep, func(_ record.EntryID, r *record.Record) error {
				if m := sqsmessage.FromRecord(r, 0); string(m.Group) != string(tc.group) || len(m.Attributes) > 0 {
					t.Errorf("SQS shows the group %q and the attributes %v", m.Group, m.Attributes)
				}
				return nil
			})
			if next != 1 || err != nil {
				t.Errorf("read %d records: %v", next, err)
			}
		})
	}
}

// notify binds the stream to a new SNS topic, publishes a message there and returns its id.
func (c *client) notify(raw string, m sqsmessage.Message) string {
	c.t.Helper()
	meta := c.broker.Metadata
	_, err := broker.AwaitValue(func(done func(bool, error)) { c.broker.SNS.CreateTopic(nil, &sns.TopicSpec{Name: "t"}, done) })
	b := &metadata.Binding{
		Source:      "t",
		Destination: "s",
		Arguments:   route.Table(nil).WithSNSAttributes(map[string]string{route.RawMessageDelivery: raw}),
	}
	if err := cmp.Or(err, broker.Await(func(done func(error)) { meta.Bind(nil, b, 0, done) })); err != nil {
		c.t.Fatal(err)
	}
	result, err := broker.AwaitValue(func(done func(sns.Notified, error)) {
		c.broker.SNS.Notify(c.broker.SNS.Topic("", "t").Exchange, &sns.Notification{Message: m}, done)
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return result.MessageID
}
