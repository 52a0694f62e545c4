package apitypes

import "time"

// SortedSet is a Redis sorted set.
type SortedSet struct {
	Name       string     `json:"name" yaml:"name"`
	NameBase64 string     `json:"name_base64,omitempty" yaml:"name_base64,omitempty" doc:"The exact name, if it is not UTF-8. The field name then has escapes."`
	Members    int64      `json:"members" yaml:"members"`
	Bytes      int64      `json:"bytes" yaml:"bytes" doc:"The size of the members, with 256 bytes added for each."`
	LimitBytes int64      `json:"limitBytes" yaml:"limitBytes" doc:"The size beyond which new members are refused."`
	Expires    *time.Time `json:"expires,omitempty" yaml:"expires,omitempty"`
	Mirrored   bool       `json:"mirrored,omitempty" yaml:"mirrored,omitempty" doc:"It is a read-only mirror of another cluster."`
}

// Percent returns how much of its limit the set takes, rounded down.
func (s SortedSet) Percent() int64 { return 100 * s.Bytes / max(s.LimitBytes, 1) }
