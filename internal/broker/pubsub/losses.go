package pubsub

import "github.com/polylog-mq/polylog/internal/lib/codec"

// losses names the channels whose messages a node may have missed. The next control batch reports them, and that
// node drops their subscribers. Hub.mu guards it.
type losses struct {
	channels map[key]struct{}
	// all is set if there are too many channels to name.
	all bool
}

func (l *losses) add(k key) {
	switch _, listed := l.channels[k]; {
	case listed || l.all:
	case len(l.channels) == maxLost:
		*l = losses{all: true}
	case l.channels == nil:
		l.channels = map[key]struct{}{k: {}}
	default:
		l.channels[k] = struct{}{}
	}
}

// addBatch adds the messages and the reported losses in a batch that may not have arrived.
func (l *losses) addBatch(batch []byte) {
	for r := codec.NewReader(batch[headerSize:]); r.Len() > 0 && r.Err() == nil; {
		if x := readOperation(&r); x.op == opMessage || x.op == opLost {
			l.add(x.key)
		} else if x.op == opLostAny {
			*l = losses{all: true}
		}
	}
}

func (l *losses) empty() bool { return !l.all && len(l.channels) == 0 }

func (l *losses) appendTo(batch []byte) []byte {
	if l.all {
		return append(batch, opLostAny)
	}
	for k := range l.channels {
		batch = appendKey(batch, opLost, k)
	}
	return batch
}
