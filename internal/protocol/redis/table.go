package redis

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
)

// table indexes the commands by name.
type table struct {
	byName map[string]*command
	subs   map[string]*command // client|id
}

func newTable() *table {
	t := &table{byName: map[string]*command{}, subs: map[string]*command{}}
	for _, group := range commands {
		for i := range group {
			c := group[i]
			c.full, c.stats = c.name, new(commandStats)
			c.subs = slices.Clone(c.subs)
			if c.subs != nil {
				c.subs = append(c.subs, command{
					name: "help", arity: 2, flags: prompt, group: c.group, since: "5.0.0", summary: "Prints this help.",
					run: func(s *session, _ [][]byte) { c.help(&s.Writer) },
				})
			}
			for j := range c.subs {
				sub := &c.subs[j]
				sub.full, sub.stats = c.name+"|"+sub.name, new(commandStats)
				t.subs[sub.full] = sub
			}
			t.byName[c.name] = &c
		}
	}
	return t
}

// longestName exceeds the length of every command name.
const longestName = 32

// lookup returns the command that is called, nil if there is none.
func (t *table) lookup(args [][]byte) *command {
	var b [2*longestName + 1]byte
	name, ok := appendLower(b[:0], args[0])
	if !ok {
		return nil
	}
	c := t.byName[string(name)]
	if c == nil || c.subs == nil || len(args) == 1 {
		return c
	}
	name, ok = appendLower(append(name, '|'), args[1])
	if !ok {
		return nil
	}
	return t.subs[string(name)]
}

func appendLower(dst, b []byte) ([]byte, bool) {
	if len(b) > longestName {
		return dst, false
	}
	for _, c := range b {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		dst = append(dst, c)
	}
	return dst, true
}

// unknown returns the error reply for an unknown command.
func (t *table) unknown(args [][]byte) string {
	if c := t.byName[fold(args[0])]; c != nil && c.subs != nil && len(args) > 1 {
		return "ERR unknown subcommand '" + cut(args[1]) + "'. Try " + strings.ToUpper(c.name) + " HELP."
	}
	var text strings.Builder
	text.WriteString("ERR unknown command '" + cut(args[0]) + "'")
	if missing := missingFeature(fold(args[0])); missing != "" {
		return text.String() + ": Polylog has no " + missing + seeManual
	}
	if len(args) > 1 {
		text.WriteString(", with args beginning with: ")
	}
	shown := 0
	for _, a := range args[1:] {
		if shown >= maxShown {
			break
		}
		a = a[:min(len(a), maxShown-shown)]
		text.WriteString("'" + string(a) + "' ")
		shown += len(a) + 3
	}
	return text.String()
}

// maxShown is the most bytes of client input that an error quotes.
const maxShown = 128

func cut(b []byte) string { return string(b[:min(len(b), maxShown)]) }

// all returns the commands by name.
func (t *table) all() []*command {
	return slices.SortedFunc(maps.Values(t.byName), func(a, b *command) int { return strings.Compare(a.name, b.name) })
}

func commandAll(s *session, _ [][]byte) {
	all := s.server.table.all()
	s.Array(len(all))
	for _, c := range all {
		c.describe(&s.Writer)
	}
}

// flagNames are the flag names that COMMAND reports.
var flagNames = []struct {
	flag flags
	name string
}{
	{write, "write"},
	{readonly, "readonly"},
	{admin, "admin"},
	{fast, "fast"},
	{blocking, "blocking"},
	{movable, "movablekeys"},
	{anybody, "no_auth"},
}

// describe writes a command as COMMAND INFO does.
func (c *command) describe(w *resp.Writer) {
	w.Array(10)
	w.String(c.full)
	w.Int(int64(c.arity))
	var names []string
	for _, f := range flagNames {
		if c.has(f.flag) {
			names = append(names, f.name)
		}
	}
	w.Set(len(names))
	for _, n := range names {
		w.Simple(n)
	}
	w.Int(int64(c.keys.first))
	w.Int(int64(c.keys.last))
	w.Int(int64(c.keys.step))
	w.Set(1)
	w.Simple("@" + c.group)
	w.Array(0) // tips
	w.Array(0) // key specifications
	w.Array(len(c.subs))
	for i := range c.subs {
		c.subs[i].describe(w)
	}
}

func commandCount(s *session, _ [][]byte) { s.Int(int64(len(s.server.table.byName))) }

func commandInfo(s *session, args [][]byte) {
	if len(args) == 2 {
		commandAll(s, args)
		return
	}
	s.Array(len(args) - 2)
	for _, name := range args[2:] {
		if c := s.server.table.named(name); c != nil {
			c.describe(&s.Writer)
		} else {
			s.NullArray()
		}
	}
}

// named returns the command of a name such as xadd or client|id.
func (t *table) named(name []byte) *command {
	if c := t.byName[fold(name)]; c != nil {
		return c
	}
	return t.subs[fold(name)]
}

func commandDocs(s *session, args [][]byte) {
	var all []*command
	for _, name := range args[2:] {
		if c := s.server.table.named(name); c != nil {
			all = append(all, c)
		}
	}
	if len(args) == 2 {
		all = s.server.table.all()
	}
	s.Map(len(all))
	for _, c := range all {
		c.document(&s.Writer)
	}
}

// document writes the name of a command and what it does.
func (c *command) document(w *resp.Writer) {
	w.String(c.full)
	if c.subs == nil {
		w.Map(3)
	} else {
		w.Map(4)
	}
	for _, s := range []string{"summary", c.summary, "since", c.since, "group", c.group} {
		w.String(s)
	}
	if c.subs == nil {
		return
	}
	w.String("subcommands")
	w.Map(len(c.subs))
	for i := range c.subs {
		c.subs[i].document(w)
	}
}

func commandList(s *session, args [][]byte) {
	if len(args) > 2 {
		s.Error(errSyntax)
		return
	}
	all := s.server.table.all()
	s.Array(len(all))
	for _, c := range all {
		s.String(c.name)
	}
}

func commandGetKeys(s *session, args [][]byte) {
	c := s.server.table.lookup(args[2:])
	switch {
	case c == nil:
		s.Error("ERR Invalid command specified")
		return
	case c.arity > 0 && len(args)-2 != c.arity, len(args)-2 < -c.arity:
		s.Error("ERR Invalid number of arguments specified for command")
		return
	}
	keys := c.keysOf(args[2:])
	if len(keys) == 0 {
		s.Error("ERR The command has no key arguments")
		return
	}
	s.Array(len(keys))
	for _, k := range keys {
		s.Bulk(k)
	}
}

// help writes the HELP reply of a command with subcommands.
func (c *command) help(w *resp.Writer) {
	name := strings.ToUpper(c.name)
	lines := []string{name + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"}
	for i := range c.subs {
		sub := &c.subs[i]
		args := ""
		if n := max(sub.arity, -sub.arity) - 2; n > 0 {
			args = " (" + strconv.Itoa(n) + " or more arguments)"
			if sub.arity > 0 {
				args = " (" + strconv.Itoa(n) + " arguments)"
			}
		}
		lines = append(lines, strings.ToUpper(sub.name)+args, "    "+sub.summary)
	}
	w.Array(len(lines))
	for _, l := range lines {
		w.Simple(l)
	}
}

// fold returns a word in lower case, for comparing.
func fold(b []byte) string { return strings.ToLower(string(b)) }
