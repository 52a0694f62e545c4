package rabbit

import "github.com/polylog-mq/polylog/internal/state/access"

// ActFor runs work for a client that has gone, under the rules of a connection but without a socket.
// work must call Client.Speak. When ActFor returns, each publish has been confirmed or has failed its
// channel; one that would wait for a resource alarm or back-pressure fails.
func (s *Server) ActFor(who access.Principal, vhost string, work func(*Client)) {
	c, giveUp := newClient(s, who.Host, who.Loopback), func() bool { return false }
	c.principal, c.tenant, c.phase, c.time = who, vhost, Running, c.Now()
	c.waitForAlarm, c.awaitAccepting = giveUp, giveUp
	work(c)
	c.AwaitPending()
	c.runPosted()
	c.end() // reports the confirms
}
