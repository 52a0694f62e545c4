package redis

import (
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
)

const (
	// announced is the Redis version reported to clients, which select features by it.
	announced = "8.8.0"
	// defaultUser is the user for an AUTH with only a password.
	defaultUser = "default"
)

// hello chooses the version of the protocol, after logging in if the client wants that.
func hello(s *session, args [][]byte) {
	three := s.Three
	if len(args) > 1 {
		v, ok := resp.Int(args[1])
		switch {
		case !ok:
			s.Error("ERR Protocol version is not an integer or out of range")
			return
		case v != 2 && v != 3:
			s.Error("NOPROTO unsupported protocol version")
			return
		}
		three = v == 3
	}
	var user, password, name []byte
	for i := 2; i < len(args); i++ {
		switch more := len(args) - 1 - i; {
		case is(args[i], "auth") && more >= 2:
			user, password = args[i+1], args[i+2]
			i += 2
		case is(args[i], "setname") && more >= 1:
			name = args[i+1]
			i++
		default:
			s.Error("ERR Syntax error in HELLO option '" + cut(args[i]) + "'")
			return
		}
	}
	switch {
	case user != nil && !s.login(string(user), string(password)):
		return
	case !s.known():
		s.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
		return
	case name != nil && !s.setName(name):
		return
	}
	s.Three = three
	s.about.set(func(a *about) { a.three = three })
	s.updateSubscriber()
	s.greet()
}

// greet answers HELLO.
func (s *session) greet() {
	s.Map(7)
	s.String("server")
	s.String("redis")
	s.String("version")
	s.String(announced)
	s.String("proto")
	if s.Three {
		s.Int(3)
	} else {
		s.Int(2)
	}
	s.String("id")
	s.Int(s.about.id)
	s.String("mode")
	s.String("standalone")
	s.String("role")
	s.String("master")
	s.String("modules")
	s.Array(0)
}

// auth authenticates the client.
func auth(s *session, args [][]byte) {
	if len(args) > 3 {
		s.Error(errSyntax)
		return
	}
	user, password := defaultUser, string(args[len(args)-1])
	if len(args) == 3 {
		user = string(args[1])
	} else if s.server.opts.Broker.Metadata.User(defaultUser) == nil {
		s.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
		return
	}
	if s.login(user, password) {
		s.ok()
	}
}

// login authenticates the client as user. On failure it writes the error reply and returns
// false.
func (s *session) login(user, password string) bool {
	b := s.server.opts.Broker
	_ = s.admit() // ignore the error: a known user may log in even without a cluster majority
	var rights *access.Snapshot
	var authenticated bool
	known, err := b.Lookup(func() bool {
		rights = b.Metadata.AccessSnapshot()
		authenticated = rights.Authenticate(user, password, s.principal.Loopback)
		return authenticated && b.Metadata.MayConnect(user, s.tenant)
	})
	if !known {
		text := errWrongPass
		if authenticated { // clients recognize a failed login by the start of the reply
			text += " The password is correct, but the user is disabled until it has permissions in the vhost /: grant some with 'polylog permission set'."
		}
		s.failLogin(user)
		if !s.failed(err) {
			s.Error(text)
		}
		return false
	}
	s.settle() // finish earlier commands as the previous user
	s.principal = rights.LoggedIn(s.principal, user)
	s.about.set(func(a *about) { a.user = user })
	s.updateSubscriber()
	return true
}

func selectCommand(s *session, args [][]byte) {
	switch n, ok := resp.Int(args[1]); {
	case !ok:
		s.Error(errInteger)
	case n != 0:
		s.Error("ERR DB index is out of range")
	default:
		s.ok()
	}
}

func ping(s *session, args [][]byte) {
	switch {
	case len(args) > 2:
		s.arity("ping")
	case s.subscribedMode():
		s.Array(2)
		s.String("pong")
		if len(args) == 2 {
			s.Bulk(args[1])
		} else {
			s.String("")
		}
	case len(args) == 2:
		s.Bulk(args[1])
	default:
		s.Simple("PONG")
	}
}

func echo(s *session, args [][]byte) { s.Bulk(args[1]) }

func quit(s *session, _ [][]byte) {
	s.over = true
	s.ok()
}

func reset(s *session, _ [][]byte) {
	s.unsubscribeAll()
	if s.quiet != skipThis {
		s.quiet = loud
	}
	s.multi, s.Three, s.principal.Name = transaction{}, false, ""
	s.about.set(func(a *about) { a.name, a.user, a.three = "", "", false })
	s.updateSubscriber()
	s.Simple("RESET")
}

func clusterOff(s *session, _ [][]byte) {
	s.Error("ERR This instance has cluster support disabled")
}
