package upgrade

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
)

// redis connects to the Redis port, and returns a function that sends a command and returns its reply.
func (n *node) redis() func(words ...any) any {
	n.t.Helper()
	nc, err := net.Dial("tcp", n.s.Address("redis", false))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { nc.Close() })
	in := bufio.NewReader(nc)
	return func(words ...any) any {
		fmt.Fprintln(nc, words...) // an inline command
		return n.reply(in)
	}
}

// redisKeys returns what is stored under each key that test/stored has written.
func (n *node) redisKeys() object {
	n.t.Helper()
	do := n.redis()
	keys := names(do("KEYS", "*-redis:*"), "")
	all := object{"count": len(keys)}
	for _, key := range keys {
		if do("TYPE", key) == "string" {
			all[key] = object{"value": do("GET", key), "expires": do("TTL", key) != "-1"}
			continue
		}
		if do("TYPE", key) == "zset" {
			all[key] = do("ZRANGE", key, "0 -1 WITHSCORES")
			continue
		}
		groups := object{}
		for _, group := range do("XINFO GROUPS", key).([]any) {
			name := group.([]any)[1].(string)
			pending := do("XPENDING", key, name, "- + 100").([]any)
			for _, entry := range pending {
				entry.([]any)[2] = "idle"
			}
			groups[name] = object{"info": group, "pending": pending}
		}
		all[key] = object{"length": do("XLEN", key), "entries": do("XRANGE", key, "- +"), "groups": groups}
	}
	return all
}

// reply reads a RESP2 value, and returns a string, a list or nil. An integer is returned as a
// string.
func (n *node) reply(in *bufio.Reader) any {
	n.t.Helper()
	line, err := in.ReadString('\n')
	if err != nil || line[0] == '-' {
		n.t.Fatal(line, err)
	}
	text := strings.TrimSpace(line[1:])
	size, _ := strconv.Atoi(text)
	switch {
	case line[0] == '+' || line[0] == ':':
		return text
	case size < 0:
		return nil
	case line[0] == '$':
		bulk := make([]byte, size+2)
		if _, err := io.ReadFull(in, bulk); err != nil {
			n.t.Fatal(err)
		}
		return string(bulk[:size])
	}
	list := make([]any, size)
	for i := range list {
		list[i] = n.reply(in)
	}
	return list
}
