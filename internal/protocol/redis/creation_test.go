package redis

import (
	"strconv"
	"strings"
	"testing"
)

// Of a stream and a value that are created under one key at the same time, exactly one gets it. Keys are used again, so
// that later rounds meet the claims of earlier ones.
func TestConcurrentCreationsOfOneKey(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(testing.TB) (string, *Server){"alone": serveAlone, "at a gateway": serveAtGateway} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address, _ := start(t)
			streamer, writer := dial(t, address), dial(t, address)
			for round := range 100 {
				key, winner := "k"+strconv.Itoa(round%7), "+string"
				write := []string{"SET", key, "v"}
				if round >= 50 {
					write, winner = []string{"ZADD", key, "1", "v"}, "+zset"
				}
				streamer.send("XADD", key, "*", "n", "1")
				for range round % 5 { // varies the head start
					writer.do("PING")
				}
				written, added := writer.do(write...), streamer.answer()[0]
				if strings.HasPrefix(written, "-WRONGTYPE") == strings.HasPrefix(added, "-WRONGTYPE") {
					t.Fatalf("round %d: XADD answers %s, and %s answers %s", round, added, write[0], written)
				}
				if written[0] == '-' {
					winner = "+stream"
				}
				streamer.expect(winner, "TYPE", key)
				writer.expect(":1", "DEL", key)
				writer.expect("+none", "TYPE", key)
			}
		})
	}
}

// WRONGTYPE does not halt a transaction, even if the key gets its value during the XADD.
func TestATransactionContinuesAfterLosingAKey(t *testing.T) {
	t.Parallel()
	address, _ := serve(t)
	a, b := dial(t, address), dial(t, address)
	for round := range 50 {
		key := "k" + strconv.Itoa(round)
		a.do("MULTI")
		a.do("XADD", key, "*", "n", "1")
		a.do("SET", "other", "v")
		b.send("SET", key, "v")
		if reply := a.do("EXEC"); !strings.HasSuffix(reply, "+OK") {
			t.Fatalf("round %d: EXEC answers %s", round, reply)
		}
		b.answer()
	}
}
