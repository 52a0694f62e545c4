package transport

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"
)

// socketPair returns both ends of a connection that bypass the scheduler.
func socketPair(t *testing.T) (dialled, accepted net.Conn) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if dialled, err = new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if accepted, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = dialled.Close(), accepted.Close() })
	return bypassScheduler(dialled), bypassScheduler(accepted)
}

func TestAWriteLargerThanTheSocketArrivesWhole(t *testing.T) {
	from, to := socketPair(t)
	sent := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	written := make(chan error, 1)
	go func() {
		_, err := from.Write(sent)
		written <- errors.Join(err, from.Close())
	}()
	got, err := io.ReadAll(to)
	if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes have arrived, or other ones: %v", len(got), len(sent), err)
	}
}

func TestASocketReportsDeadlinesAndResets(t *testing.T) {
	from, to := socketPair(t)
	b := []byte{1}
	if err := to.SetReadDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if n, err := to.Read(b); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a read after its deadline returns %d, %v", n, err)
	}
	if err := to.Close(); err != nil {
		t.Fatal(err)
	}
	for { // writes succeed until the peer's reset has arrived
		if n, err := from.Write(b); err != nil {
			if n != 0 {
				t.Errorf("a failed write has written %d bytes", n)
			}
			return
		}
	}
}
