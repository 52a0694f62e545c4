package mirror

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

func TestUncopiedDeletionsAreAProblem(t *testing.T) {
	s := &Status{Uncopied: boundedUncopied(source.Uncopied{Deletions: []string{"0b"}})}
	for name, id := range map[string]string{"few": "0a", "many": "0b"} {
		status := TopicStatus{Topic: Topic{Topic: &shard.Topic{Tenant: "/", Name: name, Mirror: topic.Mirror{Source: id}}}}
		s.explainDeletions(&status)
		if status.KeepsDeleted != (name == "many") {
			t.Errorf("KeepsDeleted of %q is %t", name, status.KeepsDeleted)
		}
	}
	if len(s.Problems) != 1 || !strings.Contains(s.Problems[0], `"many" may keep entries that the source has deleted`) {
		t.Errorf("the problems are %q", s.Problems)
	}
}
