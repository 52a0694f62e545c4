package redis

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/keylocks"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/redis/fields"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// session is a connection's protocol state. It has the same owner as its conn, except for
// s.about, which other connections read.
type session struct {
	answers

	server    *Server
	peer      peer
	about     about
	principal access.Principal
	tenant    string // "" is the default
	// guard checks the rights of the command in s.guarded while it runs.
	guard   *guard.Guard
	guarded guardedCommand

	// aborted is closed when the connection is given up.
	aborted chan struct{}
	// shed is set when the node sheds the client, and says why.
	shed atomic.Pointer[error]

	streams map[string]*stream // by key
	packer  fields.Packer
	open    []*adding // batches being filled, at most one per stream
	flying  []*adding // submitted to the broker
	wrote   bool      // a batch was submitted since the last check for back-pressure
	result  shard.Result
	fields  [][]byte // of the entry being written
	// entrySize is about how many bytes an entry of the latest read took.
	entrySize int
	delivery  *delivery // nil before the first XREADGROUP
	streak    streak

	// pushes is nil before the first subscription.
	pushes *pushes
	// confirmed is set by a command whose reply is a push, which CLIENT REPLY does not suppress.
	confirmed bool
	published published

	// popped identifies the member that the latest pop has returned; see markPutBack.
	popped uint64

	// sharedKeys are locked until the writes in flight have completed; see key_locks.go.
	sharedKeys []keylocks.Key
	// readKeys are locked while a command reads a stream.
	readKeys []keylocks.Key

	// snapshot is set while a read of several keys runs without exclusive locks.
	snapshot *snapshot

	// finishing is nil unless the session is a finisher.
	finishing *finishing

	multi transaction
	execs uint64 // see steps.exec
	quiet quiet
	over  bool // the connection is to end once the answers are written

	// holdUpTimer runs while the session waits for its writes in a cluster; see beginWrite.
	holdUpTimer clock.Timer
	// abandoned is set once a command was held up and the client has disconnected. No further
	// command runs then, even in a transaction.
	abandoned bool

	// s.rouse wakes a blocked command by setting s.roused and signalling s.wake.
	roused    atomic.Bool
	wake      chan struct{}
	waiter    *shard.Waiter // nil before the first command that blocks
	unblocked atomic.Int32  // set by CLIENT UNBLOCK
}

// peer is the part of the connection that blocking commands need.
type peer interface {
	// flush writes the pending replies, and reports whether that succeeded.
	flush() bool
	// rest blocks until the session is woken or the given channel is closed; it may also return
	// early. It returns false if the connection must end. If the boolean parameter is true, it
	// also returns false when the client disconnects.
	rest(over <-chan struct{}, watch bool) bool
	// hungUp reports whether the client has closed the connection.
	hungUp() bool
	// awaitHungUp is hungUp for a command that was held up. It also sees a disconnect behind
	// unread input, and may block briefly.
	awaitHungUp() bool
	// exposeHangUp lets later calls of hungUp see such a disconnect. Any goroutine may call it.
	exposeHangUp()
	// startPushes prepares the connection for the messages of subscriptions. The session has the
	// output when it returns.
	startPushes() *pushes
}

// The type about is the description of a session that other clients see, as in CLIENT LIST.
type about struct {
	id      int64
	address string
	local   string
	since   time.Time

	latest  atomic.Pointer[command]
	at      atomic.Int64 // time of the latest command, in ms
	blocked atomic.Bool

	mu                   sync.Mutex
	name, user, lib, ver string
	three                bool
	blockedOn            [][]byte // the keys of the command that blocks
	pushes               *pushes
}

// quiet is whether the client wants answers (CLIENT REPLY).
type quiet uint8

const (
	loud quiet = iota
	skipNext
	skipThis
	silent
)

func newSession(s *Server, p peer, who access.Principal) *session {
	x := &session{server: s, peer: p, principal: who, streams: map[string]*stream{}, wake: make(chan struct{}, 1)}
	x.aborted = make(chan struct{})
	x.guard = guard.New(s.opts.Broker.Metadata, x.authorizeGuarded)
	x.init()
	x.OnError = x.countError
	x.about.id, x.about.since = s.ids.Add(1), s.opts.Clock.Now()
	return x
}

// close releases the session's broker resources.
func (s *session) close() {
	s.settle()
	if s.waiter != nil {
		s.waiter.Cancel()
	}
	if s.pushes != nil {
		s.pushes.subscriber.Close()
	}
}

// exec runs a command. Its arguments alias the connection's buffer.
func (s *session) exec(args [][]byte) {
	s.takePushes()
	switch s.quiet {
	case loud:
		s.dispatch(args)
		return
	case skipNext:
		s.quiet = skipThis
	case skipThis, silent:
	}
	s.settle()
	mark := len(s.B)
	s.confirmed = false
	s.dispatch(args)
	s.settle()
	if s.quiet != loud && !s.confirmed {
		s.B = s.B[:mark]
	}
	if s.quiet == skipThis {
		s.quiet = loud
	}
}

// dispatch finds a command, and runs it or puts it into the transaction.
func (s *session) dispatch(args [][]byte) {
	c := s.server.table.lookup(args)
	if c == nil || !c.has(pollable) || s.multi.begun {
		s.leavePoller()
	}
	s.track(c)
	s.answering = nil
	if text := s.refuse(c, args); text != "" {
		if c != nil {
			c.stats.rejected.Add(1)
		}
		if c != nil && c.name == "exec" && text != errNoAuth {
			s.abortTransaction(text)
			return
		}
		s.multi.spoiled = s.multi.spoiled || s.multi.begun
		s.Error(text)
		return
	}
	if s.multi.begun && !c.has(immediate) {
		s.enqueue(c, args)
		return
	}
	switch {
	case s.failed(s.awaitResumed(c)):
	case c.changesEntries():
		s.runOnEntries(c, args)
	case c.readsStream():
		s.runOnStream(c, args)
	case c.locksKeys():
		s.runLocked(c, args)
	default:
		s.run(c, args)
	}
}

// run runs a command that has passed validation.
func (s *session) run(c *command, args [][]byte) {
	if s.waitsForWrites(c) {
		s.settle()
	}
	s.track(c)
	s.streak.calls++
	s.answering = c
	defer func() { s.guarded = guardedCommand{} }() // its arguments would keep a large buffer alive
	err := s.refresh(c, args)
	if err != nil && c.subscribes() && !s.multi.running {
		if err = s.awaitMajority(err); err != nil {
			s.over = true // without a reply: clients subscribe again after a disconnect, but not after an error
			return
		}
	}
	if err == nil && s.multi.writesLater && c.readsEntries() {
		err = s.noteStreams(c.keysOf(args))
	}
	s.multi.noteFailure(err)
	if !s.failed(err) && !s.refused(s.multi.haltRefusal(c)) && s.stillMay(c, args) {
		if s.multi.running && len(s.B) >= s.maxReply() {
			s.runBriefly(c, args)
			return
		}
		c.run(s, args)
	}
}

// waitsForWrites reports whether a command that is about to run must wait for the earlier writes of its pipeline.
func (s *session) waitsForWrites(c *command) bool {
	switch {
	case c.has(prompt):
		return false
	case c.has(blocking):
		return !s.onlyAcks()
	}
	return c.onChannels != access.Produce || !s.onlyMessages()
}

// refuse returns why a command is not run, "" if it is.
func (s *session) refuse(c *command, args [][]byte) string {
	switch {
	case !s.known() && (c == nil || !c.has(anybody)):
		s.server.opts.Audit.Denied(s.entry("", "not logged in"))
		return errNoAuth
	case c == nil:
		return s.server.table.unknown(args)
	case c.arity > 0 && len(args) != c.arity, len(args) < -c.arity:
		return "ERR wrong number of arguments for '" + c.full + "' command"
	case !c.has(whileSubscribed) && s.subscribedMode():
		return "ERR Can't execute '" + c.full + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	}
	s.guard.Begin()
	return s.commandDenial(c, args)
}

// known reports whether the client is authenticated, or needs no authentication.
func (s *session) known() bool {
	return s.principal.Name != "" || s.authorize(access.Describe, access.Cluster, "") == nil
}

// alsoMay checks a second permission, which some uses of a command need. If it is missing,
// alsoMay writes the error reply and returns false.
func (s *session) alsoMay(a access.Action, key []byte) bool {
	if !s.allows(a, access.Topic, string(key)) {
		s.Error(refusal(s.principal, "", true))
		return false
	}
	return true
}

// ok writes OK.
func (s *session) ok() { s.Simple("OK") }

// arity writes the error reply for a wrong number of arguments.
func (s *session) arity(name string) {
	s.Error("ERR wrong number of arguments for '" + name + "' command")
}

// The function is reports whether arg equals word, ignoring case.
func is(arg []byte, word string) bool {
	return len(arg) == len(word) && strings.EqualFold(string(arg), word)
}

// parseBetween parses an integer within the given bounds. The last parameter is the error reply
// for a value out of that range.
func parseBetween(arg []byte, least, most int64, outside string) (n int64, refused string) {
	n, ok := resp.Int(arg)
	switch {
	case !ok:
		return 0, errInteger
	case n < least || n > most:
		return 0, outside
	}
	return n, ""
}
