//go:build !linux

package readme

import (
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

func startS3(t *testing.T) []string {
	harness.Missing(t, "the tests start SeaweedFS only on Linux")
	return nil
}
