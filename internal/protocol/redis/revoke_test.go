package redis

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// steppedAuthorizer waits for the test to answer each check of a key, and denies all once answers is closed.
type steppedAuthorizer struct{ asked, answers chan bool }

func (steppedAuthorizer) DescribesAll(access.Principal, string) bool { return false }

func (a steppedAuthorizer) Authorize(_ access.Principal, _ access.Action, r access.Resource) error {
	if r.Type != access.Topic {
		return nil
	}
	a.asked <- true
	if <-a.answers {
		return nil
	}
	return access.ErrDenied
}

// The right is withdrawn, and an entry added, right after each of a blocked read's first checks.
func TestBlockedReadGetsNothingAddedAfterARevocation(t *testing.T) {
	for _, test := range []struct {
		read string
		size int
	}{
		{"XREAD BLOCK 0 STREAMS s 0", 1},
		{"XREAD BLOCK 0 STREAMS s 0", piecewiseBytes / 8},
		{"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", 1},
	} {
		for checks := 1; checks <= 3; checks++ {
			if got := readAcrossRevocation(t, test.read, checks, test.size); !strings.HasPrefix(got, "-NOAUTH ") {
				t.Errorf("%s, %d bytes, revoked after check %d: %.80q", test.read, test.size, checks, got)
			}
		}
	}
}

// readAcrossRevocation allows a read so many checks, and adds entries of a size during the last.
func readAcrossRevocation(t *testing.T, read string, checks, size int) string {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	by := steppedAuthorizer{asked: make(chan bool, 100), answers: make(chan bool)}
	open, _ := serveOver(t, b, b)
	guarded, _ := serveOver(t, b, by)
	writer, reader := dial(t, open), dial(t, guarded)
	writer.do("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
	reader.send(strings.Fields(read)...)
	for n := 1; n <= checks; n++ {
		<-by.asked
		rule := access.Rule{
			Principal: "other", Type: access.Topic, Matching: access.Literal, Name: strconv.Itoa(n), Operation: access.OpAll, Host: access.Any,
		}
		// Any change of rights makes the read check again.
		if err := broker.Await(func(done func(error)) { b.Metadata.PutRules(nil, []access.Rule{rule}, done) }); err != nil {
			t.Error(err)
		}
		for i := 0; n == checks && i < 10; i++ {
			writer.do("XADD", "s", "*", "f", strings.Repeat("v", size))
		}
		by.answers <- true
	}
	close(by.answers)
	return strings.Join(reader.answer(), " ")
}
