package redis

import (
	"log/slog"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// awaitWaiters returns once the given number of clients wait for memory for their replies.
func awaitWaiters(t *testing.T, b *budget.Budget, n int) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; runtime.Gosched() {
		if _, answers := b.Usage(); answers.Waiting == n {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("%d clients wait for memory, want %d", answers.Waiting, n)
		}
	}
}

// exhaust takes all memory for replies, until the returned function is called.
func exhaust(b *budget.Budget) (release func()) {
	hog := b.Open("hog", nil, func() {})
	held := hog.Answers.NewReservation()
	held.Resize(4 * int(b.Limit()))
	return hog.Close
}

// While a reply waits for memory, its commands have not run: no member is gone, and the reply has a member that is
// added meanwhile. That member also outgrows the first reservation.
func TestCommandsOnSortedSetsWaitForMemoryBeforeTheyRun(t *testing.T) {
	cluster := brokertest.RunningCluster(t, nil)
	for name, b := range map[string]*broker.Broker{"local": brokertest.Running(t), "remote": cluster.Gateway} {
		log := slog.New(slog.DiscardHandler)
		s := New(Options{Broker: b, Access: b, Logger: log, Budget: budget.New(2<<20, log)})
		t.Cleanup(func() { s.Shutdown(t.Context()) })
		c, other := pipeClient(t, s), pipeClient(t, s)
		late := strings.Repeat("!", 100_000)
		for _, step := range []struct{ commands, want string }{
			{"ZRANGE z 0 -1", late},
			{"ZSCAN z 0 COUNT 100", late},
			{"ZMSCORE z " + strings.Repeat("a ", 3000) + "short", "$2 77"},
			{"ZPOPMIN z 100", late},
			{"MULTI;ZRANGE z 0 -1;EXEC", late},
			{"MULTI;ZRANGEBYSCORE z 0 99;ZREMRANGEBYSCORE z 0 99;EXEC", late},
			{"MULTI;ZPOPMIN small;ZPOPMIN z 100;EXEC", late},
		} {
			other.do("DEL", "z")
			other.do("ZADD", "small", "1", "a")
			for i := range 3 {
				other.do("ZADD", "z", "1", strconv.Itoa(i)+strings.Repeat("#", 50_000))
			}
			release, commands := exhaust(s.opts.Budget), strings.Split(step.commands, ";")
			for _, command := range commands[:len(commands)-1] {
				c.do(strings.Fields(command)...)
			}
			c.send(strings.Fields(commands[len(commands)-1])...)
			awaitWaiters(t, s.opts.Budget, 1)
			other.expect(":3", "ZCARD", "z")
			other.expect(":1", "ZCARD", "small")
			other.expect(":2", "ZADD", "z", "2", late, "77", "short")
			release()
			if got := strings.Join(c.answer(), " "); !strings.Contains(got, step.want) {
				t.Errorf("%s, %.40s: the reply of %d bytes lacks the new member: %.60s", name, step.commands, len(got), got)
			}
		}
	}
}

func TestAPopThatWaitsForMemory(t *testing.T) {
	address, s := serveAlone(t)
	c, other := dial(t, address), dial(t, address)
	other.do("ZADD", "small", "1", "a")
	for i := range 20 {
		other.do("ZADD", "z", "1", strconv.Itoa(i)+strings.Repeat("#", 500_000))
	}
	release := exhaust(s.opts.Budget)
	defer release()
	if _, err := c.nc.Write(append(encode("ZPOPMIN", "small"), encode("ZPOPMIN", "z", "20")...)); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(c.answer(), " "); got != "*2 $1 a $1 1" { // the earlier pop does not wait with it
		t.Errorf("the first pop has returned %q", got)
	}
	awaitWaiters(t, s.opts.Budget, 1)
	_ = c.nc.Close()
	release()
	for s.open.Load() > 1 {
		runtime.Gosched()
	}
	other.expect(":20", "ZCARD", "z")
}
