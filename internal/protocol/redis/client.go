package redis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
)

func formatUint(n uint64) string { return strconv.FormatUint(n, 10) }

// set updates the session's description under its lock.
func (a *about) set(change func(*about)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(a)
}

// describe describes a connection in a line, as CLIENT LIST does.
func (a *about) describe(now time.Time) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	flags, version, latest, user := "N", 2, "NULL", a.user
	counts, queued := a.pushes.describe()
	switch blocked := a.blocked.Load(); {
	case counts.Total() > 0 && blocked:
		flags = "Pb"
	case counts.Total() > 0:
		flags = "P"
	case blocked:
		flags = "b"
	}
	if a.three {
		version = 3
	}
	if c := a.latest.Load(); c != nil {
		latest = c.full
	}
	if user == "" {
		user = defaultUser
	}
	idle := max(now.UnixMilli()-a.at.Load(), 0) / 1000
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=0 name=%s age=%d idle=%d flags=%s db=0 sub=%d psub=%d ssub=%d multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=%d tot-mem=0 events=r cmd=%s user=%s redir=-1 resp=%d lib-name=%s lib-ver=%s",
		a.id, a.address, a.local, a.name, int64(now.Sub(a.since).Seconds()), idle, flags,
		counts[pubsub.Channel], counts[pubsub.Pattern], counts[pubsub.ShardChannel],
		queued, latest, user, version, a.lib, a.ver)
}

// kind returns the connection's TYPE, as CLIENT LIST and CLIENT KILL name it.
func (a *about) kind() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if counts, _ := a.pushes.describe(); counts.Total() > 0 {
		return "pubsub"
	}
	return "normal"
}

func clientID(s *session, _ [][]byte) { s.Int(s.about.id) }

func clientGetName(s *session, _ [][]byte) {
	if s.about.name == "" {
		s.Null()
		return
	}
	s.String(s.about.name)
}

func clientSetName(s *session, args [][]byte) {
	if s.setName(args[2]) {
		s.ok()
	}
}

// setName sets the connection's name. On failure it writes the error reply and returns false.
func (s *session) setName(name []byte) bool {
	if !isWord(name) {
		s.Error("ERR Client names cannot contain spaces, newlines or special characters.")
		return false
	}
	s.about.set(func(a *about) { a.name = string(name) })
	return true
}

// isWord reports whether b is valid as a field of a CLIENT LIST line.
func isWord(b []byte) bool {
	return len(b) <= maxLabel && !slices.ContainsFunc(b, func(c byte) bool { return c < '!' || c > '~' })
}

// maxLabel is how long the name of a connection or a library may be.
const maxLabel = 1 << 10

func clientSetInfo(s *session, args [][]byte) {
	if !isWord(args[3]) {
		s.Error("ERR " + strings.ToLower(cut(args[2])) + " cannot contain spaces, newlines or special characters.")
		return
	}
	switch value := string(args[3]); {
	case is(args[2], "lib-name"):
		s.about.set(func(a *about) { a.lib = value })
	case is(args[2], "lib-ver"):
		s.about.set(func(a *about) { a.ver = value })
	default:
		s.Error("ERR Unrecognized option '" + cut(args[2]) + "'")
		return
	}
	s.ok()
}

func clientInfo(s *session, _ [][]byte) { s.Text(s.about.describe(s.server.opts.Clock.Now()) + "\n") }

// clientList describes all connections, or those with the given IDs.
func clientList(s *session, args [][]byte) {
	var ids []int64
	var kind []byte
	switch {
	case len(args) == 2:
	case len(args) > 3 && is(args[2], "id"):
		for _, a := range args[3:] {
			n, ok := resp.Int(a)
			if !ok || n < 1 {
				s.Error("ERR Invalid client ID")
				return
			}
			ids = append(ids, n)
		}
	case len(args) == 4 && is(args[2], "type"):
		kind = args[3]
	default:
		s.Error(errSyntax)
		return
	}
	var text strings.Builder
	for _, c := range s.server.clients() {
		if a := &c.session.about; (ids == nil || slices.Contains(ids, a.id)) && (kind == nil || is(kind, a.kind())) {
			text.WriteString(c.session.about.describe(s.server.opts.Clock.Now()))
			text.WriteByte('\n')
		}
	}
	s.Text(text.String())
}

// clients returns the connections sorted by ID.
func (s *Server) clients() []*conn {
	all := s.gate.Open()
	slices.SortFunc(all, func(a, b *conn) int { return int(a.session.about.id - b.session.about.id) })
	return all
}

// clientKill closes the connection with the given address, or all that match the filters.
func clientKill(s *session, args [][]byte) {
	if len(args) == 3 {
		if s.kill(func(a *about) bool { return a.address == string(args[2]) }, false) == 0 {
			s.Error("ERR No such client")
			return
		}
		s.ok()
		return
	}
	if len(args)%2 != 0 {
		s.Error(errSyntax)
		return
	}
	spare := true
	var filters []func(*about) bool
	for i := 2; i < len(args); i += 2 {
		value := string(args[i+1])
		switch {
		case is(args[i], "id"):
			n, ok := resp.Int(args[i+1])
			if !ok || n < 1 {
				s.Error("ERR client-id should be greater than 0")
				return
			}
			filters = append(filters, func(a *about) bool { return a.id == n })
		case is(args[i], "addr"):
			filters = append(filters, func(a *about) bool { return a.address == value })
		case is(args[i], "laddr"):
			filters = append(filters, func(a *about) bool { return a.local == value })
		case is(args[i], "user"):
			filters = append(filters, func(a *about) bool {
				a.mu.Lock()
				defer a.mu.Unlock()
				return a.user == value || a.user == "" && value == defaultUser
			})
		case is(args[i], "type"):
			filters = append(filters, func(a *about) bool { return strings.EqualFold(value, a.kind()) })
		case is(args[i], "skipme") && (is(args[i+1], "yes") || is(args[i+1], "no")):
			spare = is(args[i+1], "yes")
		default:
			s.Error(errSyntax)
			return
		}
	}
	s.Int(s.kill(func(a *about) bool {
		return !slices.ContainsFunc(filters, func(f func(*about) bool) bool { return !f(a) })
	}, spare))
}

// kill closes the matching connections and returns their number. The session's own connection
// closes after the reply is written.
func (s *session) kill(chosen func(*about) bool, spareSelf bool) (n int64) {
	for _, c := range s.server.clients() {
		switch own := c.session == s; {
		case !chosen(&c.session.about), own && spareSelf:
			continue
		case own:
			s.over = true
		default:
			c.Abort()
		}
		n++
	}
	return n
}

// clientUnblock ends the wait of another connection.
func clientUnblock(s *session, args [][]byte) {
	how := int32(unblockTimeout)
	switch {
	case len(args) == 4 && is(args[3], "error"):
		how = unblockError
	case len(args) > 4, len(args) == 4 && !is(args[3], "timeout"):
		s.Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
		return
	}
	number, ok := resp.Int(args[2])
	if !ok {
		s.Error(errInteger)
		return
	}
	n := int64(0)
	for _, c := range s.server.clients() {
		if c.session.about.id == number && c.session.about.blocked.Load() {
			c.session.unblocked.Store(how)
			c.session.rouse()
			n++
		}
	}
	s.Int(n)
}

func clientSwitch(s *session, args [][]byte) {
	if !is(args[2], "on") && !is(args[2], "off") {
		s.Error(errSyntax)
		return
	}
	s.ok()
}

// clientReply switches answers off and on.
func clientReply(s *session, args [][]byte) {
	switch {
	case is(args[2], "on"):
		s.quiet = loud
		s.ok()
	case is(args[2], "off"):
		s.settle()
		s.quiet = silent
	case is(args[2], "skip"):
		if s.quiet != silent {
			s.quiet = skipNext
		}
	default:
		s.Error(errSyntax)
	}
}
