package membership

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

func open(t *testing.T, fs vfs.FS) *Folder {
	t.Helper()
	f, err := OpenFolder(System(clock.Goroutines{}), fs, "data")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func newDisk(t *testing.T) *crashfs.FS {
	t.Helper()
	fs := crashfs.New()
	if err := fs.MkdirAll("data", 0o755); err != nil {
		t.Fatal(err)
	}
	root, err := fs.OpenDir("")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(root.Sync(), root.Close()); err != nil {
		t.Fatal(err)
	}
	return fs
}

// The folder keeps the certificate authority's key until that key is in the log.
func TestFoundingGoesOnAfterACrash(t *testing.T) {
	fs := newDisk(t)
	if f := open(t, fs); f.Member() {
		t.Fatal("an empty folder belongs to a member")
	}
	first, err := open(t, fs).found([16]byte{1}, 1)
	if err != nil {
		t.Fatal(err)
	}
	fs = fs.Crash(nil)
	f := open(t, fs)
	if nonce, err := f.start(); nonce != 0 || err != nil {
		t.Errorf("a start is told to a log that knows no cluster: %d, %v", nonce, err)
	}
	again, err := f.found([16]byte{1}, 1)
	if err != nil || !bytes.Equal(again.Key, first.Key) || !bytes.Equal(again.Certificate, first.Certificate) {
		t.Errorf("after a crash the authority is another: %v", err)
	}
	if err := f.founded(); err != nil {
		t.Fatal(err)
	}
	f = open(t, fs.Crash(nil))
	if f.Founding != nil || !f.Member() {
		t.Errorf("the authority's key is left in the folder, or nothing is: %+v", f.identity)
	}
}

// After any crash, the next start has a higher number than any that other nodes may have seen.
func TestStartsAreNotForgotten(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		fs := newDisk(t)
		f := open(t, fs)
		if _, err := f.found([16]byte{1}, 1); err != nil {
			t.Fatal(err)
		}
		if err := f.founded(); err != nil {
			t.Fatal(err)
		}
		highest, nonces := uint64(0), map[uint64]bool{}
		for range 5 {
			fs = fs.Crash(rng)
			f = open(t, fs)
			nonce, err := f.start()
			if err != nil || nonce == 0 || nonces[nonce] || f.Starts <= highest {
				t.Fatalf("seed %d: start %d after %d, nonce %d: %v", seed, f.Starts, highest, nonce, err)
			}
			highest, nonces[nonce] = f.Starts, true
		}
		fs.FailSyncs(true)
		if _, err := f.start(); err == nil {
			t.Fatal("a start counts that may be forgotten")
		}
	}
}

// Permanent errors keep their identity when they are sent to another node.
func TestErrorsTravel(t *testing.T) {
	for code, want := range errorCodes {
		a := answerOf(member.Result{Node: 7}, nil)
		if want != nil {
			a = answerOf(member.Result{}, fmt.Errorf("with more words: %w", want))
		}
		text, err := json.Marshal(&a)
		if err != nil {
			t.Fatal(err)
		}
		var got answer
		if err := json.Unmarshal(text, &got); err != nil {
			t.Fatal(err)
		}
		if err := got.err(); !errors.Is(err, want) || code != got.Code || isPermanent(err) != (code > 2) {
			t.Errorf("%v arrives as %v, lasting %v", want, err, isPermanent(err))
		}
	}
	unknown := answerOf(member.Result{}, errors.New("something else"))
	if err := unknown.err(); err == nil || err.Error() != "something else" || isPermanent(err) {
		t.Errorf("an error of no kind arrives as %v", err)
	}
}
