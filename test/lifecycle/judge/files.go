package judge

import "path"

// cachedFiles is how many segment and index files a server's store keeps open.
const cachedFiles = 64

// UncachedFiles counts the file descriptors that the store's cache of open segments does not
// explain, given their targets in /proc.
//
// A rewrite that keeps records adds a segment and its index, so at the shop's pace the cache can
// take longer to fill than a run lasts. It explains one descriptor for each existing file, up to its
// size. Linux appends " (deleted)" to the name of a removed file, which therefore counts.
func UncachedFiles(targets []string) int {
	cached := map[string]bool{}
	for _, target := range targets {
		if ext := path.Ext(target); ext == ".seg" || ext == ".idx" {
			cached[target] = true
		}
	}
	return len(targets) - min(len(cached), cachedFiles)
}
