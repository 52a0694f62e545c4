package judge

import "path"

// cachedFiles is how many segment and index files a server's store keeps open.
const cachedFiles = 64

// UncachedFiles counts the file descriptors that the store's cache of open segments does not
// explain, given their targets in /proc.
//
// The shop's segments accumulate and are freed in cycles about as long as a quarter of a run, so
// their handles can look like a leak. The cache explains one descriptor for each existing file, up to
// its size. Linux appends " (deleted)" to the name of a removed file, which therefore counts.
func UncachedFiles(targets []string) int {
	cached := map[string]bool{}
	for _, target := range targets {
		if ext := path.Ext(target); ext == ".seg" || ext == ".idx" {
			cached[target] = true
		}
	}
	return len(targets) - min(len(cached), cachedFiles)
}
