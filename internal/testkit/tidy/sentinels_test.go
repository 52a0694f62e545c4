package tidy

import (
	"fmt"
	"path/filepath"
	"testing"
)

// Every error that the broker can return has a code in each protocol.
func TestErrorsHaveCodes(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	pkgs, err := load(root, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range answered {
		missing, idle := unanswered(pkgs, a.pkg, a.excepted)
		for _, s := range missing {
			t.Errorf("%s has no code for %s.%s: add it to the table of errors, or to the exceptions here with the reason", a.pkg, s.pkg, s.name)
		}
		for _, x := range idle {
			t.Errorf("%s: the exception %q of %s excuses nothing (%s)", a.pkg, x.names, x.folder, x.reason)
		}
	}
}

func TestUnanswered(t *testing.T) {
	source := func(name, text string) pkg {
		f, err := parse(name, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return pkg{path: filepath.Dir(name), files: []*file{f}}
	}
	pkgs := []pkg{
		source("internal/state/topic/errors.go", `package topic
var (
	ErrOne   = errors.New("one")
	ErrTwo   = errors.New("two")
	ErrThree = errors.New("three")
	ErrFour  = errors.New("four")
)`),
		source("internal/broker/errors.go", `package broker
import "github.com/polylog-mq/polylog/internal/state/topic"
var ErrFirst = topic.ErrOne`),
		source("internal/protocol/kafka/errors.go", `package kafka
import (
	"github.com/polylog-mq/polylog/internal/broker"
	two "github.com/polylog-mq/polylog/internal/state/topic"
)
var codes = map[error]int{broker.ErrFirst: 1, two.ErrTwo: 2}`),
	}
	missing, idle := unanswered(pkgs, "internal/protocol/kafka", []exception{
		{"internal/state/topic", "ErrThree", "never"}, {"internal/state/group", "", "there are none"},
	})
	if got := fmt.Sprint(missing, idle); got != "[{internal/state/topic ErrFour}] [{internal/state/group  there are none}]" {
		t.Error(got)
	}
}
