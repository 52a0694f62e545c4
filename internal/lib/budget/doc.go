// Package budget bounds the memory of requests and answers across all clients (ADR 37).
//
//	Budget ── pool for requests ── Account (one per client) ── Reservation (one per request)
//	       └─ pool for answers  ── Account (one per client) ── Reservation (one per answer)
//
// A caller opens a Client for each connection, HTTP request or job, and grows a Reservation
// before it allocates. The package guarantees:
//
//   - Small requests and answers never wait. The first Allowance bytes of an account are
//     outside the pool, and cost one atomic operation on memory that no other client uses.
//   - An admitted request can finish. Answers have their own pool, so they do not wait for
//     requests; a caller must not wait for request memory while it keeps an answer. If a
//     reservation is larger than the pool, or all holders wait for more, one of them may
//     exceed the pool. A pool therefore holds at most 5/4 of its limit and one reservation,
//     plus what was added by Resize and Overdraw.
//   - A request and an answer that both exceed their pools are admitted together only if
//     they fit three times the budget (oversize.go).
//   - A client that stalls while it holds pool memory is disconnected (stall.go).
//   - No waiter starves: the pool admits its oldest and its newest waiter in turn.
//   - Requests and answers of ordinary size pass the queue (modest.go). If even they must
//     wait, all holders that have been silent for a second are disconnected at once.
//
// No lock is taken while nobody waits, except once per sweep by each account that uses the pool.
package budget
