package syntax

import (
	"strings"
	"testing"
)

func TestSecretsAreHidden(t *testing.T) {
	for _, text := range []string{
		"CREATE SINK CONNECTOR c WITH ('password'='hunter')",
		"create /* new */ source connector if not exists `c` with (password=hunter)",
		`CREATE SINK CONNECTOR c WITH ("password"="hunter")`,
		"CREATE SINK CONNECTOR c WITH ('a'='it's',\n'password'='hunter')",
		"CREATE SINK CONNECTOR c WITH (password=1hunter.x)",
		"CREATE CONNECTOR c WITH password='hunter'",
		"EXPLAIN CREATE OR REPLACE SINK CONNECTOR c WITH ('password'='hunter",
		"SHOW TOPICS CREATE SINK CONNECTOR c WITH ('password'='hunter')",
		"DEFINE db_password 'hunter'",
	} {
		shown := HideSecrets(text)
		if _, err := Split(text)[0].Parse(nil); err != nil {
			shown += err.Error()
		}
		if strings.Contains(strings.ToLower(shown), "hunter") {
			t.Errorf("%s shows %s", text, shown)
		}
	}
	for _, text := range []string{
		"", "DEFINE least = '1'", "DROP CONNECTOR c", "SELECT 'CREATE SINK CONNECTOR', LEN(connector) FROM s",
		"CREATE SOURCE STREAM connector (connector STRING) WITH (KAFKA_TOPIC='t')",
	} {
		if HasSecrets(text) {
			t.Errorf("%s is taken for a secret", text)
		}
	}
}
