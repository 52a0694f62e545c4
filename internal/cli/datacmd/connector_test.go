package datacmd

import (
	"maps"
	"testing"

	"github.com/spf13/cobra"
)

func TestConnectorSettingsTakeUnits(t *testing.T) {
	got, err := settingsFlag(&cobra.Command{})("", []string{
		"rotate.interval.ms=10m", "s3.part.size=5MiB", "flush.size=1k", "unknown.ms=1w", "timeout.ms=${env:T}",
	})
	want := map[string]string{
		"rotate.interval.ms": "600000",
		"s3.part.size":       "5242880",
		"flush.size":         "1k",
		"unknown.ms":         "1w",
		"timeout.ms":         "${env:T}",
	}
	if err != nil || !maps.Equal(got.Config, want) {
		t.Errorf("the settings are %v, %v", got.Config, err)
	}
}
