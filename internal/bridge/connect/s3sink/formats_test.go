package s3sink

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/testkit/sinktest"
)

func typed(name string, t data.Type) *data.Schema {
	return &data.Schema{Type: t, Name: name, Optional: true}
}

func rowOf(fields []data.Field, values ...data.Value) plugin.Record {
	return plugin.Record{
		Value: data.Datum{Schema: &data.Schema{Type: data.TypeStruct, Name: "db-1.t.Value", Fields: fields}, Value: data.Struct(values)},
	}
}

func TestTimeFieldsOfEveryUnit(t *testing.T) {
	const millis, debezium = 1709210096789, "io.debezium.time."
	for name, n := range map[string]int64{
		debezium + "Date": 19782, data.DateName: 19782, debezium + "Timestamp": millis, debezium + "MicroTimestamp": millis * 1e3,
		debezium + "NanoTimestamp": millis * 1e6, data.AvroMicrosName: millis * 1e3, "plain": millis, "micros without a unit": millis * 1e3,
	} {
		m, task := newMemory(), sinktest.NewTask(1)
		task.Add(0, rowOf([]data.Field{{Name: "timestamp", Schema: typed(name, data.TypeInt64)}}, data.Int(n)))
		err := m.run(t, task, "flush.size=1", "partitioner.class="+byDay, "timestamp.extractor=RecordField", "timezone=America/New_York")
		if err != nil || m.files["topics/t/year=2024/month=02/day=29/t+0+0000000000.json"] == "" {
			t.Errorf("%s: the files are %v: %v", name, m.files, err)
		}
	}
}

func TestDatesWithoutASchema(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(1)
	task.Add(0, plugin.Record{Value: data.Datum{Value: data.Map([]data.Value{data.String("timestamp"), data.Int(19782)})}})
	err := m.run(t, task, "flush.size=1", "partitioner.class="+byDay, "timestamp.extractor=RecordField", "timezone=America/New_York")
	if err != nil || m.files["topics/t/year=2024/month=02/day=29/t+0+0000000000.json"] == "" {
		t.Errorf("the files are %v: %v", m.files, err)
	}
}

func TestOneFileForEachOfManyValues(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(1)
	task.Patience = 2 * time.Minute
	for n := range 600 {
		task.Add(0, event(n, fmt.Sprint(n%120)))
	}
	err := m.run(t, task, "flush.size=1000", "rotate.schedule.interval.ms=60000", "partitioner.class="+byField, "partition.field.name=kind")
	if err != nil || len(m.files) != 120 {
		t.Errorf("%d files: %v", len(m.files), err)
	}
}

// The bytes are those of the Avro specification's object container file.
func TestAvroFile(t *testing.T) {
	const schema = `{"type":"record","name":"Value","namespace":"db_1.t","fields":[{"name":"n","type":["null","long"],"default":null}],"connect.name":"db-1.t.Value"}`
	sum := sha256.Sum256([]byte(schema))
	marker, rows := string(sum[:16]), "\x02\x02\x00"
	for codec, block := range map[string]string{
		"null":   "\x06" + rows,
		"snappy": "\x12\x03\x08" + rows + string(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(rows)))),
	} {
		m, task := newMemory(), sinktest.NewTask(1)
		for _, v := range []data.Value{data.Int(1), {}} {
			task.Add(0, rowOf([]data.Field{{Name: "n", Schema: typed("", data.TypeInt64)}}, v))
		}
		task.Add(0, event(0, "no schema"))
		err := m.run(t, task, "format.class="+formatAvro, "avro.codec="+codec, "flush.size=2")
		sized := func(text string) string { return string(binary.AppendVarint(nil, int64(len(text)))) + text }
		want := "Obj\x01\x04" + sized("avro.schema") + sized(schema) + sized("avro.codec") + sized(codec) +
			"\x00" + marker + "\x04" + block + marker
		if got := m.files["topics/t/partition=0/t+0+0000000000.avro"]; got != want || len(task.Rejected[0]) != 1 || err != nil {
			t.Errorf("%s: got %q, want %q; rejected %v: %v", codec, got, want, task.Rejected, err)
		}
	}
}
