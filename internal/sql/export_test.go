package sql

import "testing"

const declareLAndM = `CREATE STREAM l (v STRING) WITH (KAFKA_TOPIC='l', VALUE_FORMAT='JSON', PARTITIONS=1);
	CREATE STREAM m (v STRING) WITH (KAFKA_TOPIC='m', VALUE_FORMAT='JSON', PARTITIONS=1);`

func TestImportedQueriesKeepTheirColumns(t *testing.T) {
	from, to := startNode(t, plentyOfMemory), startNode(t, plentyOfMemory)
	from.run(declareLAndM + `INSERT INTO m SELECT * FROM l; CREATE STREAM c AS SELECT * FROM l; ALTER STREAM l ADD COLUMN w INT;
		CREATE STREAM d AS SELECT * FROM l; ALTER STREAM m ADD COLUMN x INT, ADD COLUMN y INT`)
	all, err := from.engine.Export("")
	check(t, err)
	to.createTopic("l")
	to.createTopic("m")
	for _, x := range all {
		check(t, to.engine.NewSession(to.who, "").Import(t.Context(), x))
	}
	to.run("INSERT INTO l VALUES ('a', 1); FLUSH")
	to.selects("SELECT * FROM c", `"a"`)
	to.selects("SELECT v FROM m", `"a"`)
	to.selects("SELECT w FROM d", "1")
}
