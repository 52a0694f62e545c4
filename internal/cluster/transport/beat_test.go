package transport

import (
	"crypto/tls"
	"net"
	"testing"
	"time"
)

// Links that connected at different times still send their heartbeats together.
func TestHeartbeatsOfANodeCoincide(t *testing.T) {
	p := New(Options{})
	for _, c := range []struct {
		class     class
		now, next time.Duration
	}{
		{work, 410 * time.Millisecond, 500 * time.Millisecond},
		{work, 499 * time.Millisecond, 500 * time.Millisecond},
		{work, 500 * time.Millisecond, 600 * time.Millisecond},
		{urgent, 130 * time.Millisecond, 500 * time.Millisecond},
		{urgent, 501 * time.Millisecond, time.Second},
	} {
		l := &link{p: p, queue: newQueue(c.class)}
		if got := c.now + l.untilBeat(p.began.Add(c.now)); got != c.next {
			t.Errorf("%v at %v: the next heartbeat is at %v, want %v", c.class, c.now, got, c.next)
		}
	}
}

func TestHeartbeatsAreEchoedAboutOnceASecond(t *testing.T) {
	// Every write to this connection fails, so an error shows an attempt to answer.
	raw, _ := net.Pipe()
	v := &inboundConn{Conn: tls.Server(raw, &tls.Config{MinVersion: tls.VersionTLS13})}
	v.close()
	began, echoes := time.Now(), 0
	for at := time.Duration(0); at < silenceTime; at += workBeatEvery {
		if v.echo(began.Add(at)) != nil {
			echoes++
		}
	}
	if echoes != 6 {
		t.Errorf("%d echoes in %v, want 6", echoes, silenceTime)
	}
}
