package tidy

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"testing"
	"testing/fstest"
)

// adrOpening matches the title of a decision record and the status below it. A record that no
// longer holds is edited or merged, so there is no status for it.
var adrOpening = regexp.MustCompile(`\A# \d+\. .+\n\nStatus: (accepted|proposed)\.`)

// adrsWithoutStatus returns the decision records that do not open with a title and a status.
func adrsWithoutStatus(repo fs.FS) (names []string, err error) {
	all, err := fs.Glob(repo, "docs/adr/[0-9]*.md")
	if err != nil {
		return nil, fmt.Errorf("listing the decision records: %w", err)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("listing the decision records: %w", fs.ErrNotExist)
	}
	for _, name := range all {
		text, err := fs.ReadFile(repo, name)
		if err != nil {
			return nil, fmt.Errorf("reading a decision record: %w", err)
		}
		if !adrOpening.Match(text) {
			names = append(names, name)
		}
	}
	return names, nil
}

func TestEveryADRHasAStatus(t *testing.T) {
	names, err := adrsWithoutStatus(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		t.Errorf(`%s: write "Status: accepted." or "Status: proposed." below the title`, name)
	}
}

func TestADRWithoutStatusIsFound(t *testing.T) {
	const folder = "docs/adr/"
	got, err := adrsWithoutStatus(fstest.MapFS{
		folder + "README.md":            {Data: []byte("# Decisions\n")},
		folder + "0001-good.md":         {Data: []byte("# 1. Good\n\nStatus: accepted. Builds on 2.\n")},
		folder + "0002-none.md":         {Data: []byte("# 2. None\n\n## Context\n")},
		folder + "0003-produce-path.md": {Data: []byte("# 3. Unknown\n\nStatus: perhaps.\n")},
	})
	if want := []string{folder + "0002-none.md", folder + "0003-produce-path.md"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("found %v and the error %v, want %v", got, err, want)
	}
}
