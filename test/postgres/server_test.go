package postgres

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/test/pki"
)

// PostgreSQL accepts only TLS with a client certificate here, so rows cannot flow in any other way.
func TestTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := newWorld(t, "--connect-secrets-dir", dir)
	authority, err := pki.New(dir)
	w.check(err)
	for _, name := range []string{"secure", "stranger"} {
		_, err = authority.Issue(name, name)
		w.check(err)
	}
	w.sql("shop", "CREATE ROLE secure LOGIN SUPERUSER; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	for _, name := range []string{"ca", "server", "server-key"} {
		w.db.WriteFile(name, w.file(authority.Path(name)))
	}
	w.db.WriteFile("pg_hba.conf", "hostssl all secure 127.0.0.1/32 cert\nhost all postgres 127.0.0.1/32 scram-sha-256\n")
	w.db.WriteFile("postgresql.auto.conf", "ssl=on\nssl_ca_file='ca'\nssl_cert_file='server'\nssl_key_file='server-key'\n")
	w.db.Stop()
	w.db.Restart()

	source := func(mode, root, client string) settings {
		return w.source("shop", settings{
			"database.user":        "secure",
			"database.sslmode":     mode,
			"database.sslrootcert": root,
			"database.sslcert":     client,
			"database.sslkey":      client + "-key",
		})
	}
	for want, config := range map[string]settings{
		"no pg_hba.conf entry": source("disable", "ca", "secure"), "unknown authority": source("verify-full", "", "secure"),
		"x509": source("verify-ca", "stranger", "secure"), "certificate authentication failed": source("require", "", "stranger"),
	} {
		w.refuses("source", config, want)
	}
	url := fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/copy?sslmode=verify-full&sslrootcert=ca&sslcert=secure&sslkey=secure-key", w.db.Port)
	w.must("PUT", "/sink/config", w.sink("shop.public.t", settings{
		"connection.url":      url,
		"connection.username": "secure",
		"schema.evolution":    "basic",
	}))
	for i, mode := range []string{"verify-full", "verify-ca", "require", "prefer", "allow"} {
		w.must("PUT", "/source/config", source(mode, "ca", "secure"))
		w.awaitStatus("source", "streaming")
		w.sql("shop", fmt.Sprintf("INSERT INTO t VALUES (%d)", i+2))
		w.awaitRows("copy", "SELECT count(*) FROM t", fmt.Sprint(i+2))
	}
}

// From version 17 on, the slot is one that standbys can copy.
func TestFailoverSlot(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents(`^shop\.public\.t$`, 1)
	w.awaitRows("shop", "SELECT (to_jsonb(s) -> 'failover' IS NOT DISTINCT FROM 'true') = (current_setting('server_version_num')::int >= 170000) FROM pg_replication_slots s", "t")
}

// A commit that waits for a standby is in the stream, but not yet in the catalog, which has the table's key.
func TestAlterThatWaitsForAStandby(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.db.WriteFile("postgresql.auto.conf", "synchronous_standby_names=absent\nsynchronous_commit=local\n")
	w.db.Stop()
	w.db.Restart()
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY)")
	w.must("PUT", "/source/config", w.source("shop", settings{"key.converter.schemas.enable": "false"}))
	w.awaitStatus("source", "streaming")
	committed := make(chan error, 1)
	go func() {
		_, err := w.try("shop", "SET synchronous_commit = on; ALTER TABLE t ADD code int, DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (code); INSERT INTO t VALUES (1, 2)")
		committed <- err
	}()
	w.awaitRows("shop", "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'polylog %' AND query LIKE '%AccessExclusiveLock%'", "1")
	w.sql("shop", "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	w.check(<-committed)
	if key := string(w.awaitEvents(`^shop\.public\.t$`, 1)[0].Key); key != `{"code":2}` {
		t.Errorf("the key is %s", key)
	}
}
