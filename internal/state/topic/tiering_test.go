package topic

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestTieringSettingsWithoutEffect(t *testing.T) {
	for _, c := range []struct {
		settings, warning string
		// refused says whether the settings are refused together with remote.storage.enable=true.
		refused bool
	}{
		{"local.retention.ms=1000 retention.ms=1000", "", false},
		{"local.retention.ms=-1 retention.ms=-1 local.retention.bytes=5", "", false},
		{"remote.log.copy.disable=true", "", false},
		{"cleanup.policy=compact,delete", "", true},
		{"local.retention.ms=-1", "", true},
		{"cleanup.policy=compact local.retention.ms=1", "local.retention.ms has no effect, because compacted", true},
		{"local.retention.ms=5000 retention.ms=1000", "because retention.ms (1000)", true},
		{"local.retention.ms=604800001", "because retention.ms (604800000)", true},
		{"local.retention.bytes=2 retention.bytes=1", "local.retention.bytes has no effect, because retention.bytes (1)", true},
		{"local.retention.bytes=2 remote.log.copy.disable=true", "because remote.log.copy.disable is true", true},
		{"local.retention.bytes=0 remote.storage.enable=false", "because remote.storage.enable is false", false},
	} {
		catalog := NewCatalog()
		catalog.AllowTiered(true)
		create := &CreateTopic{UUID: uuid("t", 1), Name: "t", Partitions: 1}
		for s := range strings.FieldsSeq(c.settings) {
			name, value, _ := strings.Cut(s, "=")
			create.Config = append(create.Config, Config{Name: name, Value: value})
		}
		for _, cmd := range []CatalogCommand{&Bootstrap{Shards: []record.ShardID{1}}, create} {
			if _, err := catalog.Apply(1, cmd); err != nil {
				t.Fatalf("%s: %v", c.settings, err)
			}
		}
		got := strings.Join(TieringWarnings(catalog.Lookup("", "t").Config, nil, true), "\n")
		if (got == "") != (c.warning == "") || !strings.Contains(got, c.warning) {
			t.Errorf("%s: the warning is %q", c.settings, got)
		}
		err := catalog.Check(&AlterConfigs{UUID: create.UUID, Changes: []ConfigChange{{Name: tieredSetting, Value: "True"}}})
		if errors.Is(err, ErrInvalidConfig) != c.refused {
			t.Errorf("%s: enabling remote storage: %v", c.settings, err)
		}
	}
}
