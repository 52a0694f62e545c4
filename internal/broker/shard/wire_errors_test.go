package shard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Every exported error of this package, and of the state machines of data shards, has a number.
func TestWireErrorsAreComplete(t *testing.T) {
	declaration := regexp.MustCompile(`\b(Err[A-Z]\w*) += errors\.New\("(.*)"\)`)
	folders := []string{"."}
	for name := range strings.FieldsSeq("dedup group item job lease redisstream schedule tier topic txn") {
		folders = append(folders, filepath.Join("..", "..", "state", name))
	}
	found := 0
	for _, folder := range folders {
		files, err := filepath.Glob(filepath.Join(folder, "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatalf("no source files in %s: %v", folder, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range declaration.FindAllStringSubmatch(string(text), -1) {
				found++
				if !slices.ContainsFunc(wireErrors[:], func(e error) bool { return e.Error() == m[2] }) {
					t.Errorf("%s of %s is missing from wireErrors", m[1], file)
				}
			}
		}
	}
	if found == 0 {
		t.Error("no declaration was found")
	}
}

func TestErrorsKeepIdentityAndText(t *testing.T) {
	sent := append(slices.Clone(wireErrors[:]), nil, errors.New("other"), UnavailableError(true), replica.NotLeaderError{Leader: 2},
		fmt.Errorf("%w: partition 7", topic.ErrUnknownPartition))
	r := codec.NewReader(AppendErrors(nil, sent))
	got := ReadErrors(&r)
	if err := r.Close(); err != nil || len(got) != len(sent) {
		t.Fatalf("%d of %d errors arrive: %v", len(got), len(sent), err)
	}
	for i, err := range sent {
		if fmt.Sprint(got[i]) != fmt.Sprint(err) {
			t.Errorf("%q arrives as %q", err, got[i])
		}
		for _, known := range wireErrors {
			if errors.Is(got[i], known) != errors.Is(err, known) {
				t.Errorf("%q and its copy differ in whether they are %q", err, known)
			}
		}
	}
}
