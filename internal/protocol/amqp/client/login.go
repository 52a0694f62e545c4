package client

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// The mechanisms that can be asked for in a URI.
const (
	plain    = "PLAIN"
	amqplain = "AMQPLAIN"
	external = "EXTERNAL"
)

// Inside is the mechanism for in-process connections. It needs no password, and the
// empty user name may do everything in the vhost.
const Inside = "INSIDE"

// Login holds credentials and connection options.
type Login struct {
	Vhost          string
	User, Password string
	// Mechanisms are the SASL mechanisms in order of preference; nil for PLAIN.
	Mechanisms []string
	// Name is the connection name that the server displays.
	Name string
	// Heartbeat is the heartbeat interval; 0 disables heartbeats.
	Heartbeat time.Duration
}

// response returns the SASL response for a mechanism.
func (l *Login) response(mechanism string) []byte {
	switch mechanism {
	case amqplain:
		return field.Table(nil).AppendString("LOGIN", l.User).AppendString("PASSWORD", l.Password)
	case external:
		return nil // the certificate identifies the user
	case Inside:
		return []byte(l.User)
	}
	return []byte("\x00" + l.User + "\x00" + l.Password)
}

// start answers connection.start.
func (l *Login) start(m *wire.ConnectionStart) (*wire.ConnectionStartOk, error) {
	offered := strings.Fields(string(m.Mechanisms))
	wanted := l.Mechanisms
	if wanted == nil {
		wanted = []string{plain}
	}
	i := slices.IndexFunc(wanted, func(name string) bool { return name == Inside || slices.Contains(offered, name) })
	if i < 0 {
		return nil, fmt.Errorf("the server offers the mechanisms %s, not %s", strings.Join(offered, ", "), strings.Join(wanted, ", "))
	}
	var can field.Table
	for _, name := range []string{
		"authentication_failure_close", "basic.nack", "connection.blocked", "consumer_cancel_notify", "publisher_confirms",
	} {
		can = can.AppendBool(name, true)
	}
	properties := field.Table(nil).AppendString("product", "Polylog").AppendTable("capabilities", can)
	if l.Name != "" {
		properties = properties.AppendString("connection_name", l.Name)
	}
	return &wire.ConnectionStartOk{
		ClientProperties: properties, Mechanism: []byte(wanted[i]), Response: l.response(wanted[i]), Locale: []byte("en_US"),
	}, nil
}

// open logs in and opens the channel.
func (c *Conn) open(l *Login) error {
	c.put([]byte(wire.ProtocolHeader))
	var start wire.ConnectionStart
	if err := c.expect(&start); err != nil {
		return err
	}
	c.server = slices.Clone(start.ServerProperties)
	answer, err := l.start(&start)
	if err != nil {
		return err
	}
	c.Send(0, answer)
	var tune wire.ConnectionTune
	if err := c.expect(&tune); err != nil {
		return err
	}
	beat := uint16(l.Heartbeat / time.Second)
	if tune.Heartbeat != 0 && beat != 0 {
		beat = min(beat, tune.Heartbeat)
	}
	c.frameMax = frameMax
	if tune.FrameMax != 0 {
		c.frameMax = min(c.frameMax, tune.FrameMax)
	}
	channels := tune.ChannelMax
	if channels == 0 {
		channels = 1<<16 - 1
	}
	c.Send(0, &wire.ConnectionTuneOk{ChannelMax: channels, FrameMax: c.frameMax, Heartbeat: beat})
	c.Send(0, &wire.ConnectionOpen{VirtualHost: []byte(l.Vhost)})
	if err := c.expect(&wire.ConnectionOpenOk{}); err != nil {
		return err
	}
	c.mu.Lock()
	c.beat = time.Duration(beat) * time.Second
	c.mu.Unlock()
	return c.Reopen()
}

// ClosedError is the server's reason for closing the connection or the channel.
type ClosedError struct {
	Code uint16
	Text string
	// Channel is set if only the channel was closed; Reopen opens it again.
	Channel bool
}

// Error returns the reply code and text.
func (e *ClosedError) Error() string { return fmt.Sprintf("%d %s", e.Code, e.Text) }

// Explanation returns Text without the leading name of the reply code.
func (e *ClosedError) Explanation() string {
	if _, text, ok := strings.Cut(e.Text, " - "); ok {
		return text
	}
	return e.Text
}
