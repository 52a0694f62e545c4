package redis

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
)

var (
	rewrite = flag.Bool("rewrite", false, "rewrite what tests compare with")
	accept  = flag.String("accept", "", "why Polylog answers otherwise where it does, for -rewrite to note")
	oracle  = flag.String("redis", "", "address of a Redis, whose answers -rewrite records in testdata/dialogues")
)

// A dialogue file records commands and Redis' raw replies, in the protocol version that ends
// the file's name. "NAME> command" is sent by the client NAME and answered at once. "NAME>>
// command" blocks, and its reply follows at "NAME<", which also reads a push. "!" gives the
// reason why Polylog replies differently, followed by Polylog's reply.
type step struct {
	comment string
	client  string
	line    string // "" reads the answer to an earlier command
	later   bool
	redis   []string
	why     string
	polylog []string
}

func parseDialogue(text string) (steps []step) {
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		var s *step
		if len(steps) > 0 {
			s = &steps[len(steps)-1]
		}
		name, rest, ok := strings.Cut(line, ">")
		switch {
		case strings.HasPrefix(line, "  ") && s.why == "":
			s.redis = append(s.redis, unquoteLine(line[2:]))
		case strings.HasPrefix(line, "  "):
			s.polylog = append(s.polylog, unquoteLine(line[2:]))
		case strings.HasPrefix(line, "! "):
			s.why = line[2:]
		case line == "" || line[0] == '#':
			steps = append(steps, step{comment: line})
		case strings.HasSuffix(line, "<"):
			steps = append(steps, step{client: strings.TrimSuffix(line, "<")})
		case ok && !strings.Contains(name, " "):
			later := strings.HasPrefix(rest, ">")
			steps = append(steps, step{client: name, line: strings.TrimSpace(strings.TrimPrefix(rest, ">")), later: later})
		}
	}
	return steps
}

func quoteLine(s string) string {
	if q := strconv.Quote(s); len(q) != len(s)+2 || strings.HasPrefix(s, `"`) || strings.HasSuffix(s, " ") {
		return q
	}
	return s
}

func unquoteLine(s string) string {
	if u, err := strconv.Unquote(s); err == nil && strings.HasPrefix(s, `"`) {
		return u
	}
	return s
}

func formatDialogue(steps []step) string {
	var b strings.Builder
	put := func(lines []string) {
		for _, l := range lines {
			b.WriteString("  " + quoteLine(l) + "\n")
		}
	}
	for _, s := range steps {
		switch {
		case s.client == "" && s.line == "":
			b.WriteString(s.comment + "\n")
			continue
		case s.line == "":
			b.WriteString(s.client + "<\n")
		case s.later:
			b.WriteString(s.client + ">> " + s.line + "\n")
		default:
			b.WriteString(s.client + "> " + s.line + "\n")
		}
		put(s.redis)
		if s.why != "" {
			b.WriteString("! " + s.why + "\n")
			put(s.polylog)
		}
	}
	return b.String()
}

// play runs a dialogue against a server and passes each reply to the given function.
func play(t *testing.T, address, version string, steps []step, heard func(s *step, got []string)) {
	clients := map[string]*client{}
	waiting := map[string][]string{}
	for i := range steps {
		s := &steps[i]
		if s.client == "" && s.line == "" {
			continue
		}
		c := clients[s.client]
		if c == nil {
			c = dial(t, address)
			clients[s.client] = c
			if version == "3" {
				c.do("HELLO", "3")
			}
		}
		if s.line == "" {
			heard(s, plain(waiting[s.client], c.answer()))
			delete(waiting, s.client)
			continue
		}
		words, err := resp.Split([]byte(s.line))
		if err != nil {
			t.Fatalf("%s: %v", s.line, err)
		}
		args := make([]string, len(words))
		for i, w := range words {
			args[i] = string(w)
		}
		c.send(args...)
		if s.later {
			waiting[s.client] = args
			awaitBlocked(address, len(waiting), t)
			continue
		}
		heard(s, plain(args, c.answer()))
	}
	for _, c := range clients {
		_ = c.nc.Close()
	}
}

// awaitBlocked polls INFO on a separate connection until want clients are blocked.
func awaitBlocked(address string, want int, t *testing.T) {
	c := dial(t, address)
	defer func() { _ = c.nc.Close() }()
	for end := time.Now().Add(20 * time.Second); !strings.Contains(c.do("INFO", "clients"), "blocked_clients:"+strconv.Itoa(want)+"\r\n"); {
		if time.Now().After(end) {
			t.Fatalf("%d clients do not wait", want)
		}
	}
}

// TestDialogues compares Polylog's replies with those recorded from Redis.
func TestDialogues(t *testing.T) { playDialogues(t, serve) }

func TestDialoguesAtAGateway(t *testing.T) { playDialogues(t, serveAtGateway) }

func playDialogues(t *testing.T, serve func(testing.TB) (string, *Server)) {
	files, err := filepath.Glob("testdata/dialogues/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no dialogues", err)
	}
	address := *oracle
	if address == "" {
		address, _ = serve(t)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			steps := parseDialogue(string(text))
			clean(t, address)
			play(t, address, strings.TrimSuffix(file, ".txt")[len(file)-5:], steps, func(s *step, got []string) {
				if *oracle != "" {
					s.redis = got
					return
				}
				want := s.redis
				if s.why != "" {
					want = s.polylog
				}
				if !slices.Equal(got, want) && *accept != "" {
					s.why, s.polylog = *accept, got
					return
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s%s\n got %q\nwant %q", s.client, s.line, got, want)
				}
			})
			if now := []byte(formatDialogue(steps)); (*oracle != "" || *accept != "") && *rewrite && !bytes.Equal(now, text) {
				if err := os.WriteFile(file, now, 0o600); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// clean deletes every key.
func clean(t *testing.T, address string) {
	c := dial(t, address)
	c.send("KEYS", "*")
	if keys := c.answer(); len(keys) > 1 {
		args := []string{"DEL"}
		for i := 2; i < len(keys); i += 2 {
			args = append(args, keys[i])
		}
		c.do(args...)
	}
}
