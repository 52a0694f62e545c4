package budget

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// client is a Client with one request.
type client struct {
	*Client
	request      Reservation
	disconnected atomic.Bool
}

// run runs a test in virtual time, with a budget whose pools have 10 MiB each.
func run(t *testing.T, test func(t *testing.T, b *Budget, open func() *client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := New(20*mib, slog.New(slog.DiscardHandler))
		var all []*client
		test(t, b, func() *client {
			c := new(client)
			c.Client = b.Open("test", nil, func() { c.disconnected.Store(true) })
			c.request = c.Requests.NewReservation()
			all = append(all, c)
			return c
		})
		for _, c := range all {
			c.Close()
		}
		<-time.After(2 * sweepInterval)
		if requests, answers := b.Usage(); requests.Reserved != 0 || answers.Reserved != 0 || requests.Waiting != 0 || b.requests.sweeping {
			t.Errorf("with all clients closed: %+v, %+v", requests, answers)
		}
	})
}

// await calls r.Await on a new goroutine, and returns once that call has finished or is
// blocked.
func await(r *Reservation, size int) <-chan error {
	result := make(chan error, 1)
	go func() { result <- r.Await(size) }()
	synctest.Wait()
	return result
}

func ended(result <-chan error) bool {
	synctest.Wait()
	return len(result) > 0
}

func TestSmallRequestsAndAnswersPassAQueue(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		holder, other, c := open(), open(), open()
		holder.request.Try(10 * mib)
		large := await(&open().request, 2*mib)
		if answer := holder.Answers.NewReservation(); ended(large) || !c.request.Try(Allowance) || !answer.Try(10*mib) {
			t.Fatal("a large request must wait, and neither a small one nor an answer")
		}
		second := c.Requests.NewReservation()
		holder.request.Resize(20 * mib)
		other.request.Resize(20 * mib) // leaves no room to pass the queue
		pipelined := await(&second, 100)
		if ended(pipelined) {
			t.Fatal("a request beyond the allowance overtook the queue")
		}
		c.request.Release()
		if !ended(pipelined) || ended(large) {
			t.Fatal("a request must stop waiting once it fits the allowance")
		}
		other.request.Release()
		holder.request.Release()
		if !ended(large) {
			t.Error("released memory did not reach the queue")
		}
	})
}

func TestOldestAndNewestTakeTurns(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		holder := open()
		holder.request.Try(10 * mib)
		var order []int
		for i := range 5 {
			c := open()
			go func() {
				_ = c.request.Await(30 * mib) // larger than the pool
				order = append(order, i)
				c.request.Release()
			}()
			synctest.Wait()
		}
		holder.request.Release()
		synctest.Wait()
		if !slices.Equal(order, []int{0, 4, 1, 3, 2}) {
			t.Errorf("admitted in the order %v", order)
		}
	})
}

// Growing requests all finish, although they repeatedly fill the pool and then ask for more.
func TestGrowingRequestsFinish(t *testing.T) {
	run(t, func(t *testing.T, b *Budget, open func() *client) {
		const largest = 12 * mib
		var all sync.WaitGroup
		for seed := range uint64(50) {
			c, random := open(), rand.New(rand.NewPCG(seed, 1))
			all.Go(func() {
				for range 10 {
					for size, final := 0, random.IntN(largest); size < final; {
						size = min(size+random.IntN(mib), final)
						if err := c.request.Await(size); err != nil {
							t.Error(err)
						}
						if used := b.requests.used.Load(); used > 10*mib*5/4+largest {
							t.Errorf("%d MiB are reserved", used/mib)
						}
						<-time.After(time.Duration(random.IntN(1000)))
					}
					c.request.Release()
				}
			})
		}
		all.Wait()
	})
}

func TestStalledClientsAreDisconnected(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		stalled, dripping, slow, served, parked, small := open(), open(), open(), open(), open(), open()
		for _, c := range []*client{stalled, dripping, slow, served, parked} {
			c.request.Try(mib)
		}
		small.request.Try(Allowance)
		for _, c := range []*client{stalled, dripping, slow, small} {
			c.Requests.BeginTransfer()
		}
		parked.Requests.Park()
		pass := func(d time.Duration) (disconnected []bool) {
			for range d / time.Second {
				<-time.After(time.Second)
				for c, n := range map[*client]int{dripping: 10, slow: 10 << 10} {
					c.Requests.EndTransfer(n)
					c.Requests.BeginTransfer()
				}
			}
			for _, c := range []*client{stalled, dripping, parked, slow, served, small} {
				disconnected = append(disconnected, c.disconnected.Load())
			}
			return disconnected
		}
		if got := pass(stallTime - time.Second); slices.Contains(got, true) {
			t.Errorf("too early: %v", got)
		}
		if got := pass(stallTime); !slices.Equal(got, []bool{true, true, false, false, false, false}) {
			t.Errorf("while nobody waits: %v", got)
		}
		open().request.Try(6 * mib)
		waiter := await(&open().request, 2*mib)
		if got := pass(contendedStallTime + time.Second); !slices.Equal(got, []bool{true, true, true, false, false, false}) || !ended(waiter) {
			t.Errorf("while one waits: %v", got)
		}
	})
}

func TestANewcomerPassesThousandsOfStalledClients(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		for range 2000 {
			c := open()
			go func() {
				if c.request.Await(mib) == nil {
					c.Requests.BeginTransfer()
				}
			}()
		}
		synctest.Wait()
		began := time.Now()
		if err := open().request.Await(mib); err != nil || time.Since(began) > 2*minStallTime {
			t.Errorf("after %v of virtual time: %v", time.Since(began), err)
		}
	})
}

func TestCloseAndCancelEndWaits(t *testing.T) {
	run(t, func(t *testing.T, b *Budget, open func() *client) {
		holder, closing, cancel := open(), open(), make(chan struct{})
		holder.request.Try(10 * mib)
		r := b.Open("cancelled", cancel, nil).Requests.NewReservation()
		results := []<-chan error{await(&closing.request, mib), await(&r, mib)}
		closing.Close()
		close(cancel)
		for _, result := range results {
			if err := <-result; !errors.Is(err, ErrClosed) {
				t.Errorf("a wait ended with %v", err)
			}
		}
		holder.Close()
		holder.request.Release() // must not release a second time
	})
}

func TestOfferAndOverdraw(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		first, second, third := &open().request, &open().request, &open().request
		if got := first.Offer(8 * mib); got != Allowance+10*mib/offerDivisor {
			t.Errorf("an empty pool offers %d", got)
		}
		if !first.Overdraw(15*mib) || second.Offer(mib) != Allowance {
			t.Errorf("a full pool offers %d", second.Size())
		}
		if !second.Overdraw(4*mib) || third.Overdraw(4*mib) {
			t.Error("the pool may be overdrawn to twice its limit, and no further")
		}
	})
}

func BenchmarkSmallRequest(b *testing.B) {
	budget := New(DefaultLimit, slog.New(slog.DiscardHandler))
	b.RunParallel(func(pb *testing.PB) {
		r := budget.Open("bench", nil, nil).Requests.NewReservation()
		for pb.Next() {
			r.Try(4 << 10)
			r.Release()
		}
	})
}

func TestModestRequestsPassAStalledOversizeOne(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		first := open()
		if !ended(await(&first.request, 30*mib)) {
			t.Fatal("a request larger than the pool must pass alone")
		}
		second, passed := await(&open().request, 30*mib), 0
		for range 20 {
			if ended(await(&open().request, mib/4+Allowance)) {
				passed++
			}
		}
		if passed < 9 || passed > 10 || ended(second) {
			t.Fatalf("%d modest requests passed, want a quarter of the pool; the second large one: %v", passed, ended(second))
		}
	})
}

func TestANestedClientDoesNotWaitForItsOwner(t *testing.T) {
	run(t, func(t *testing.T, b *Budget, open func() *client) {
		owner, inner := open(), open()
		inner.Nest()
		owner.request.Try(10 * mib)
		if !ended(await(&inner.request, 5*mib)) {
			t.Fatal("it waits")
		}
		if requests, _ := b.Usage(); requests.Reserved != 15*mib-2*Allowance {
			t.Errorf("%d bytes are reserved", requests.Reserved)
		}
	})
}

func TestTheWaitOfAClosedConnectionEnds(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		var gone atomic.Bool
		c := open()
		c.Requests.CloseIfGone(gone.Load)
		open().request.Try(10 * mib)
		result := await(&c.request, mib)
		<-time.After(3 * goneInterval)
		if ended(result) {
			t.Fatal("the wait of an open connection has ended")
		}
		gone.Store(true)
		if err := <-result; !errors.Is(err, ErrClosed) {
			t.Errorf("the wait ended with %v", err)
		}
	})
}

// TestAModestRequestIsServedAmongStalledClients: many clients grow step by step, as an
// unfinished Redis command or an open transaction does, and then stall.
func TestAModestRequestIsServedAmongStalledClients(t *testing.T) {
	for _, size := range []int{100 << 10, 300 << 10, mib, 4 * mib, 16 * mib} {
		run(t, func(t *testing.T, b *Budget, open func() *client) {
			b.SetLimit(LimitFor(307 * mib)) // as in a 512 MB container
			for i := range 200 {
				c := open()
				go func() {
					for n := min(64<<10, size); c.request.Await(n) == nil && n < size; {
						n = min(2*n, size)
					}
					if i%2 == 0 {
						c.Requests.Park()
					} else {
						c.Requests.BeginTransfer()
					}
				}()
			}
			for good, i := open(), 0; i < 100; i++ {
				<-time.After(100 * time.Millisecond)
				began := time.Now()
				if err := good.request.Await(200 << 10); err != nil || time.Since(began) > 2*minStallTime {
					t.Errorf("among clients of %d KiB, after %v of virtual time: %v", size>>10, time.Since(began), err)
					return
				}
				good.request.Release()
			}
		})
	}
}

func TestModestRequestsDoNotStarveALargeOne(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		var stop atomic.Bool
		var all sync.WaitGroup
		for i := range 100 {
			c := open()
			all.Go(func() {
				for !stop.Load() && c.request.Await(mib/4) == nil {
					<-time.After(time.Duration(50+i) * time.Millisecond)
					c.request.Release()
				}
			})
		}
		synctest.Wait()
		c := open()
		large := await(&c.request, 30*mib)
		<-time.After(2 * time.Second)
		if !ended(large) {
			t.Error("the large request still waits")
		}
		stop.Store(true)
		c.Close()
		all.Wait()
	})
}

func TestAModestAnswerIsKeptBesideAVeryLargeOne(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		open().request.Resize(40 * mib)
		if !open().request.Overdraw(200<<10) || open().request.Overdraw(mib) {
			t.Error("the modest answer must be kept, and no other")
		}
	})
}
