package readme

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	blockPattern = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	// strayPattern matches Markdown's other ways to write a code block.
	strayPattern  = regexp.MustCompile("(?m)(```|~~~|<pre|^(> ?)*( {4}|\t)).*")
	printsPattern = regexp.MustCompile(`# prints: (.+)`)
)

// example is a block to run, with the text block that follows it, if any.
type example struct{ language, code, output string }

// parse returns a page's examples, or an error if any of its code would go unchecked.
func parse(page, goSource string, excused []string) (examples []example, err error) {
	if stray := strayPattern.FindString(blockPattern.ReplaceAllString(page, "")); stray != "" {
		return nil, fmt.Errorf("write code between unindented fences: %q", stray)
	}
	excused = slices.Clone(excused)
	afterExample := false
	for _, block := range blockPattern.FindAllStringSubmatch(page, -1) {
		language, code, before := block[1], block[2], len(examples)
		switch i := slices.IndexFunc(excused, func(start string) bool { return strings.HasPrefix(code, start) }); {
		case i >= 0:
			excused = slices.Delete(excused, i, i+1)
		case language == "sh" || language == "python":
			examples = append(examples, example{language: language, code: code})
		case language == "text" && afterExample:
			examples[before-1].output = code
		case language == "go" && strings.Contains(words(goSource), words(code)):
		default:
			return nil, fmt.Errorf("this block is not sh or python, their output, or Go from %s:\n%s", goExamples, code)
		}
		afterExample = len(examples) > before
	}
	if len(excused) > 0 {
		return nil, fmt.Errorf("notRun lists blocks that the page does not have: %q", excused)
	}
	if !slices.ContainsFunc(examples, func(e example) bool { return e.output != "" || printsPattern.MatchString(e.code) }) {
		return nil, errors.New("the page has no example that shows its output")
	}
	return examples, nil
}

// compare returns an error unless out is what the page shows.
func (e example) compare(out string) error {
	shown := "^" + strings.ReplaceAll(regexp.QuoteMeta(words(e.output)), "…", ".*") + "$"
	if e.output != "" && !regexp.MustCompile(shown).MatchString(words(out)) {
		return fmt.Errorf("the output is not %q", e.output)
	}
	for _, want := range printsPattern.FindAllStringSubmatch(e.code, -1) {
		var found bool
		_, out, found = strings.Cut(out, want[1])
		if !found {
			return fmt.Errorf("the output lacks %q", want[1])
		}
	}
	return nil
}

func words(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestNoBlockEscapes(t *testing.T) {
	const good = "```sh\necho a\n```\n```text\na\n```\n"
	_, err := parse(good, "", nil)
	check(t, err)
	for name, page := range map[string]string{
		"no example":       "Only text.\n",
		"no output":        "```sh\ntrue\n```\n",
		"no language":      good + "```\nfalse\n```\n",
		"another language": good + "```bash\nfalse\n```\n",
		"attributes":       good + "```sh skip\nfalse\n```\n",
		"in a list":        good + "- a\n  ```sh\n  false\n  ```\n",
		"indented":         good + "\n    false\n",
		"tildes":           good + "~~~sh\nfalse\n~~~\n",
		"unclosed":         good + "```sh\nfalse\n",
		"second output":    good + "```text\nb\n```\n",
		"untested Go":      good + "```go\npanic(1)\n```\n",
	} {
		if _, err := parse(page, "", nil); err == nil {
			t.Errorf("%s: the page was accepted", name)
		}
	}
}

func TestWrongOutputIsNoticed(t *testing.T) {
	for _, e := range []example{{output: "a"}, {output: "… a"}, {code: "# prints: b\n# prints: a"}, {code: "# prints: a\n# prints: a"}} {
		if e.compare("a\nb\n") == nil {
			t.Errorf("%+v was accepted", e)
		}
	}
}
