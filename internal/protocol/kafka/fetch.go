package kafka

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Fetch, key 1, versions 4-18.
//
// Returns whole record batches as stored, once min_bytes are available, an error
// occurs, or max_wait has passed. The first batch is returned even if it exceeds every
// limit. Supports fetch sessions (KIP-227), leader epoch checks (KIP-320) and
// divergence detection by last fetched epoch (KIP-595). read_committed stops at the
// last stable offset and gets the aborted transactions in the returned range.
//
// A partition whose records are being loaded from the bucket has none yet, and the others are
// answered meanwhile.
//
// The wait begins when all earlier requests of the connection are answered.
// For clients with a rack, see fetch_follower.go. Replicas do not fetch this way.

// fetchCall is one Fetch request while it is answered. It is pooled.
type fetchCall struct {
	*call
	req         wire.FetchRequest
	incremental *fetchSession // the session that the request continues
	rack        string        // the client's, or ""
	code        int16         // top-level error code
	parts       []fetchPart
	began       time.Duration // on the monotonic clock
	deadline    time.Duration // end of the long poll, on the monotonic clock
	minBytes    int
	maxBytes    int
	records     budget.Reservation
	lacks       int // size of a first batch for which no memory could be reserved, or 0

	guard *guard.Guard // see revoke.go

	// Method values, stored once to avoid an allocation per request.
	answerFn, resumeFn step
	releaseFn          func()
}

// fetchPart is one partition of a request.
type fetchPart struct {
	fetchKey
	fetchWish
	// refused is the error code for an unknown or unauthorized partition.
	refused   int16
	partition *shard.Partition
	found     fetchFound
	known     bool // unchanged, so omitted from the response
}

// fetchFound is the result of reading a partition.
type fetchFound struct {
	code          int16
	highWatermark int64
	lastStable    int64
	logStart      int64
	diverges      bool
	diverging     wire.EpochEnd
	result        shard.Result
	// aborted lists the aborted transactions among the records that were read, for
	// read_committed.
	aborted []topic.Aborted
	// cold is the broker.ErrCold of the read, or nil. bucketFailed means that the code is for
	// broker.ErrBucket. It does not end the wait, so clients do not spin during an outage.
	cold         error
	bucketFailed bool
	// preferred is the node to which the client is sent, or 0. early means that the offset is beyond
	// this follower's end, so the client is sent away only if the wait ends without those records.
	preferred record.NodeID
	early     bool
}

// reset releases the records, and leaves only an error code.
func (a *fetchFound) reset(code int16) {
	a.result.Release()
	*a = fetchFound{code: code, highWatermark: -1, lastStable: -1, logStart: -1, result: a.result, aborted: a.aborted[:0]}
}

// urgent reports whether the result ends the wait: an error, a redirect, or records that were left
// out because of a limit.
func (a *fetchFound) urgent() bool {
	return a.code != errNone && !a.bucketFailed || a.diverges || a.preferred != 0 && !a.early || a.result.More
}

func (s *Server) fetchCall() *fetchCall {
	if f, ok := s.fetchCalls.Get().(*fetchCall); ok {
		return f
	}
	f := &fetchCall{}
	f.answerFn, f.resumeFn, f.releaseFn = f.answer, f.resume, f.recycle
	f.guard = guard.New(s.opts.Broker.Metadata, f.refuseRevoked)
	return f
}

func fetch(c *call) {
	req, err := wire.ParseFetch(c.body, c.header.Version)
	if err != nil {
		c.fail(err)
		return
	}
	f := c.server.fetchCall()
	f.call, f.req, f.incremental, f.code = c, req, nil, errNone
	f.records, f.lacks = c.memory.Answers.NewReservation(), 0
	f.rack = c.noteRack(req.Rack)
	c.release = f.releaseFn
	f.maxBytes = min(max(int(req.MaxBytes), 0), maxFetchBytes)
	f.minBytes = min(int(req.MinBytes), f.maxBytes)
	wait := time.Duration(max(req.MaxWaitMillis, 0)) * time.Millisecond
	f.began = c.server.opts.Clock.Mono()
	f.deadline = f.began + wait
	f.guard.Begin()
	f.open()
	if f.catchUpWithClient() {
		wait = f.deadline - c.server.opts.Clock.Mono()
	}
	if f.code != errNone || f.readAuthorized() || !f.mayWait(wait > 0) {
		c.then(f.answerFn)
		return
	}
	c.write = f.resumeFn
	f.wait(wait)
}

// open collects the partitions to fetch, from the request or from its session.
func (f *fetchCall) open() {
	s := f.server.sessions
	if f.req.SessionEpoch == initialEpoch || f.req.SessionEpoch == finalEpoch {
		if f.req.SessionID != sessionless {
			s.close(f.req.SessionID)
		}
		for w := f.req.Topics(); w.NextTopic(); {
			name := f.name(w.Name)
			for w.NextPartition() {
				f.part(fetchKey{name, w.ID, w.Partition}, wishOf(&w))
			}
		}
		f.resolve()
		return
	}
	session := s.get(f.req.SessionID)
	if session == nil {
		f.code = errFetchSessionIDNotFound
		return
	}
	session.mu.Lock()
	defer session.mu.Unlock()
	f.code = session.check(f.req.SessionEpoch, f.header.Version >= firstTopicIDVersion)
	if f.code != errNone {
		return
	}
	session.update(&f.req)
	if session.order.Len() == 0 {
		s.close(session.id)
		return
	}
	if !s.touch(session, f.server.opts.Clock.Mono(), session.order.Len()) {
		f.code = errFetchSessionIDNotFound
		return
	}
	session.epoch = nextEpoch(session.epoch)
	f.incremental = session
	for e := session.order.Front(); e != nil; e = e.Next() {
		entry := e.Value.(*fetchEntry)
		f.part(entry.fetchKey, entry.fetchWish)
	}
	f.resolve()
}

func (f *fetchCall) part(key fetchKey, wish fetchWish) {
	if len(f.parts) < cap(f.parts) {
		f.parts = f.parts[:len(f.parts)+1]
	} else {
		f.parts = append(f.parts, fetchPart{})
	}
	p := &f.parts[len(f.parts)-1]
	p.fetchKey, p.fetchWish = key, wish
	p.refused, p.partition, p.known = errNone, nil, false
}

// resolve finds the partitions and asks whether they may be read.
func (f *fetchCall) resolve() {
	var topic *shard.Topic
	var refused int16
	for i := range f.parts {
		p := &f.parts[i]
		if i == 0 || p.name != f.parts[i-1].name || p.id != f.parts[i-1].id {
			topic, refused = f.topic(p.fetchKey)
		}
		p.refused = refused
		if refused != errNone {
			continue
		}
		if p.number < 0 || int(p.number) >= len(topic.Partitions) {
			p.refused = errUnknownTopicOrPartition
			continue
		}
		p.partition = topic.Partitions[p.number]
	}
}

// topic finds a topic, or the code to refuse it with.
func (f *fetchCall) topic(key fetchKey) (t *shard.Topic, refused int16) {
	name := key.name
	if f.header.Version >= firstTopicIDVersion {
		t = f.server.opts.Broker.Metadata.TopicByID(key.id)
		if t == nil {
			return nil, f.unknown()
		}
		name = t.Name
	}
	if !f.allows(access.Consume, access.Topic, name) {
		return nil, errTopicAuthorizationFailed
	}
	if t == nil {
		t = f.server.opts.Broker.Metadata.Topic(name)
	}
	if t == nil {
		return nil, f.unknown()
	}
	return t, errNone
}

// firstTopicIDVersion is the first Fetch version that identifies topics by id.
const firstTopicIDVersion = 13

// unknown is the code for a topic that does not exist.
func (f *fetchCall) unknown() int16 {
	if f.header.Version >= firstTopicIDVersion {
		return errUnknownTopicID
	}
	return errUnknownTopicOrPartition
}

// readAuthorized is read without the partitions whose right has been revoked, which end the wait.
func (f *fetchCall) readAuthorized() (ready bool) {
	for ready = f.read(); f.guard.Check() != nil; ready = true {
		f.read()
	}
	return ready
}

// read reads all partitions, and reports whether to respond now: there are enough bytes, a read
// error, or nothing to wait for.
func (f *fetchCall) read() (ready bool) {
	maxBytes := min(f.records.Offer(f.maxBytes), f.maxBytes)
	f.lacks = 0
	size, readable := 0, 0
	for i := range f.parts {
		p := &f.parts[i]
		p.found.reset(p.refused)
		if p.refused != errNone {
			continue
		}
		readable++
		f.readReserved(p, maxBytes-size, size == 0)
		size += p.found.result.Size
		ready = ready || p.found.urgent()
	}
	f.records.Resize(size)
	return f.lacks == 0 && (ready || readable == 0 || size >= min(f.minBytes, max(maxBytes, 1)))
}

// readPart reads one partition, up to the given number of bytes. If the boolean is true, the
// first batch is returned even if it exceeds that limit.
func (f *fetchCall) readPart(p *fetchPart, left int, first bool) {
	if f.rack != "" && f.readAtFollower(p, left, first) {
		return
	}
	a := &p.found
	a.code = f.checkEpoch(p.partition, p.leaderEpoch)
	if a.code != errNone {
		if a.code == errUnknownTopicOrPartition {
			a.code = f.unknown() // deleted while the call waited
		}
		return
	}
	a.code = f.locate(p)
	if a.code != errNone || a.diverges {
		return
	}
	a.preferred = f.nearerReplica(p)
	if a.preferred == 0 {
		f.readRecords(p, left, first)
	}
}

// locate checks the fetch offset against this node's replica, and notes the replica's bounds.
func (f *fetchCall) locate(p *fetchPart) (code int16) {
	a := &p.found
	// Read the log start offset first, so that it cannot exceed the high watermark read after
	// it.
	logStart := p.partition.LastReplica().LogStartOffset()
	stable := p.partition.LastReplica().LastStable()
	high := p.partition.LastReplica().HighWatermark()
	from := record.Offset(p.offset)
	if from > high && f.server.opts.BeyondEnd != nil {
		f.server.opts.BeyondEnd(p.partition.ID(), from)
	}
	if p.lastEpoch >= 0 {
		if code := f.diverging(p); code != errNone {
			return code
		}
	}
	if from < logStart || from > high && !a.diverges {
		a.diverges = false
		return errOffsetOutOfRange
	}
	a.highWatermark, a.lastStable, a.logStart = int64(high), int64(stable), int64(logStart)
	return errNone
}

// readRecords is the part of readPart that follows locate.
func (f *fetchCall) readRecords(p *fetchPart, left int, first bool) {
	a := &p.found
	from, limit := record.Offset(p.offset), record.Offset(a.highWatermark)
	if f.committed() {
		limit = record.Offset(a.lastStable)
	}
	maxBytes := min(int(p.maxBytes), left)
	if from >= limit || maxBytes <= 0 && !first {
		return
	}
	a.result.NoWait, a.result.Mapped, a.result.Reader = true, true, f.fetcher
	switch err := p.partition.LastReplica().Read(&a.result, from, limit, maxBytes, first); {
	case err == nil:
		if f.committed() && a.result.Size > 0 {
			a.aborted = p.partition.LastReplica().Aborted(a.aborted, from, a.result.Next)
		}
	case errors.Is(err, broker.ErrCold):
		a.cold = err
	case errors.Is(err, broker.ErrBucket):
		a.code, a.bucketFailed = codeOf(err), true
	default:
		a.code = codeOf(err)
		a.highWatermark, a.lastStable, a.logStart = -1, -1, -1
	}
}

func (f *fetchCall) committed() bool { return f.req.Isolation == 1 }

// diverging checks whether the client's log diverges from the partition's log before the fetch
// offset.
func (f *fetchCall) diverging(p *fetchPart) (code int16) {
	epoch, end := p.partition.LastReplica().EpochEnd(record.Epoch(p.lastEpoch))
	if epoch < 0 || end < 0 {
		return errOffsetOutOfRange
	}
	if int32(epoch) < p.lastEpoch || int64(end) < p.offset {
		p.found.diverges = true
		p.found.diverging = wire.EpochEnd{Epoch: int32(epoch), EndOffset: int64(end)}
	}
	return errNone
}

// wait suspends the call until more records arrive or the timeout expires.
func (f *fetchCall) wait(timeout time.Duration) {
	if f.lacks > 0 {
		f.awaitMemory()
		return
	}
	s := f.session
	if s.waiter == nil {
		s.waiter = f.server.opts.Broker.NewWaiter(f.pipe.wake)
	}
	size := 0
	interests := s.interests[:0]
	for i := range f.parts {
		p := &f.parts[i]
		size += p.found.result.Size
		if p.refused != errNone {
			continue
		}
		seen := p.found.highWatermark
		if f.committed() {
			seen = p.found.lastStable
		}
		interests = append(interests, shard.Interest{
			Partition: p.partition, Seen: record.Offset(seen), Stable: f.committed(), Cold: p.found.cold,
		})
	}
	s.interests = interests
	f.releaseRecords() // f.resume reads the records again after the wait
	f.pipe.poll(f.call)
	s.waiter.Wait(interests, max(f.minBytes-size, 1), timeout)
}

// resume retries the fetch after a wait. During shutdown it does not wait again.
func (f *fetchCall) resume(c *call, out *wire.Output) bool {
	left := f.deadline - f.server.opts.Clock.Mono()
	if !f.readAuthorized() && f.mayWait(left > 0) {
		f.wait(left)
		return false
	}
	return f.answer(c, out)
}

// answer writes the response.
func (f *fetchCall) answer(c *call, out *wire.Output) bool {
	c.server.fetchTimes.observe(c.server.opts.Clock.Mono() - f.began)
	id := f.settleSession()
	topics, size := 0, 0
	f.topics(func(parts []fetchPart) {
		topics++
		for i := range parts {
			if p := &parts[i]; p.found.result.Size > 0 {
				size += p.found.result.Size
				p.partition.NoteFetched(&p.found.result, record.Offset(p.offset))
			} else if p.found.preferred != 0 && p.found.preferred != p.partition.Leader() {
				f.redirects.note(p.partition.ID(), p.offset)
			}
		}
	})
	f.countFetched(size)
	enc := wire.FetchResponse{Version: c.header.Version}
	m := c.beginResponse(out)
	enc.Begin(out, c.spend(access.FetchRate, float64(size)), f.code, id, topics)
	astray := false
	f.topics(func(parts []fetchPart) {
		n := 0
		for i := range parts {
			if !parts[i].known {
				n++
			}
		}
		enc.Topic(out, parts[0].name, parts[0].id, n)
		for i := range parts {
			if !parts[i].known {
				a := f.fetched(&parts[i])
				astray = astray || a.Leader.Node >= 0
				enc.Partition(out, &a)
			}
		}
		enc.EndTopic(out)
	})
	var nodes []wire.Endpoint
	if astray {
		nodes = c.endpoints()
	}
	enc.End(out, nodes)
	out.End(m)
	return true
}

// topics calls fn for each run of consecutive parts of one topic, if at least one of them is in
// the response.
func (f *fetchCall) topics(fn func(parts []fetchPart)) {
	for rest := f.parts; len(rest) > 0; {
		n, in := 0, false
		for n < len(rest) && rest[n].name == rest[0].name && rest[n].id == rest[0].id {
			in = in || !rest[n].known
			n++
		}
		if in {
			fn(rest[:n])
		}
		rest = rest[n:]
	}
}

// settleSession creates a session if requested, or records the response in the existing
// one. It returns the session id for the response.
func (f *fetchCall) settleSession() (id int32) {
	switch {
	case f.code != errNone:
		return sessionless
	case f.incremental != nil:
		f.incremental.mu.Lock()
		defer f.incremental.mu.Unlock()
		for i := range f.parts {
			p := &f.parts[i]
			p.known = !f.incremental.told(p.fetchKey, &p.found)
		}
		return f.incremental.id
	case f.req.SessionEpoch != initialEpoch:
		return sessionless
	}
	s := f.server.sessions.create(f.server.opts.Clock.Mono(), len(f.parts), f.header.Version >= firstTopicIDVersion)
	if s == nil {
		return sessionless
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range f.parts {
		p := &f.parts[i]
		s.put([]byte(p.name), p.id, p.number, p.fetchWish)
		s.told(p.fetchKey, &p.found)
	}
	return s.id
}

// fetched returns what the response says of one partition.
func (f *fetchCall) fetched(p *fetchPart) wire.FetchedPartition {
	a := wire.FetchedPartition{
		Partition:     p.number,
		Code:          p.found.code,
		HighWatermark: p.found.highWatermark,
		LastStable:    p.found.lastStable,
		LogStart:      p.found.logStart,
		Leader:        wire.NoLeader,
		Preferred:     int32(p.found.preferred),
		Records:       p.found.result.Buffers,
		Size:          p.found.result.Size,
	}
	if f.committed() {
		a.Aborted = noneAborted
		for _, t := range p.found.aborted {
			a.Aborted = append(a.Aborted, wire.AbortedTransaction{ProducerID: t.Producer, FirstOffset: int64(t.First)})
		}
	}
	if p.found.early { // the client has seen higher watermarks
		a.HighWatermark, a.LastStable = -1, -1
	}
	if p.found.diverges {
		a.Diverging = &p.found.diverging
	}
	if f.header.Version >= 16 && (a.Code == errNotLeaderOrFollower || a.Code == errFencedLeaderEpoch) {
		a.Leader = leaderOf(p.partition)
	}
	return a
}

// noneAborted is the empty, non-null list of aborted transactions for read_committed.
var noneAborted = []wire.AbortedTransaction{}

// recycle releases the record bytes and returns the call to the pool.
func (f *fetchCall) recycle() {
	f.releaseRecords()
	for i := range f.parts {
		f.parts[i].partition = nil
	}
	pool := &f.server.fetchCalls
	f.call, f.incremental = nil, nil
	if cap(f.parts) <= maxPooledParts {
		f.parts = f.parts[:0]
		pool.Put(f)
	}
}
