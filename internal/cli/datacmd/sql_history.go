package datacmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// maxHistory is the number of entries that the shell's history keeps.
const maxHistory = 1000

// sqlHistory is the shell's history, oldest entry first. It implements term.History.
type sqlHistory struct {
	entries []string
	// path is "" if the user has no home folder, and after the file could not be written.
	path string
	// recalled is set once the editor has shown an entry in its current line.
	recalled bool
}

func (a *app) loadSQLHistory() *sqlHistory {
	h := &sqlHistory{}
	if dir := a.Getenv("XDG_STATE_HOME", ""); dir != "" {
		h.path = filepath.Join(dir, "polylog", "sql-history")
	} else if home := a.Home(); home != "" {
		h.path = filepath.Join(home, ".local", "state", "polylog", "sql-history")
	}
	h.entries = h.stored()
	return h
}

// stored returns the file's entries, one per line. A file that cannot be read has none.
func (h *sqlHistory) stored() []string {
	text, _ := os.ReadFile(h.path)
	return strings.FieldsFunc(display.Escape(string(text), "\n"), func(r rune) bool { return r == '\n' })
}

// Add ignores a single line: remember receives the whole statement.
func (*sqlHistory) Add(string) {}

// Len returns the number of entries.
func (h *sqlHistory) Len() int { return len(h.entries) }

// At returns an entry, counting from the newest.
func (h *sqlHistory) At(i int) string {
	h.recalled = true
	return h.entries[len(h.entries)-1-i]
}

// remember adds the lines of a statement, and saves them in a file that only the user can read.
// As in many shells, a statement that starts with a space is left out. One that may hold a secret is not saved.
func (h *sqlHistory) remember(lines []string) error {
	entry := historyEntry(lines)
	if entry == "" || entry[0] == ' ' && lines[0] != "" {
		return nil
	}
	added := func(entries []string) []string {
		entries = slices.Compact(append(entries, strings.TrimPrefix(entry, " ")))
		return entries[max(len(entries)-maxHistory, 0):]
	}
	h.entries = added(h.entries)
	if h.path == "" || syntax.HasSecrets(strings.Join(lines, "\n")) {
		return nil
	}
	// Reading the file again keeps the entries that other shells have saved meanwhile.
	err := command.ReplacePrivateFile(h.path, []byte(strings.Join(added(h.stored()), "\n")+"\n"))
	if err != nil {
		h.path = ""
	}
	return err
}

// historyEntry joins a statement's lines with spaces. Where that would change its meaning, after a
// comment and inside quotes, it keeps the line end as a symbol.
func historyEntry(lines []string) string {
	var entry strings.Builder
	joinable, text := false, ""
	for i, line := range lines {
		switch {
		case i == 0:
			entry.WriteString(line)
		case !joinable:
			entry.WriteString("\n" + line)
		case strings.TrimSpace(line) != "":
			entry.WriteString(" " + strings.TrimLeft(line, " \t"))
		}
		text += line
		after := syntax.Split(text + " x;")
		joinable = len(after) > 0 && after[len(after)-1].Complete && !strings.Contains(line, "--")
		text += "\n"
	}
	return strings.NewReplacer("\n", "↵", "\t", "⇥", "↵", "␛↵", "⇥", "␛⇥", "␛", "␛␛").Replace(entry.String())
}

// typed returns the text that the editor's line stands for. The editor has only one line, so a recalled
// entry shows line ends and tabs as symbols.
func (h *sqlHistory) typed(line string) string {
	if !h.recalled {
		return line
	}
	return strings.NewReplacer("↵", "\n", "⇥", "\t", "␛↵", "↵", "␛⇥", "⇥", "␛␛", "␛").Replace(line)
}
