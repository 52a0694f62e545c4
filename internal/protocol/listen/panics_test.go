package listen

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRecoverLogsAndCountsPanics(t *testing.T) {
	for _, c := range []struct {
		with    any
		counted int64
	}{{"planted", 1}, {http.ErrAbortHandler, 0}} {
		var log bytes.Buffer
		before := Panics()
		s := httptest.NewServer(Recover(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(c.with) }),
			slog.New(slog.NewTextHandler(&log, nil))))
		if answer, err := http.Get(s.URL + "/page?token=secret"); err == nil {
			answer.Body.Close()
			t.Errorf("%v: the answer is %s", c.with, answer.Status)
		}
		s.Close()
		logged := strings.Contains(log.String(), `level=ERROR msg="`+PanicMessage+`" method=GET path=/page panic=planted`)
		if Panics()-before != c.counted || logged != (c.counted == 1) || strings.Contains(log.String(), "secret") {
			t.Errorf("%v: counted %d times, logged %q", c.with, Panics()-before, &log)
		}
	}
}
