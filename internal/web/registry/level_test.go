package registry_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

// Earlier releases cannot compile a schema with an undeclared option, so they must never get one.
func TestUndeclaredOptionsNeedLevel3(t *testing.T) {
	s := start(t, vfs.NewMem(), testlog.New(t))
	for level, option := range []string{"deprecated = true", "(mine) = true"} {
		s.must("registry", "POST", "/subjects/a/versions", `{"schemaType":"PROTOBUF","schema":"syntax = 'proto3'; message M { option `+option+`; }"}`)
		if got := s.Broker().FeatureLevel(); int(got) != 2+level {
			t.Errorf("after the option %s, the feature level is %d", option, got)
		}
	}
}
