//go:build linux

package lifecycle

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
)

// temporaryPrefix is the one character with which only the names of temporary objects start.
const temporaryPrefix = "x"

// temporaryName returns a name that was never used, so that state which a server keeps by name adds up.
func (w *world) temporaryName() string {
	w.names++
	return fmt.Sprint(temporaryPrefix, w.names)
}

// comeAndGo creates, uses and deletes objects of many kinds, each over new connections.
func comeAndGo(w *world) {
	n := w.victim()
	topic, table, queue, stream := w.temporaryName(), w.temporaryName(), w.temporaryName(), w.temporaryName()
	w.execute(fmt.Sprintf(`
		CREATE STREAM %[1]s (item STRING) WITH (KAFKA_TOPIC='%[1]s', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE TABLE %[2]s WITH (KAFKA_TOPIC='%[2]s') AS SELECT item, COUNT(*) AS n FROM %[1]s GROUP BY item;
		INSERT INTO %[1]s VALUES ('beans');`, topic, table))
	w.await(func() error {
		rows, err := n.readTable(table, "item, n")
		if err == nil && len(rows) != 1 {
			return fmt.Errorf("a new table has the rows %v", rows)
		}
		return err
	})
	n.run("consume %s --group %[1]s --exit", topic)
	n.run("group delete %s", topic)
	w.execute(fmt.Sprintf("DROP TABLE %s DELETE TOPIC; DROP STREAM %s DELETE TOPIC;", table, topic))

	n.run("queue create %s --type sqs", queue)
	n.run("sns subscribe notices %s", queue)
	n.run("stream create %s --type kinesis --shards 1", stream)
	w.await(func() error { return errors.Join(n.abandonExclusiveQueue(), n.useRedisGroup()) })
	n.run("stream delete %s", stream)
	n.run("sns unsubscribe notices %s", queue)
	n.run("queue delete %s", queue)
}

// abandonExclusiveQueue drops a connection that holds an unacknowledged notice.
func (n *node) abandonExclusiveQueue() error {
	ctx, cancel := context.WithTimeout(n.w.Context(), requestTime)
	defer cancel()
	return n.withChannel(ctx, func(channel *amqp.Channel) error {
		queue, err := channel.QueueDeclare(n.w.temporaryName(), false, false, true, false, nil)
		if err != nil {
			return err
		}
		deliveries, err := channel.Consume(queue.Name, "", false, false, false, false, nil)
		if err := errors.Join(err, channel.QueueBind(queue.Name, "", "notices", false, nil)); err != nil {
			return err
		}
		if _, open := <-deliveries; !open {
			return errors.New("an exclusive queue gets no notice")
		}
		return nil
	})
}

// useRedisGroup deletes a stream that has a pending entry.
func (n *node) useRedisGroup() error {
	ctx, client, key := n.w.Context(), n.redis(), n.w.temporaryName()
	defer client.Close()
	return errors.Join(
		client.XAdd(ctx, &redis.XAddArgs{Stream: key, Values: []string{"item", "beans"}}).Err(),
		client.XGroupCreate(ctx, key, key, "0").Err(),
		client.XReadGroup(ctx, &redis.XReadGroupArgs{Streams: []string{key, ">"}, Group: key, Consumer: key, Block: -1}).Err(),
		client.Del(ctx, key).Err(),
	)
}
