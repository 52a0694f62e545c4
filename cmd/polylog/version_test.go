package main

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestRelease(t *testing.T) {
	const commit = "0123456789abcdef0123456789abcdef01234567"
	checkout := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: commit}, {Key: "vcs.modified", Value: modified}}
	}
	for name, c := range map[string]struct {
		info *debug.BuildInfo
		want string
	}{
		"no information":     {nil, ""},
		"a source archive":   {&debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, ""},
		"a checkout":         {&debug.BuildInfo{Settings: checkout("false")}, "+0123456789ab"},
		"a changed checkout": {&debug.BuildInfo{Settings: checkout("true")}, "+0123456789ab.modified"},
		"go install, commit": {&debug.BuildInfo{Main: debug.Module{Version: "v1.0.1-0.20260102030405-0123456789ab"}}, "+0123456789ab"},
		"go install, tag":    {&debug.BuildInfo{Main: debug.Module{Version: "v1.0.0-rc.1"}}, ""},
	} {
		if got := release(c.info); got != version+c.want {
			t.Errorf("%s: got %s, want %s", name, got, version+c.want)
		}
	}
}

func TestChangelogHasThisVersion(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), "\n## "+version+"\n") {
		t.Errorf("CHANGELOG.md has no entry for %s", version)
	}
}
