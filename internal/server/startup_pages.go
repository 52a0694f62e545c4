package server

import (
	"fmt"
	"strings"
)

// addressRange is a part of the process's address space: [from, to).
type addressRange struct{ from, to uintptr }

// unchangedMappings returns the read-only mappings of a file in the text of /proc/self/smaps. It
// leaves out a mapping with private copies of pages, such as relocated data or a debugger's
// breakpoints, because unmapping those pages would undo the changes.
func unchangedMappings(smaps, path string) (found []addressRange) {
	var current addressRange
	var candidate bool
	for line := range strings.Lines(smaps) {
		switch fields := strings.Fields(line); {
		case len(fields) < 2:
		case !strings.HasSuffix(fields[0], ":"): // "from-to permissions offset device inode path"
			_, err := fmt.Sscanf(fields[0], "%x-%x", &current.from, &current.to)
			candidate = err == nil && !strings.Contains(fields[1], "w") && strings.HasSuffix(line, " "+path+"\n")
		case fields[0] == "Anonymous:" || fields[0] == "Swap:":
			candidate = candidate && fields[1] == "0"
		case fields[0] == "VmFlags:" && candidate: // the last line of a mapping
			found = append(found, current)
		}
	}
	return found
}
