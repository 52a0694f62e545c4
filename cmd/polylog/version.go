package main

import (
	"runtime/debug"
	"strings"
)

// version is the release that this source belongs to. packaging/release reads it from this line, and may replace it.
var version = "1.2.0"

// commitDigits is the length of a commit in a Go pseudo-version, so that all kinds of builds agree.
const commitDigits = 12

// release returns the version, with the commit as build metadata if the go command has recorded it:
// 1.0.0+0123456789ab, or 1.0.0+0123456789ab.modified. info may be nil.
func release(info *debug.BuildInfo) string {
	if info == nil {
		return version
	}
	commit, suffix := pseudoVersionCommit(info.Main.Version), ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value[:min(len(s.Value), commitDigits)]
		case s.Key == "vcs.modified" && s.Value == "true":
			suffix = ".modified"
		}
	}
	if commit == "" {
		return version
	}
	return version + "+" + commit + suffix
}

// pseudoVersionCommit returns the commit that "go install module@commit" has built, and "" for a tag.
func pseudoVersionCommit(moduleVersion string) string {
	last := moduleVersion[strings.LastIndexByte(moduleVersion, '-')+1:]
	if len(last) != commitDigits || strings.Trim(last, "0123456789abcdef") != "" {
		return ""
	}
	return last
}
