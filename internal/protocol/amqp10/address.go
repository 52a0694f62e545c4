package amqp10

import (
	"net/url"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// address is a destination in the terms of AMQP 0-9-1. A queue is a key of the default exchange.
type address struct{ exchange, key []byte }

// queue returns the queue that the address names, or "" for an exchange.
func (a *address) queue() string {
	if len(a.exchange) > 0 {
		return ""
	}
	return string(a.key)
}

// parseAddress parses RabbitMQ's addresses of version 2, and the plain name of a queue.
func parseAddress(text string) (address, error) {
	if text != "" && text[0] != '/' {
		return address{key: []byte(text)}, checkName(text)
	}
	parts, err := splitPath(text)
	switch {
	case err != nil:
		return address{}, err
	case len(parts) == 2 && parts[0] == "queues" && parts[1] != "":
		return address{key: []byte(parts[1])}, nil
	case len(parts) < 2 || parts[0] != "exchanges":
		return address{}, badAddress(text)
	case rabbit.CleanName([]byte(parts[1])) == "" || parts[1] == "amq.default":
		return address{}, refuse(invalidField, "the default exchange has no address; use /queues/QUEUE")
	}
	parts = append(parts, "")
	return address{exchange: []byte(parts[1]), key: []byte(parts[2])}, nil
}

func badAddress(text string) error {
	return refuse(invalidField, "bad address '%.200s'; use /queues/QUEUE, /exchanges/EXCHANGE or /exchanges/EXCHANGE/KEY, with percent-encoded names", text)
}

// splitPath returns the one to three decoded segments of a path.
func splitPath(path string) ([]string, error) {
	if !strings.HasPrefix(path, "/") || strings.Count(path, "/") > 3 {
		return nil, badAddress(path)
	}
	parts := strings.Split(path[1:], "/")
	for i := range parts {
		var err error
		if parts[i], err = url.PathUnescape(parts[i]); err != nil {
			return nil, badAddress(path)
		}
		if err := checkName(parts[i]); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// checkName refuses a name or routing key that AMQP 0-9-1 could not carry.
func checkName(name string) error {
	if len(name) > field.MaxName {
		return refuse(invalidField, "the name '%.40s...' has %d bytes; the limit is %d", name, len(name), field.MaxName)
	}
	return nil
}

// refuseJMSTopic refuses a terminus with the capabilities by which JMS clients ask for a topic.
func refuseJMSTopic(capabilities []string) error {
	if slices.Contains(capabilities, "topic") || slices.Contains(capabilities, "temporary-topic") {
		return refuse(notImplemented, "JMS topics are not supported; bind a queue to an exchange instead")
	}
	return nil
}
