package mqtt

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// mapping translates between topics and routing keys.
type mapping struct{ dotsSeparate bool }

// normalize returns a topic or filter whose only separator is the slash.
func (m mapping) normalize(topic []byte) []byte {
	if m.dotsSeparate && bytes.IndexByte(topic, '.') >= 0 {
		return bytes.ReplaceAll(topic, []byte("."), []byte("/"))
	}
	return topic
}

// appendKey appends the routing key of a topic, or the binding key of a filter.
func (m mapping) appendKey(dst, topic []byte) []byte { return m.swap(dst, topic, '/', '.') }

// appendTopic reverses appendKey.
func (m mapping) appendTopic(dst, key []byte) []byte { return m.swap(dst, key, '.', '/') }

func (m mapping) key(topic string) string { return string(m.appendKey(nil, []byte(topic))) }

// swap exchanges the separators, and the wildcards for one level.
func (m mapping) swap(dst, name []byte, from, to byte) []byte {
	for _, c := range name {
		switch {
		case c == from:
			c = to
		case c == to && !m.dotsSeparate:
			c = from
		case c == '+':
			c = '*'
		case c == '*':
			c = '+'
		}
		dst = append(dst, c)
	}
	return dst
}

func checkTopic(topic []byte) error {
	switch {
	case len(topic) > maxTopic:
		return wire.Errorf(wire.InvalidTopic, "a topic of %d bytes exceeds the limit of %d", len(topic), maxTopic)
	case !wire.IsTopic(topic) || !isPortable(topic):
		return wire.Errorf(wire.InvalidTopic, "the topic %q is empty, or has a wildcard or a control character", topic)
	}
	return nil
}

// parseFilter checks a filter, and separates the group of a shared subscription from it.
func (m mapping) parseFilter(text []byte) (group, filter string, err error) {
	if len(text) > maxTopic {
		return "", "", wire.Errorf(wire.InvalidFilter, "a filter of %d bytes exceeds the limit of %d", len(text), maxTopic)
	}
	rest, shared := bytes.CutPrefix(text, []byte("$share/"))
	if shared {
		var name []byte
		name, rest, _ = bytes.Cut(rest, []byte("/"))
		if !wire.IsTopic(name) || len(rest) == 0 {
			return "", "", wire.Errorf(wire.InvalidFilter, "%q is not of the form $share/GROUP/FILTER", text)
		}
		group = string(name)
	}
	filter = string(m.normalize(rest))
	if filter == "" {
		return "", "", wire.Errorf(wire.InvalidFilter, "the filter is empty")
	}
	previous := ""
	for level := range strings.SplitSeq(filter, "/") {
		if previous == "#" || len(level) > 1 && hasWildcard(level) {
			return "", "", wire.Errorf(wire.InvalidFilter, "in the filter %q, a wildcard must be a whole level, and # the last one", text)
		}
		previous = level
	}
	return group, filter, nil
}

func hasWildcard(filter string) bool { return strings.ContainsAny(filter, "+#") }

// sharedQueueName returns the queue of a shared subscription. A hash replaces the end of a name that is too long.
func sharedQueueName(group, filter string) string {
	name := mqttstore.SharedQueuePrefix + group + "/" + filter
	if len(name) <= field.MaxName {
		return name
	}
	hash := fmt.Sprintf("#%x", sha256.Sum256([]byte(name))) // no filter continues after #
	return strings.ToValidUTF8(name[:field.MaxName-len(hash)], "") + hash
}
