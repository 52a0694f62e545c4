package connect_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/debezium"
	"github.com/polylog-mq/polylog/internal/bridge/connect/httpsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgcdc"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/s3sink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/webhook"
)

var rewrite = flag.Bool("rewrite", false, "write the tables of settings in docs/reference")

var generated = regexp.MustCompile(`(?s)<!-- settings: (\S+) -->.*?<!-- end of settings -->`)

func builtIn() []*plugin.Class {
	return []*plugin.Class{pgcdc.Class(nil), pgsink.Class(nil), s3sink.Class(), httpsink.Class(), httpsink.ConfluentClass(), webhook.Class()}
}

// TestGuide generates what the manual has between <!-- settings: NAME --> and <!-- end of settings -->.
// NAME is a class, "sink" or "source" for the common settings, or "transformation" or "predicate".
func TestGuide(t *testing.T) {
	tables := map[string]string{"sink": tableOf(connect.CommonSettings(true))}
	tables["source"] = tableOf(slices.DeleteFunc(connect.CommonSettings(false), func(s plugin.Setting) bool {
		return plugin.Find(connect.CommonSettings(true), s.Name) != nil
	}))
	for _, p := range connect.New(connect.Options{Classes: builtIn(), Transforms: debezium.Transforms()}).Plugins() {
		for _, name := range p.Names {
			tables[name] = tableOf(p.Settings)
		}
		if (p.Type == "transformation" || p.Type == "predicate") && !strings.HasSuffix(p.Class, "$Key") {
			own := slices.Clone(p.Settings)
			if strings.HasSuffix(p.Class, "$Value") { // the page describes this setting once for all of them
				own = slices.DeleteFunc(own, func(s plugin.Setting) bool { return s.Name == "replace.null.with.default" })
				if len(own) == len(p.Settings) {
					t.Errorf("%s lacks replace.null.with.default", p.Class)
				}
			}
			tables[p.Type] += fmt.Sprintf("**`%s`** %s\n\n%s", p.Class, p.Description, tableOf(own))
		}
	}
	pages, _ := filepath.Glob("../../../docs/reference/*.md")
	for _, page := range pages {
		old, err := os.ReadFile(page)
		want := generated.ReplaceAllStringFunc(string(old), func(section string) string {
			name := generated.FindStringSubmatch(section)[1]
			if tables[name] == "" {
				t.Errorf("%s names the unknown class %s", page, name)
			}
			return "<!-- settings: " + name + " -->\n\n" + tables[name] + "<!-- end of settings -->"
		})
		if err == nil && want != string(old) {
			err = fmt.Errorf("%s differs from the code: run go test ./internal/bridge/connect -run TestGuide -rewrite", page)
			if *rewrite {
				err = os.WriteFile(page, []byte(want), 0o600)
			}
		}
		if err != nil {
			t.Error(err)
		}
	}
}

func tableOf(settings []plugin.Setting) (text string) {
	code := func(words ...string) string { return strings.ReplaceAll("`"+strings.Join(words, "`, `")+"`", "``", "") }
	var rows, ignored, refused []string
	for _, s := range settings {
		names, value, doc := code(append([]string{s.Name}, s.Aliases...)...), code(s.Default), s.Doc
		if s.Required && s.Default == "" {
			value = "required"
		}
		if s.Values != nil {
			doc += " Values: " + code(s.Values...) + "."
		}
		switch s.Support {
		case plugin.Ignored:
			ignored = append(ignored, names)
		case plugin.Refused:
			refused = append(refused, strings.TrimSuffix(names+" (except "+value+")", " (except )"))
		default:
			rows = append(rows, "| "+names+" | "+value+" | "+strings.ReplaceAll(doc, "|", `\|`)+" |\n")
		}
	}
	if rows != nil {
		text = "| setting | default | meaning |\n|---|---|---|\n" + strings.Join(rows, "") + "\n"
	}
	if ignored != nil {
		text += "Ignored with a warning: " + strings.Join(ignored, ", ") + ".\n\n"
	}
	if refused != nil {
		text += "Refused: " + strings.Join(refused, ", ") + ".\n\n"
	}
	return text
}
