package cluster

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

var races = flag.Int("races", 90, "how many races TestConditionalDeletions runs for each condition")

// racer is a connection that replaces its channel after an exception.
type racer struct {
	conn    *amqp.Connection
	ch      *amqp.Channel
	returns chan amqp.Return
}

func racerAt(t *testing.T, s *harness.Server) *racer {
	t.Helper()
	conn, err := amqp.Dial(urlOf(s))
	check(t, err)
	t.Cleanup(func() { _ = conn.CloseDeadline(time.Now()) })
	return &racer{conn: conn}
}

func (r *racer) open(t *testing.T) *racer {
	t.Helper()
	if r.ch == nil || r.ch.IsClosed() {
		ch, err := r.conn.Channel()
		check(t, err)
		check(t, ch.Confirm(false))
		r.ch, r.returns = ch, ch.NotifyReturn(make(chan amqp.Return, 1))
	}
	return r
}

// publish reports whether a mandatory message was confirmed without having come back.
func (r *racer) publish(queue string) (bool, error) {
	confirm, err := r.ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{Body: []byte("m")})
	if err != nil {
		return false, err
	}
	if !confirm.Wait() {
		return false, errors.New("the message is not confirmed")
	}
	select {
	case <-r.returns:
		return false, nil
	default:
		return true, nil
	}
}

// consume reports whether the queue has accepted a consumer.
func (r *racer) consume(queue string) (bool, error) {
	_, err := r.ch.Consume(queue, "", false, false, false, false, nil)
	return succeeded(err, amqp.NotFound)
}

// succeeded reports whether err is nil, and returns it unless it is the expected refusal.
func succeeded(err error, refusal int) (bool, error) {
	if e, ok := errors.AsType[*amqp.Error](err); ok && e.Code == refusal {
		return false, nil
	}
	return err == nil, err
}

// One connection deletes a queue if it is empty, or unused, while another publishes or consumes within 2 ms. Exactly
// one of them must succeed. The races take all pairs of nodes in turn.
func TestConditionalDeletions(t *testing.T) {
	t.Parallel()
	servers := three(t)
	until(t, servers[1], "led by all nodes", spread)
	var deleters, rivals []*racer
	for id := uint64(1); id <= 3; id++ {
		deleters, rivals = append(deleters, racerAt(t, servers[id])), append(rivals, racerAt(t, servers[id]))
	}
	for condition, act := range map[string]func(*racer, string) (bool, error){"if-empty": (*racer).publish, "if-unused": (*racer).consume} {
		deletions, wrong := 0, 0
		for i := range *races {
			deleted, acted := raceDeletion(t, fmt.Sprint(condition, i), condition, deleters[i%3].open(t), rivals[i/3%3].open(t), act)
			if deleted {
				deletions++
			}
			if deleted == acted {
				wrong++
			}
		}
		t.Logf("%s: the queue was deleted in %d of %d races", condition, deletions, *races)
		if wrong > 0 {
			t.Errorf("%s: in %d races both requests succeeded, or neither", condition, wrong)
		}
	}
}

// raceDeletion runs one race on a new queue, and reports which requests have succeeded.
func raceDeletion(
	t *testing.T, queue, condition string, deleter, rival *racer, act func(*racer, string) (bool, error),
) (deleted, acted bool) {
	t.Helper()
	_, err := deleter.ch.QueueDeclare(queue, true, false, false, false, nil)
	check(t, err)
	var both sync.WaitGroup
	var failure error
	both.Go(func() {
		<-time.After(rand.N(2 * time.Millisecond))
		acted, failure = act(rival, queue)
	})
	<-time.After(rand.N(2 * time.Millisecond))
	_, err = deleter.ch.QueueDelete(queue, condition == "if-unused", condition == "if-empty", false)
	deleted, err = succeeded(err, amqp.PreconditionFailed)
	both.Wait()
	check(t, errors.Join(err, failure))
	if !deleted {
		_, err = rival.open(t).ch.QueueDelete(queue, false, false, false)
		check(t, err)
	}
	return deleted, acted
}
