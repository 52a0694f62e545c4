// Package mapped maps an immutable file into memory, and remembers which of its record batches have
// been verified (ADR 16).
//
// A verification holds only for the bytes that were verified. The kernel may evict a page and read
// it again, from a disk that has been damaged meanwhile, and another program may write to the file.
// So File.Load checks before every use that the pages have stayed in this process's page table, and
// that the file's change time is the same. Otherwise it forgets all verifications of the file.
//
// A page that cannot be read raises SIGBUS when it is touched. Load reads the pages first and
// returns an error instead. They can still vanish later, so Go code must touch them only inside
// Guard. A system call that is given such a page fails with EFAULT.
//
// Mapping needs Linux 5.14 and a readable /proc/self/pagemap. Elsewhere Open fails.
package mapped
