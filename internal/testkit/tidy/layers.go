// Package tidy enforces the project's rules in tests: which layer may import which, how long
// a function or file may be, and which calls are banned where. Nothing imports it.
//
// Each rule is a row of a table, with the reason that a violation prints. To change a rule,
// change its row and record the reason in docs/adr/.
package tidy

import (
	"path"
	"slices"
	"strings"
)

// module is the import path of the main module. This package names all other packages
// relative to it ("internal/store/wal").
const module = "github.com/polylog-mq/polylog"

// maxInternalFolders bounds the folders of internal/, so that their list stays readable.
const maxInternalFolders = 17

// layer is one top-level folder. Its packages import only packages of lower layers, and
// packages of earlier groups of the same layer.
type layer struct {
	folder string
	// order lists the folder's packages in groups, lowest first. "." is the folder's own
	// package, and "*" is every child that is not named. A child includes its sub-packages.
	// The members of one group never import each other.
	order []string
	// layer.pure, if not nil, lists the only packages that non-test files may import besides
	// pureStd.
	pure []string
	// If layer.private is set, no other layer may import this layer.
	private bool
}

// layers is the diagram of ARCHITECTURE.md, lowest first.
var layers = []layer{
	{folder: "internal/lib", order: []string{"*", "kafkaconfig filterpolicy osfs"}},
	{folder: "internal/record", order: []string{".", "*"}},
	{folder: "internal/store", order: []string{"bucket cache mapped", "*", "."}},
	{folder: "internal/replica", order: []string{"."}},
	{folder: "internal/state", order: []string{"*"}, pure: []string{
		"internal/record", "internal/record/removal", "internal/lib/page",
		"internal/lib/codec", "internal/lib/deadline", "internal/lib/fault", "internal/lib/tombstone",
		"internal/lib/immutable", "internal/lib/immutable/btree", "internal/lib/ipaddr", "internal/lib/regex",
		"internal/lib/kafkaconfig", "internal/lib/filterpolicy",
	}},
	{folder: "internal/broker", order: []string{"shard deadletter guard", "sqsmessage ignored", "*", "sns mqttstore", "."}},
	{folder: "internal/cluster", order: []string{"transport backup fitness rpc", "membership"}},
	{folder: "internal/security", order: []string{"*"}},
	{folder: "internal/protocol", order: []string{"listen", "aws rabbit", "*"}},
	{folder: "internal/bridge", order: []string{"secret", "job link", "*"}},
	{folder: "internal/sql", order: []string{"types", "syntax function format store", "expr diskstore", "plan", "exec", "*", "."}},
	{folder: "internal/ops", order: []string{
		"*", "draft health reach", ".",
		"accesscontrol cluster connectors mirrors routing schemas search topics", "browse groups storage trash",
		"definitions healthcollector productioncheck", "nodereport",
	}},
	{folder: "internal/web", order: []string{"*", "api", "."}},
	{folder: "internal/server", order: []string{"config", "."}},
	{folder: "internal/cli", order: []string{"kafkaclient sqlscript supervisor", "command", "schemacmd", "startcmd", "*", "."}},
	{folder: "internal/testkit", order: []string{"buckettest compat cputime crashfs script stallfree testlog", "brokertest jobtest sqlnaive", "*"}},
	{folder: "polylogtest", order: []string{"."}, private: true},
	// The embedded pages lie above all that has tests to repeat, so that a change of a page repeats none.
	{folder: "docs", order: []string{"."}},
	{folder: "cmd", order: []string{"*"}, private: true},
	{folder: "bench", private: true},
	{folder: "test", private: true},
}

// testOnly are the folders that serve tests and the simulator. Shipped code never imports them.
var testOnly = []string{"polylogtest", "internal/testkit", "test", "bench"}

// shipped reports whether the package's non-test files become part of the server.
func shipped(pkg string) bool {
	return !slices.ContainsFunc(testOnly, func(folder string) bool { return under(pkg, folder) })
}

// place is a package's position in layers.
type place struct {
	layer, group int
	// place.unit is the layer's direct child folder that contains the package, or the layer's
	// own folder for its top package.
	unit string
}

// placeOf returns a package's place; ok is false if layers has none for it.
func placeOf(pkg string) (at place, ok bool) {
	at.layer = slices.IndexFunc(layers, func(l layer) bool { return under(pkg, l.folder) })
	if at.layer < 0 {
		return at, false
	}
	l := &layers[at.layer]
	if l.order == nil {
		at.unit = l.folder
		return at, true
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(pkg[len(l.folder):], "/"), "/")
	name = path.Clean(name)
	at.unit, at.group = path.Join(l.folder, name), l.groupOf(name)
	if at.group < 0 && name != "." {
		at.group = l.groupOf("*")
	}
	return at, at.group >= 0
}

// groupOf returns the index of the group that lists name, or -1.
func (l *layer) groupOf(name string) int {
	return slices.IndexFunc(l.order, func(group string) bool { return slices.Contains(strings.Fields(group), name) })
}

// vacant returns the folders that the rules name but that contain none of the given packages.
func vacant(pkgs []string) (folders []string) {
	for _, l := range layers {
		folders = append(append(folders, l.folder), l.pure...)
		for name := range strings.FieldsSeq(strings.Join(l.order, " ")) {
			if name != "*" {
				folders = append(folders, path.Join(l.folder, name))
			}
		}
	}
	for i := range bans {
		folders = append(append(folders, bans[i].in...), bans[i].except...)
	}
	folders = append(folders, testOnly...)
	slices.Sort(folders)
	return slices.DeleteFunc(slices.Compact(folders), func(folder string) bool {
		return slices.ContainsFunc(pkgs, func(pkg string) bool { return under(pkg, folder) })
	})
}

// under reports whether pkg is the folder itself or lies below it.
func under(pkg, folder string) bool {
	return pkg == folder || strings.HasPrefix(pkg, folder+"/")
}

// noLayer is the violation of a package that layers does not list.
const noLayer = "is in no layer: add it to internal/testkit/tidy/layers.go"

// mayImport returns why the first package must not import the second, or "" if it may.
func mayImport(from, to string, inTest bool) string {
	a, okA := placeOf(from)
	b, okB := placeOf(to)
	switch {
	case !okA:
		return "the package " + noLayer
	case !okB:
		return "the imported package " + noLayer
	case from == to, under(from, to+"/cmd"): // an external test, or the package's own command
		return ""
	case inTest && testsMayImport(from, to):
		return ""
	case a == b && under(from, to):
		return "a sub-package never imports the package it serves"
	case a == b:
		return ""
	case a.layer != b.layer && layers[b.layer].private:
		return "nothing imports " + layers[b.layer].folder
	case b.layer < a.layer, b.layer == a.layer && b.group < a.group:
		return ""
	case b.layer == a.layer && b.group == a.group:
		return "siblings never import each other"
	}
	return "imports go only downward"
}

// testsMayImport reports whether a test may import a package of a higher layer. Every test may
// use the test kit, and the tests of internal/web and internal/ops may start a whole server.
// The rules of protocol/rabbit are tested through AMQP 0-9-1.
func testsMayImport(from, to string) bool {
	return under(to, "internal/testkit") ||
		from == "internal/protocol/rabbit" && under(to, "internal/protocol/amqp") ||
		under(to, "internal/server") && (under(from, "internal/web") || under(from, "internal/ops"))
}
