package config

import (
	"strings"
	"testing"
	"unicode/utf16"
)

// TestFilesAsPeopleSaveThem: a file from any editor or shell yields the same settings, or an
// error that names the line.
func TestFilesAsPeopleSaveThem(t *testing.T) {
	const text = "# Größe\nkafka:\n  listen: 127.0.0.1:7\ndata.dir: /srv/Größe\n"
	wide := "\xff\xfe"
	for _, unit := range utf16.Encode([]rune(text)) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	latin := strings.NewReplacer("ö", "\xf6", "ß", "\xdf").Replace(text)
	for _, c := range []struct{ name, text, err string }{
		{"as it is", text, ""},
		{"Windows", "\xef\xbb\xbf" + strings.ReplaceAll(text, "\n", "\r\n"), ""},
		{"old Mac", strings.ReplaceAll(text, "\n", "\r"), ""},
		{"UTF-16", wide, ""},
		{"UTF-16 without a mark", wide[2:], "line 1 is not UTF-8 but UTF-16 without a byte-order mark"},
		{"Windows-1252", latin, "line 1 is not UTF-8"},
		{"a marker and spaces", "---\n" + strings.ReplaceAll(text, "\n", "  \n") + "   \n", ""},
		{"sections of comments alone", text + "log:\n  # level: debug\nhttp:\n", ""},
		{"a tab", strings.Replace(text, "  listen", "\tlisten", 1), "line 3"},
		{"a code fence", "```yaml\n" + text + "```\n", "line 1"},
		{"a no-break space", strings.Replace(text, "listen: ", "listen:\u00a0", 1), "line 3"},
		{"not one setting", "hello\n", "line 1"},
	} {
		l, err := loadWith(t, c.text, nil)
		switch {
		case c.err != "":
			if err == nil || !strings.Contains(err.Error(), c.err) || !strings.Contains(err.Error(), "polylog.yaml") {
				t.Errorf("%s: %v, want %q", c.name, err, c.err)
			}
		case err != nil || l.Kafka.Listen != "127.0.0.1:7" || l.Data.Dir != "/srv/Größe":
			t.Errorf("%s: %v, %+v", c.name, err, l)
		}
	}
}

func TestFileValues(t *testing.T) {
	l := mustLoad(t, `
amqp.product-version: 4.10
amqp: &tls
  tls-listen: localhost:1
  tls-cert: 007
  tls-key: 2026-01-31
http:
  <<: *tls
  tls-key: x
data.shards: 0x10
disk.warn-free: 1_000
`, nil)
	if got := l.AMQP; got.ProductVersion != "4.10" || got.TLS.Cert != "007" || got.TLS.Key != "2026-01-31" {
		t.Errorf("texts that look like numbers: %+v", got)
	}
	if got := l.HTTP.TLS; got.Cert != "007" || got.Key != "x" {
		t.Errorf("a section that takes in another: %+v", got)
	}
	if l.Data.Shards != 16 || l.Disk.WarnFree != 1000 {
		t.Errorf("numbers as YAML writes them: %d shards, %s", l.Data.Shards, l.Disk.WarnFree)
	}
}

func TestSameValueTwiceInAFile(t *testing.T) {
	for _, text := range []string{
		"log.level: debug\nlog:\n  level: 'debug'\n", "log:\n  level: debug\n  format: json\n  level: debug\n",
		"log.level: debug\ninsecure: true\ninsecure: True\ndisk.warn-free: 1GiB\ndisk:\n  warn-free: 1024MiB\n",
	} {
		if l, err := loadWith(t, text, nil); err != nil || l.Log.Level != "debug" {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestNothingTwiceInAFile(t *testing.T) {
	for text, want := range map[string]string{
		"log.level: info\nlog:\n  level: debug\n": "line 3: log.level has another value in line 1",
		"log.level: info\nlog.level: debug\n":     `line 2: mapping key "log.level" already defined at line 1`,
		"a: &a\n  b: *a\n":                        "line",
	} {
		if _, err := loadWith(t, text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
