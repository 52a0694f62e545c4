package s3sink

import "github.com/polylog-mq/polylog/internal/bridge/connect/plugin"

// The values of format.class and partitioner.class.
const (
	formatJSON    = "io.confluent.connect.s3.format.json.JsonFormat"
	formatBytes   = "io.confluent.connect.s3.format.bytearray.ByteArrayFormat"
	formatAvro    = "io.confluent.connect.s3.format.avro.AvroFormat"
	formatParquet = "io.confluent.connect.s3.format.parquet.ParquetFormat"

	partitioners = "io.confluent.connect.storage.partitioner."
	byPartition  = partitioners + "DefaultPartitioner"
	byField      = partitioners + "FieldPartitioner"
	byTime       = partitioners + "TimeBasedPartitioner"
	byDay        = partitioners + "DailyPartitioner"
	byHour       = partitioners + "HourlyPartitioner"
)

// The values of timestamp.extractor.
const (
	timeOfClock  = "Wallclock"
	timeOfRecord = "Record"
	timeOfField  = "RecordField"
)

const logicalTypesName = "parquet.logical.types"

func settings() []plugin.Setting {
	const bucket, files, directories = "Bucket", "Files", "Directories"
	table := []plugin.Setting{
		{Name: "s3.bucket.name", Required: true, Group: bucket, Doc: "The bucket, which must exist."},
		{Name: "s3.region", Common: true, Group: bucket, Doc: "The bucket's region. Empty: ask Amazon, or `us-east-1` at other stores."},
		{Name: "store.url", Common: true, Group: bucket, Doc: "The address of a store other than Amazon's, such as `http://minio:9000`."},
		{Name: "aws.access.key.id", Common: true, Group: bucket, Doc: "The access key. Without one, the node's role is used if the server allows that."},
		{Name: "aws.secret.access.key", Type: plugin.Password, Common: true, Group: bucket, Doc: "The secret key."},
		{Name: "s3.dualstack.enabled", Type: plugin.Boolean, Default: "true", Group: bucket, Doc: "Uses Amazon's hosts for both IPv4 and IPv6, which a private endpoint or a firewall may not know."},
		{Name: "s3.proxy.url", Group: bucket, Doc: "An HTTP proxy, such as `http://proxy:3128`."},
		{Name: "s3.proxy.user", Group: bucket, Doc: "The proxy's user."},
		{Name: "s3.proxy.password", Type: plugin.Password, Group: bucket, Doc: "That user's password."},

		{Name: "format.class", Required: true, Values: []string{formatJSON, formatBytes, formatParquet, formatAvro}, Group: files, Doc: "JSON lines, the values' bytes, Parquet or Avro."},
		{Name: "flush.size", Type: plugin.Int, Min: 1, Required: true, Group: files, Doc: "A partition's files close when one of them has this many records."},
		{Name: "rotate.schedule.interval.ms", Type: plugin.Int, Min: -1, Default: "-1", Common: true, Group: files, Doc: "Files also close at multiples of this time after midnight. Without it, the last records wait for more."},
		{Name: "rotate.interval.ms", Type: plugin.Int, Min: -1, Default: "-1", Group: files, Doc: "Files also close when their records span this time, by `timestamp.extractor`."},
		{Name: "behavior.on.null.values", Default: "fail", Values: []string{"fail", "ignore"}, Group: files, Doc: "What to do with a tombstone."},
		{Name: "s3.compression.type", Default: "none", Values: []string{"none", "gzip"}, Group: files, Doc: "The compression of JSON lines and bytes."},
		{Name: "parquet.codec", Default: "snappy", Values: []string{"snappy", "gzip", "zstd", "none", "uncompressed"}, Group: files, Doc: "The compression of Parquet."},
		{Name: logicalTypesName, Type: plugin.Boolean, Default: "false", Suggested: "true", Group: files, Doc: "Debezium's dates, times and timestamps get Parquet's types. Otherwise they are integers and text, as in Confluent's files."},
		{Name: "avro.codec", Default: "null", Values: []string{"null", "deflate", "snappy"}, Group: files, Doc: "The compression of Avro."},
		{Name: "format.bytearray.extension", Default: ".bin", Group: files, Doc: "The extension of files of bytes."},
		{Name: "format.bytearray.separator", Default: `\n`, Group: files, Doc: "What follows each value in files of bytes. Escapes like `\\n` and `\\u0001` work."},
		{Name: "file.delim", Default: "+", Group: files, Doc: "What separates topic, partition and offset in a file's name."},
		{Name: "filename.offset.zero.pad.width", Type: plugin.Int, Max: 20, Default: "10", Group: files, Doc: "The least number of digits of that offset."},

		{Name: "topics.dir", Default: "topics", Group: directories, Doc: "The directory that holds a directory for each topic; `/` for none."},
		{Name: "partitioner.class", Default: byPartition, Values: []string{byPartition, byField, byTime, byDay, byHour}, Group: directories, Doc: "What decides a record's directory."},
		{Name: "partition.field.name", Type: plugin.List, Group: directories, Doc: "The value's fields that FieldPartitioner uses."},
		{Name: "partition.duration.ms", Type: plugin.Int, Min: -1, Default: "-1", Group: directories, Doc: "The time that one directory of TimeBasedPartitioner covers."},
		{Name: "path.format", Group: directories, Doc: "That directory's name, such as `'day'=YYYY-MM-dd/HH`. The letters are `Y`, `y`, `M`, `d`, `D`, `x`, `w`, `H`, `m` and `s`."},
		{Name: "timezone", Default: "UTC", Group: directories, Doc: "The time zone of directories and of `rotate.schedule.interval.ms`."},
		{Name: "timestamp.extractor", Default: timeOfClock, Values: []string{timeOfClock, timeOfRecord, timeOfField}, Group: directories, Doc: "A record's time: when the connector reads it, its timestamp, or a field."},
		{Name: "timestamp.field", Default: "timestamp", Group: directories, Doc: "That field, with a date, a timestamp, milliseconds or ISO 8601 text. Dots separate nested names."},

		{Name: "storage.class", Support: plugin.Refused, Default: "io.confluent.connect.s3.storage.S3Storage"},
		{Name: "directory.delim", Support: plugin.Refused, Default: "/"},
		{Name: "schema.compatibility", Support: plugin.Refused, Default: "NONE", Doc: "A new schema always begins a new Parquet or Avro file."},
		{Name: "connect.meta.data", Support: plugin.Refused, Default: "true"},
		{Name: "enhanced.avro.schema.support", Support: plugin.Refused, Default: "false"},
		{Name: "s3.credentials.provider.class", Support: plugin.Refused, Default: "com.amazonaws.auth.DefaultAWSCredentialsProviderChain", Doc: "Give keys, or use the node's role."},
		{Name: "s3.ssea.name", Support: plugin.Refused, Doc: "Set the bucket's default encryption instead."},
		{Name: "s3.object.tagging", Support: plugin.Refused, Default: "false"},
		{Name: "store.kafka.keys", Support: plugin.Refused, Default: "false"},
		{Name: "store.kafka.headers", Support: plugin.Refused, Default: "false"},
	}
	for _, name := range []string{
		"locale", "s3.part.size", "s3.part.retries", "s3.retry.backoff.ms", "retry.backoff.ms", "s3.compression.level", "s3.elastic.buffer.*",
		"s3.http.send.expect.continue", "s3.path.style.access.enabled",
		"s3.wan.mode", "schemas.cache.config", "schema.generator.class", "shutdown.timeout.ms",
	} {
		table = append(table, plugin.Setting{Name: name, Support: plugin.Ignored})
	}
	return table
}
