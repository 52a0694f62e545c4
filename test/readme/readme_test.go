// Package readme runs the examples of README.md, docs/start and docs/guide against the real binary,
// and the first example of some reference pages.
//
// Every code block of those pages must be of one of these kinds, or be listed in notRun:
//
//	sh, python   is run, in the page's order, and must succeed. Its output must contain the
//	             texts of its comments "# prints: TEXT", in their order
//	text         is the whole output of the block before it; "…" stands for any text
//	go           is a quotation from goExamples, whose tests run it
package readme

import (
	"flag"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

const goExamples = "examples/manual_test.go"

var except = flag.String("except", "", "leave out the examples with this text, which an emulator cannot run")

var repository = os.DirFS("../..")

// notRun has the start of each block that builds Polylog, or needs systemd, Docker, Kubernetes or a browser.
// Each entry excuses one block.
var notRun = map[string][]string{
	"README.md":             {"make run"},
	"docs/guide/devices.md": {"<pre id="},
	"docs/start/install.md": {"make build", "systemctl enable", "docker run", "kubectl create secret"},
}

// openings has the reference pages of which only the first example is run.
var openings = []string{
	"docs/reference/amqp.md", "docs/reference/connectors.md", "docs/reference/http-connectors.md", "docs/reference/kafka.md",
	"docs/reference/kinesis.md", "docs/reference/management.md", "docs/reference/mirrors.md", "docs/reference/mqtt.md",
	"docs/reference/redis.md", "docs/reference/s3-sink.md", "docs/reference/sns.md", "docs/reference/sqs.md",
}

// A reader goes from page to page with one server, so the pages share one, and their names must
// not clash. They run at the same time, so none can depend on another.
func TestExamples(t *testing.T) {
	t.Parallel()
	shared := harness.Start(t, harness.WithMQTT)
	for _, name := range slices.Concat(pages(t, "docs/start", "docs/guide"), openings, []string{"README.md"}) {
		t.Run(path.Base(name), func(t *testing.T) {
			t.Parallel()
			page := read(t, name)
			if slices.Contains(openings, name) {
				page = blockPattern.FindString(page)
			}
			examples, err := parse(page, read(t, goExamples), notRun[name])
			check(t, err)
			terminal := newTerminal(t, shared, page)
			for _, e := range examples {
				if *except != "" && strings.Contains(e.code, *except) {
					continue
				}
				out, errs, err := terminal.run(e)
				if err == nil {
					err = e.compare(out)
				}
				if err != nil {
					t.Fatalf("%s: %v\n%s\nstdout:\n%s\nstderr:\n%s", name, err, e.code, out, errs)
				}
				t.Logf("%s\n%s%s", e.code, out, errs)
			}
		})
	}
}

func TestEveryPageIsTwoLinksFromTheREADME(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^):#]+\.md)`)
	reached := []string{"README.md"}
	for range 2 {
		for _, from := range slices.Clone(reached) {
			for _, m := range link.FindAllStringSubmatch(read(t, from), -1) {
				reached = append(reached, path.Join(path.Dir(from), m[1]))
			}
		}
	}
	for _, name := range pages(t, "docs/start", "docs/guide", "docs/operate", "docs/reference") {
		if !slices.Contains(reached, name) {
			t.Errorf("add %s to docs/README.md", name)
		}
	}
}

func pages(t *testing.T, folders ...string) (names []string) {
	t.Helper()
	for _, folder := range folders {
		check(t, fs.WalkDir(repository, folder, func(name string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(name, ".md") {
				names = append(names, name)
			}
			return err
		}))
	}
	return names
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, name)
	check(t, err)
	return string(text)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
