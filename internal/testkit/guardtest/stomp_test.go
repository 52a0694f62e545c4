package guardtest

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"

	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
)

var stompProtocol = protocol{
	name: "stomp", operations: stompOperations, answer: stompAnswer,
	logIn: func(n *node, c net.Conn, user string) {
		if answer := stompLogIn(c, user, password); !strings.HasPrefix(answer, "CONNECTED") {
			n.t.Fatalf("logging in to STOMP: %q", answer)
		}
	},
	refusal: regexp.MustCompile(`message:access_refused`),
	// These affect only the client's own connection, subscriptions and deliveries.
	open: regexp.MustCompile(`^(CONNECT|STOMP|UNSUBSCRIBE|ACK|NACK|BEGIN|COMMIT|ABORT|DISCONNECT)$`),
}

// stompDone is in the answer to a request that the broker has not refused.
const stompDone = "RECEIPT\nreceipt-id:done"

func stompRequest(frames ...string) []byte {
	return stompclient.Encode(append(frames, "DISCONNECT|receipt:done")...)
}

func stompLogIn(c net.Conn, user, password string) string {
	_, _ = c.Write(stompclient.Encode("CONNECT|accept-version:1.2|login:" + user + "|passcode:" + password))
	return readSome(c)
}

func stompAnswer(c net.Conn, _ []byte) (answer string) {
	for more := "?"; more != "" && !strings.Contains(answer, stompDone); answer += more {
		more = readSome(c)
	}
	return answer
}

func (n *node) askSTOMP(frames ...string) string {
	return n.ask(&stompProtocol, n.connect(&stompProtocol, root), stompRequest(frames...))
}

func stompSend(target, headers string, body []byte) string {
	return fmt.Sprintf("SEND|destination:/amq/queue/%s%s|content-length:%d||%s", target, headers, len(body), body)
}

// stompOperations returns every command in the server's list, and the kinds of destinations.
func stompOperations(n *node, _ string) (all []operation) {
	name, long := n.or(queue), strings.Repeat("x", longText)
	source, err := os.ReadFile("../../protocol/stomp/connection.go")
	list := regexp.MustCompile(`var commands = .*`).Find(source)
	if list == nil {
		n.t.Fatalf("the commands of STOMP were not found: %v", err)
	}
	add := func(command, variant, destination string) {
		rest := "|id:1|ack:client|prefetch-count:1|destination:" + destination
		op := operation{
			name:       command + variant,
			plain:      stompRequest(command + rest),
			unfinished: stompclient.Encode(command + rest + "|content-length:100000000||" + long[:5000]),
			oversized:  map[string][]byte{"headers": stompRequest(command + rest + strings.Repeat("|a:b", longList))},
		}
		for _, header := range []string{"destination", "id", "receipt", "transaction"} {
			op.oversized[header] = stompRequest(command + "|" + header + ":" + long + rest)
		}
		all = append(all, op)
	}
	for _, command := range regexp.MustCompile(`[A-Z]+`).FindAllString(string(list), -1) {
		add(command, "", "/amq/queue/"+name)
	}
	for _, command := range []string{"SEND", "SUBSCRIBE"} {
		add(command, ", queue", "/queue/"+name)
		add(command, ", reply", "/reply-queue/"+name+"|reply-to:/temp-queue/t")
		add(command, ", topic", "/topic/k|durable:true|auto-delete:false|x-queue-name:"+name)
	}
	return all
}

func waitInSTOMP(mode string) func(*node, net.Conn, string, named) func() string {
	return func(n *node, c net.Conn, _ string, o named) func() string {
		_, _ = c.Write(stompclient.Encode("SUBSCRIBE|id:1|prefetch-count:10|receipt:1|ack:" + mode + "|destination:/amq/queue/" + o.own))
		n.readUntil(c, "RECEIPT")
		return nil
	}
}

// subscribeInSTOMP consumes from an object until the test ends. The receipt may precede the first
// delivery, so a client that disconnected then might take nothing.
func (n *node) subscribeInSTOMP(name string) string {
	c := n.connect(&stompProtocol, root)
	_, _ = c.Write(stompclient.Encode("SUBSCRIBE|receipt:done|destination:/amq/queue/" + name))
	return stompAnswer(c, nil)
}

// unsubscribeDurably takes an object for the queue of a durable subscription, and deletes that.
func (n *node) unsubscribeDurably(name string) string {
	headers := "|id:1|ack:client|durable:true|auto-delete:false|x-queue-name:" + name
	return n.askSTOMP("SUBSCRIBE|destination:/topic/k"+headers, "UNSUBSCRIBE"+headers)
}

// stompStep sends frames, of which the last asks for a receipt.
func (d *dialogue) stompStep(frames string) pending {
	c := d.connect(&stompProtocol, "")
	stompLogIn(c, "guest", "guest")
	return pending{
		conn:    c,
		request: stompclient.Encode(strings.Fields(frames + "|receipt:done")...),
		confirmed: func(c net.Conn) (string, bool) {
			answer := stompAnswer(c, nil)
			return answer, strings.Contains(answer, stompDone)
		},
	}
}
