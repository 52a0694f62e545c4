package redis

import (
	"slices"
	"strings"
	"testing"
)

// One client repeats writes, while another reads the keys a and b at a gateway, with many others between them.
func TestCommandsOnSeveralKeysSeeOneMoment(t *testing.T) {
	address, server := serveAtGateway(t)
	for _, c := range []struct {
		read, writes string
		possible     []string
	}{
		{"MGET", "SET a 1;SET b 1;SET b 0;SET a 0", []string{"$1 0 $1 0", "$1 1 $1 0", "$1 1 $1 1"}},
		{"EXISTS", "SET b 1;DEL a;SET a 1;DEL b", []string{":1", ":2"}},
		{"EXISTS", "MULTI;SET a 1;SET b 1;EXEC;DEL a b", []string{":0", ":2"}},
	} {
		reader, writer := dial(t, address), dial(t, address)
		writes, finished := strings.Split(c.writes, ";"), make(chan struct{})
		writer.doAll(writes...)
		go func() {
			defer close(finished)
			writer.doAll(slices.Repeat(writes, 100)...)
		}()
		for between := 0; !isClosed(finished); between = (between + 1) % 20 {
			got := reader.do(slices.Concat([]string{c.read, "a"}, slices.Repeat([]string{"none"}, between), []string{"b"})...)
			if got[0] == '*' {
				_, got, _ = strings.Cut(strings.ReplaceAll(got, " $-1", ""), " ")
			}
			if !slices.Contains(c.possible, got) {
				t.Errorf("beside %s, %s gives %s", c.writes, c.read, got)
				break
			}
		}
		<-finished
	}
	if locked, _ := server.keyLocks.Count(); locked > 0 {
		t.Errorf("%d keys stay locked", locked)
	}
}
