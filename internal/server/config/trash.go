package config

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/duration"
)

// Trash holds the settings trash.*.
type Trash struct{ Retention string }

// autoRetention is the default of trash.retention.
const autoRetention = "auto"

// ChosenRetention returns the value of trash.retention, or nil if it depends on the cluster.
func (t *Trash) ChosenRetention() *time.Duration {
	if d, err := duration.Parse(t.Retention); err == nil {
		return &d
	}
	return nil
}

var trashSettings = []setting{{
	"trash.retention", "how long deleted topics, queues and streams can be restored; 0: not at all; auto: 6h, or 0 in a cluster that a release without a trash created",
	func(c *Config) any { return &c.Trash.Retention }, trashRetention,
}}

func trashRetention(v any) error {
	text := v.(string)
	if d, err := duration.Parse(text); text != autoRetention && (err != nil || d < 0 || d > 365*24*time.Hour) {
		return errors.New("it must be auto, or a duration from 0 to 365d")
	}
	return nil
}
