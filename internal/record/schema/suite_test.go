package schema

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// suitePair is a case of the third-party suite: two schemas, and whether the update reads data
// of the original.
type suitePair struct {
	Original             json.RawMessage `json:"original_schema"`
	Update               json.RawMessage `json:"update_schema"`
	OriginalDependencies []suiteImport   `json:"original_dependencies"`
	UpdateDependencies   []suiteImport   `json:"update_dependencies"`
	Compatible           bool            `json:"compatible"`
	CompatibleLenient    *bool           `json:"compatible_lenient"`
}

type suiteImport struct {
	Name string `json:"name"`
	Text string `json:"dependency"`
}

func compileSuiteSchema(format Format, raw json.RawMessage, imports []suiteImport) (*Compiled, error) {
	src := Source{Format: format, Text: string(raw)}
	if format == Protobuf {
		if err := json.Unmarshal(raw, &src.Text); err != nil {
			return nil, err
		}
	}
	for _, i := range imports {
		src.References = append(src.References, Reference{i.Name, Source{Format: format, Text: i.Text}})
	}
	return Compile(src, Options{})
}

// run returns an error unless our outcome is the expected one under each policy of the pair.
func (p suitePair) run(format Format) error {
	writer, err := compileSuiteSchema(format, p.Original, p.OriginalDependencies)
	if err != nil {
		return err
	}
	reader, err := compileSuiteSchema(format, p.Update, p.UpdateDependencies)
	if err != nil {
		return err
	}
	for policy, want := range map[Policy]*bool{Strict: &p.Compatible, Lenient: p.CompatibleLenient} {
		differences, err := Compare(reader, writer, policy)
		if err != nil {
			return err
		}
		if want != nil && *want != (len(differences) == 0) {
			return fmt.Errorf("%s: the suite says compatible=%t, we found %v", policy, *want, differences)
		}
	}
	return nil
}

// TestCompatibilitySuite runs the pairs in the folder $REGISTRY_SUITE, which are not part of this
// repository. Exactly the pairs in testdata/suite-exceptions.txt must fail.
func TestCompatibilitySuite(t *testing.T) {
	dir := os.Getenv("REGISTRY_SUITE")
	if dir == "" {
		t.Skip("set REGISTRY_SUITE to a folder with json/ and protobuf/; see testdata/suite-exceptions.txt")
	}
	exceptions, err := os.ReadFile("testdata/suite-exceptions.txt")
	if err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*", "*.json")) // the count is checked below
	trailingComma := regexp.MustCompile(`,(\s*[}\]])`)
	passed, total := 0, 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var pairs []suitePair
		if err := json.Unmarshal(trailingComma.ReplaceAll(text, []byte("$1")), &pairs); err != nil {
			t.Fatal(file, err)
		}
		folder := filepath.Base(filepath.Dir(file))
		before := passed
		for i, pair := range pairs {
			name := fmt.Sprintf("%s/%s#%d", folder, filepath.Base(file), i)
			err := pair.run(Format(strings.ToUpper(folder)))
			if listed := strings.Contains(string(exceptions), "\n"+name+" "); listed != (err != nil) {
				t.Errorf("%s: listed as an exception: %t; error: %v", name, listed, err)
			}
			total++
			if err == nil {
				passed++
			}
		}
		t.Logf("%s/%s: %d of %d", folder, filepath.Base(file), passed-before, len(pairs))
	}
	t.Logf("%d of %d pairs pass", passed, total)
	if total == 0 || passed*100 < total*98 {
		t.Error("at least 98 % of the pairs must pass")
	}
}
