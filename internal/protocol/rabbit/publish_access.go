package rabbit

import "github.com/polylog-mq/polylog/internal/state/access"

// allowedQueues caches the routing keys with which a connection may publish to the default exchange, so that a user with
// rules is authorized without an allocation. It is valid for one snapshot and AccessVersion.
type allowedQueues struct {
	snapshot *access.Snapshot
	version  uint64
	keys     map[string]struct{}
}

// allowsPublish asks whether the client may publish the channel's message, whose properties are parsed.
// The keys that it checks are those by which the message is routed, so they include CC and BCC.
func (ch *Channel) allowsPublish() error {
	c := &ch.content
	if string(c.Exchange) != c.name {
		ch.countExchange()
		c.name, c.count, c.allowedBy = string(c.Exchange), nil, nil
	}
	meta := ch.server.opts.Broker.Metadata
	snapshot, version := meta.AccessSnapshot(), meta.AccessVersion()
	if snapshot == c.allowedBy && version == c.allowedAt {
		return nil
	}
	if c.name == "" {
		return ch.allowsDefaultExchange(snapshot, version)
	}
	if err := ch.allows(access.Produce, access.Exchange, c.name); err != nil {
		return err
	}
	if u := snapshot.User(ch.principal.Name); u == nil || len(u.Topics) == 0 {
		c.allowedBy, c.allowedAt = snapshot, version
		return nil
	}
	for _, key := range ch.routingKeys(&ch.current().props) {
		if err := ch.allowsKey(access.Produce, c.name, string(key)); err != nil {
			return err
		}
	}
	return nil
}

// allowsDefaultExchange checks every queue that the message names.
func (ch *Channel) allowsDefaultExchange(snapshot *access.Snapshot, version uint64) error {
	c, known := &ch.content, &ch.allowedQueues
	if snapshot != known.snapshot || version != known.version {
		known.snapshot, known.version = snapshot, version
		clear(known.keys)
	}
	if len(known.keys) == 0 && !snapshot.MayBeDenied(ch.principal.Name) && ch.allows(access.Produce, access.Exchange, "") == nil {
		c.allowedBy, c.allowedAt = snapshot, version
		return nil
	}
	if ch.isReply() && ch.allows(access.Produce, access.Exchange, "") == nil { // a reply address is no queue, so no denial covers it
		return nil
	}
	for _, key := range ch.routingKeys(&ch.current().props) {
		if _, ok := known.keys[string(key)]; ok {
			continue
		}
		name := string(key)
		if err := ch.allowsRight(access.PublishTo(ch.tenant, "", &name)); err != nil {
			return err
		}
		if known.keys == nil || len(known.keys) >= maxAllowedQueues {
			known.keys = map[string]struct{}{}
		}
		if len(name) <= access.MaxNameLen { // only a header can hold a longer key
			known.keys[name] = struct{}{}
		}
	}
	return nil
}
