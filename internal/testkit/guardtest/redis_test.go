package guardtest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
)

var redisProtocol = protocol{
	name: "redis", operations: redisOperations,
	logIn: func(n *node, c net.Conn, user string) {
		if answer := redisLogIn(c, user, password); answer != "+OK\r\n" {
			n.t.Fatalf("logging in to Redis: %q", answer)
		}
	},
	answer: func(c net.Conn, _ []byte) string {
		_ = c.(*net.TCPConn).CloseWrite() // half-closing also ends a blocking command
		text, _ := io.ReadAll(c)
		return string(text)
	},
	// A refusal consists only of errors, at least one of them NOPERM.
	refusal: regexp.MustCompile(`^(-.*\n)*-NOPERM .*\n(-.*\n)*$`),
	// These commands concern only the connection or the server's version, or list only
	// permitted keys and channels. A pattern delivers only permitted channels (channels_test.go).
	open: regexp.MustCompile(`^(AUTH|HELLO|PING|ECHO|QUIT|RESET|SELECT|READONLY|READWRITE|MULTI|EXEC|DISCARD|UNWATCH|WAIT.*|` +
		`PSUBSCRIBE|[PS]?UNSUBSCRIBE|PUBSUB .*|` +
		`CLIENT (GETNAME|SETNAME|SETINFO|ID|INFO|REPLY|NO-.*)|(CLUSTER|COMMAND|FUNCTION|MODULE|SCRIPT) .*|.* HELP|INFO|LASTSAVE|ROLE|TIME|` +
		`DBSIZE|KEYS|RANDOMKEY|SCAN)$`),
}

func redisCommand(line string) []byte {
	args := strings.Fields(line)
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b
}

func redisLogIn(c net.Conn, user, password string) string {
	_, _ = c.Write(redisCommand("AUTH " + user + " " + password))
	answer, _ := bufio.NewReader(c).ReadString('\n')
	return answer
}

// redisForms are lists of arguments, with K for a key and N for a number. Commands have no
// schema, so each is sent in every form, and at least one fits.
var redisForms = []string{
	"", "*", "0", "K", "K N", "K K N", "K K K N", "K K K N N", "K N K", "K * K N", "K - + COUNT N", "K K - + N", "K K K 0 0 COUNT N",
	"K FULL COUNT N", "0 COUNT N", "COUNT N STREAMS K 0", "GROUP K K COUNT N STREAMS K >",
}

func redisOperations(n *node, _ string) (all []operation) {
	served := n.promised("redis")
	for _, command := range served {
		if slices.Contains(served, command+"|help") {
			continue // each subcommand is tested separately
		}
		name := strings.ToUpper(strings.ReplaceAll(command, "|", " "))
		inEveryForm := func(key, number string) (b []byte) {
			for _, form := range redisForms {
				args := strings.Fields(form)
				for i, arg := range args {
					if value, ok := map[string]string{"K": key, "N": number}[arg]; ok {
						args[i] = value
					}
				}
				b = append(b, redisCommand(name+" "+strings.Join(args, " "))...)
			}
			return b
		}
		if n.target != "" {
			all = append(all, operation{name: name, plain: inEveryForm(n.target, "1000000000")}) // no key expires during a later command
			continue
		}
		last := redisCommand(name + " " + topic + " x")
		all = append(all, operation{
			name: name, plain: inEveryForm(topic, "1"),
			oversized: map[string][]byte{
				"numbers":   append(inEveryForm(topic, "1000000000"), inEveryForm(topic, "9223372036854775807")...),
				"texts":     inEveryForm(strings.Repeat("x", longText/10), "1"),
				"arguments": redisCommand(name + strings.Repeat(" "+topic, longList)),
			},
			unfinished: append(last[:len(last)-len("$1\r\nx\r\n")], "$16000000\r\nx"...),
		})
	}
	return all
}
