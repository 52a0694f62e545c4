package config

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

// TestNoSettingLeaves: no setting's key, flag or environment variable is ever removed.
func TestNoSettingLeaves(t *testing.T) {
	has := []string{"--" + flagFile, envFile}
	for _, s := range settings {
		has = append(has, s.key, "--"+flagName(s.key), envName(s.key))
	}
	compat.Keep(t, "../../testkit/compat/settings.txt", has, *rewrite)
}
