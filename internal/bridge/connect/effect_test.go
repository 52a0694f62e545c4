package connect_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/debezium"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/transform"
)

// samples has values for the settings that a class must accept before it reads others.
var samples = map[string]string{
	"connection.url":                    "jdbc:postgresql://127.0.0.1/db",
	"url":                               "http://127.0.0.1/",
	"s3.bucket.name":                    "bucket",
	"store.url":                         "http://127.0.0.1",
	"signing.secret":                    "whsec_MDEyMzQ1Njc4OWFiY2RlZg==",
	"renames":                           "a:b",
	"http.api.url":                      "http://127.0.0.1/",
	"spec":                              "int8",
	"key.field.regex":                   "a",
	"timezone":                          "Europe/Berlin",
	"path.format":                       "HH",
	"tls.ca.file":                       "ca.pem",
	"table.fields.additional.placement": "a:header",
	"message.key.columns":               "a.b:c",
}

// sampleOf returns a valid value that is not the default, if there is one.
func sampleOf(s *plugin.Setting) string {
	switch {
	case samples[s.Name] != "":
		return samples[s.Name]
	case s.Type == plugin.Boolean:
		return strconv.FormatBool(s.Default != "true")
	case s.Type == plugin.Int:
		return "7"
	case s.Values != nil:
		return s.Values[(slices.Index(s.Values, s.Default)+1)%len(s.Values)]
	}
	return "sample"
}

// variants returns configurations with all supported settings, or only the required ones, and in each one
// setting at another value.
func variants(table []plugin.Setting) []map[string]string {
	full, least := map[string]string{}, map[string]string{}
	table = slices.DeleteFunc(slices.Clone(table), func(s plugin.Setting) bool { return s.Support != plugin.Supported })
	for _, s := range table {
		full[s.Name] = sampleOf(&s)
		if s.Required {
			least[s.Name] = full[s.Name]
		}
	}
	var all []map[string]string
	for _, s := range table {
		for _, value := range append([]string{"", full[s.Name]}, s.Values...) {
			for _, variant := range []map[string]string{maps.Clone(full), maps.Clone(least)} {
				variant[s.Name] = value
				if value == "" {
					delete(variant, s.Name)
				}
				all = append(all, variant)
			}
		}
	}
	return all
}

// checkRead fails for each supported setting that use reads in no configuration.
func checkRead(t *testing.T, class string, own, table []plugin.Setting, use func(*plugin.Config)) {
	t.Helper()
	unread := map[string]bool{}
	for _, s := range own {
		if s.Support == plugin.Supported && sampleOf(&s) != s.Default {
			unread[s.Name] = true
		}
	}
	for _, values := range variants(own) {
		values["connector.class"] = class // a class may depend on the name by which it is called
		config, _ := plugin.Parse(table, values)
		before := config.Unread()
		use(config)
		maps.DeleteFunc(unread, func(name string, _ bool) bool {
			return slices.Contains(before, name) && !slices.Contains(config.Unread(), name)
		})
	}
	for name := range unread {
		t.Errorf("%s has the setting %s, but never reads it", class, name)
	}
}

// A setting that a class reads only sometimes has a warning at the other times: see TestSettingsWithoutEffect.
func TestEveryClassReadsItsSettings(t *testing.T) {
	offline := errors.New("this test has no network and no files")
	host := &plugin.Host{
		Dial:     func(context.Context, string, string) (net.Conn, error) { return nil, offline },
		ReadFile: func(string) ([]byte, error) { return nil, offline },
		Logger:   slog.New(slog.DiscardHandler),
	}
	host.Through = func(*url.URL) plugin.Dial { return host.Dial }
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, class := range builtIn() {
		// The framework reads the setting queues.
		own := slices.DeleteFunc(slices.Clone(class.Settings), func(s plugin.Setting) bool { return s.Name == "queues" })
		checkRead(t, class.Names[len(class.Names)-1], own, connect.SettingsOf(class), func(config *plugin.Config) {
			c, err := class.New(config, host)
			if err != nil {
				return
			}
			c.Validate(ended)
			if _, receives := c.(plugin.Receiver); receives != class.Receives {
				t.Errorf("%s: Receives is %t, but its connector says %t", class.Names[0], class.Receives, receives)
			}
		})
	}
	for _, class := range convert.Classes() {
		checkRead(t, class.Names[0], class.Settings, class.Settings, func(config *plugin.Config) {
			class.New(config, convert.Side{})
			class.New(config, convert.Side{Key: true})
		})
	}
	for _, class := range slices.Concat(transform.Classes(), transform.Predicates(), debezium.Transforms()) {
		checkRead(t, class.Names[0], class.Settings, class.Settings, func(config *plugin.Config) { _, _ = class.New(config) })
	}
}

func TestSettingsWithoutEffect(t *testing.T) {
	c := start(t)
	const (
		s3      = "S3Sink topics=t s3.bucket.name=b flush.size=1 format.class=io.confluent.connect.s3.format."
		json    = s3 + "json.JsonFormat "
		hook    = "HttpSource topic=t signature.scheme=github signing.secret=0123456789abcdef "
		mask    = "transforms=m transforms.m.type=MaskField$Value transforms.m.fields=email "
		ignored = ": has no effect"
	)
	c.await(c.put("Source", "count=1 transforms=r transforms.r.type=RegexRouter transforms.r.regex=.* transforms.r.replacement=t"), `"records":1`)
	for settings, want := range map[string]string{
		json: "",
		json + "tasks.max=1 parquet.codec=snappy":            "",
		json + mask + "value.converter.schemas.enable=false": "",
		hook:                                "",
		json + "partition.field.name=a":     "partition.field.name" + ignored,
		json + "path.format=HH":             "path.format" + ignored,
		json + "parquet.codec=zstd":         "parquet.codec" + ignored,
		json + "timestamp.extractor=Record": "timestamp.extractor" + ignored,
		s3 + "parquet.ParquetFormat s3.compression.type=gzip":       "s3.compression.type" + ignored,
		json + mask + "transforms.m.negate=true":                    "transforms.m.negate" + ignored,
		json + "errors.deadletterqueue.context.headers.enable=true": "errors.deadletterqueue.context.headers.enable" + ignored,
		json + mask + "value.converter=ByteArrayConverter":          "refused: value.converter: is ByteArrayConverter",
		hook + mask:                                 "refused: transforms: is not supported",
		hook + "value.converter=AvroConverter":      "refused: value.converter: is not supported",
		hook + "value.converter=ByteArrayConverter": "",
		hook + "errors.tolerance=all":               "errors.tolerance" + ignored,
	} {
		class, others, _ := strings.Cut(settings, " ")
		stored, err := c.try(class, others)
		got := strings.Join(stored.Warnings, "; ")
		if err != nil {
			_, problem, _ := strings.Cut(err.Error(), "\n")
			got = "refused: " + problem
		}
		if !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}
