//go:build unix && (!linux || portable)

package supervisor

import "syscall"

// keepDescendants does nothing, because only Linux lets a process adopt orphans.
func keepDescendants(*syscall.SysProcAttr) {}

// childrenOutside returns none, because the only child is the command, which leads the group.
func childrenOutside(int) []int { return nil }
