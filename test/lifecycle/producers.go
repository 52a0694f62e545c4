//go:build linux

package lifecycle

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/lifecycle/judge"
)

// producers has the client of each source. A client writes until ctx ends or a write fails.
var producers = map[string]func(*world, context.Context) error{
	"orders":   (*world).placeOrders,
	"payments": (*world).payOrders,
	"clicks":   (*world).click,
	"stock":    (*world).changeStock,
	"notices":  (*world).publishNotices,
}

// keys has the values that each source's rows are grouped by.
var keys = map[string][]string{
	"orders":   {"north", "south", "Zürich"},
	"payments": {"card", "invoice"},
	"clicks":   {"home", "search", "item", "basket", "checkout"},
	"stock":    {"beans", "kettle", "grinder", "filter"},
	"notices":  {"plain", "plain", "plain", "plain", "plain", flaky, flaky, poison},
}

// opening is the event time of the first row. Each row is a minute after the one before, so whether
// a row is late does not depend on the machine's speed.
var opening = time.Date(2020, time.March, 1, 0, 0, 0, 0, time.UTC)

// A payment request spans less event time than the shortest grace in shop.sql. It is larger than a
// request of orders, so that payments catch up after an outage.
const (
	ordersPerRequest   = 3
	paymentsPerRequest = 5
)

// produce sends a source's next rows at every pace, and records the answers in the ledger. The function
// size returns how many rows to send from an id on. A request that is under way when ctx ends is completed.
// If only a part of a request fails, send marks the other rows as acknowledged.
func (w *world) produce(
	ctx context.Context,
	source string,
	size func(next int64) int64,
	send func(context.Context, []judge.Write) error,
) error {
	next, _ := w.ledger.Count(source)
	for ; ctx.Err() == nil; pause(ctx) {
		var rows []judge.Write
		for end := next + size(next); next < end; next++ {
			random := seeded(w.options.Seed, source, next)
			rows = append(rows, judge.Write{
				Source: source, ID: next, Key: keys[source][random.IntN(len(keys[source]))], Amount: 1 + random.Int64N(10_000),
				Time: opening.Add(time.Duration(next) * time.Minute).UnixMilli(),
			})
		}
		request, cancel := context.WithTimeout(w.Context(), requestTime)
		err := send(request, rows)
		cancel()
		for _, row := range rows {
			row.Acknowledged, row.Answered = row.Acknowledged || err == nil, w.now()
			w.ledger.Add(row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// produceSingly is produce with one row in each request.
func (w *world) produceSingly(ctx context.Context, source string, send func(context.Context, judge.Write) error) error {
	return w.produce(ctx, source, func(int64) int64 { return 1 }, func(ctx context.Context, rows []judge.Write) error {
		return send(ctx, rows[0])
	})
}

func (w *world) placeOrders(ctx context.Context) error {
	conn, err := w.database.Connect(ctx, "shop")
	if err != nil {
		return err
	}
	defer conn.Close()
	// Orders wait for payments that are half a day behind, which keeps those within the join's grace.
	size := func(next int64) int64 {
		paid, _ := w.ledger.Count("payments")
		return min(ordersPerRequest, paid+12*60-next)
	}
	return w.produce(ctx, "orders", size, func(ctx context.Context, orders []judge.Write) error {
		var transaction []byte
		for _, o := range orders {
			transaction = fmt.Appendf(transaction, "INSERT INTO orders VALUES (%d, '%s', %d, %d);", o.ID, o.Key, o.Amount, o.Time)
		}
		return conn.Driver.Exec(ctx, string(transaction)).Close()
	})
}

func (w *world) payOrders(ctx context.Context) error {
	client, err := w.kafka(w.nodes, kgo.DefaultProduceTopic("payments"),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MetadataMaxAge(time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	defer context.AfterFunc(w.Context(), client.Close)() // nothing else ends the retries of a batch that was sent
	unpaid := func(next int64) int64 {
		placed, _ := w.ledger.Count("orders")
		return min(paymentsPerRequest, placed-next)
	}
	// A payment is retried without a timeout: one that was given up could still arrive, and be late.
	return w.produce(ctx, "payments", unpaid, func(_ context.Context, payments []judge.Write) error {
		schema := w.paymentSchema.Load()
		var records []*kgo.Record
		for i := range payments {
			if schema.hasCoupon {
				payments[i].Coupon = new(payments[i].Amount % 7)
			}
			records = append(records, &kgo.Record{Value: schema.encode(payments[i]), Timestamp: w.now()})
		}
		results := client.ProduceSync(w.Context(), records...)
		judge.AcknowledgeEach(payments, records, results)
		return results.FirstErr()
	})
}

func (w *world) click(ctx context.Context) error {
	client := w.anyNode().kinesis()
	return w.produceSingly(ctx, "clicks", func(ctx context.Context, c judge.Write) error {
		_, err := client.PutRecord(ctx, &kinesis.PutRecordInput{
			StreamName:   new("clicks"),
			PartitionKey: new(fmt.Sprint(c.ID)),
			Data:         fmt.Appendf(nil, `{"id":%d,"page":%q,"millis":%d}`, c.ID, c.Key, c.Amount),
		})
		return err
	})
}

func (w *world) changeStock(ctx context.Context) error {
	client := w.anyNode().redis()
	defer client.Close()
	return w.produceSingly(ctx, "stock", func(ctx context.Context, s judge.Write) error {
		return client.XAdd(ctx, &redis.XAddArgs{Stream: "stock", Values: []any{"id", s.ID, "item", s.Key, "delta", s.Amount}}).Err()
	})
}

func (w *world) publishNotices(ctx context.Context) error {
	client := w.anyNode().sns()
	return w.produceSingly(ctx, "notices", func(ctx context.Context, n judge.Write) error {
		_, err := client.Publish(ctx, &sns.PublishInput{
			TopicArn: new("arn:aws:sns:us-east-1:000000000000:notices"), Message: new(fmt.Sprintf("%d %s", n.ID, n.Key)),
		})
		return err
	})
}
