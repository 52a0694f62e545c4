package pubsub

import "github.com/polylog-mq/polylog/internal/lib/codec"

// losses names the channels whose messages a node may have missed. The next control batch reports them, and that
// node drops their subscribers. Hub.mu guards it.
type losses struct {
	channels map[key]Reason
	// all is set if there are too many channels to name, and why is then the reason.
	all bool
	why Reason
}

func (l *losses) add(k key, why Reason) {
	switch _, listed := l.channels[k]; {
	case listed || l.all:
	case len(l.channels) == maxLost:
		*l = losses{all: true, why: why}
	case l.channels == nil:
		l.channels = map[key]Reason{k: why}
	default:
		l.channels[k] = why
	}
}

// addBatch adds the messages and the reported losses in a batch that may not have arrived.
func (l *losses) addBatch(batch []byte) {
	for r := codec.NewReader(batch[headerSize:]); r.Len() > 0 && r.Err() == nil; {
		switch x := readOperation(&r); x.op {
		case opMessage:
			l.add(x.key, NodeDisconnected)
		case opLost:
			l.add(x.key, x.why)
		case opLostAny:
			*l = losses{all: true, why: x.why}
		}
	}
}

func (l *losses) empty() bool { return !l.all && len(l.channels) == 0 }

func (l *losses) appendTo(batch []byte) []byte {
	if l.all {
		return append(batch, opLostAny, byte(l.why))
	}
	for k, why := range l.channels {
		batch = append(appendKey(batch, opLost, k), byte(why))
	}
	return batch
}
