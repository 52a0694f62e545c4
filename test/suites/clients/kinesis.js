// Round trips through Amazon's SDK. Arguments: the server's address, and tests to skip.
const assert = require('node:assert');
const { Kinesis } = require('@aws-sdk/client-kinesis');

const [address, ...skipped] = process.argv.slice(2);
const kinesis = new Kinesis({
  endpoint: `http://${address}`,
  region: 'us-east-1',
  credentials: { accessKeyId: 'any', secretAccessKey: 'any' },
});
const ShardId = 'shardId-000000000000';
const Data = Uint8Array.of(0, 255, 10);

const tests = {
  async records(StreamName) {
    const put = await kinesis.putRecords({ StreamName, Records: [{ PartitionKey: 'ü"', Data }] });
    const { ShardIterator } = await kinesis.getShardIterator({ StreamName, ShardId, ShardIteratorType: 'AT_TIMESTAMP', Timestamp: new Date(1500) });
    const [got] = (await kinesis.getRecords({ ShardIterator })).Records;
    assert.deepEqual([got.PartitionKey, [...got.Data], got.SequenceNumber], ['ü"', [...Data], put.Records[0].SequenceNumber]);
    assert(Math.abs(got.ApproximateArrivalTimestamp - Date.now()) < 3600e3);
  },

  async errors(StreamName) {
    await assert.rejects(kinesis.createStream({ StreamName }), { name: 'ResourceInUseException' });
  },

  async subscription(StreamName) {
    const { StreamARN } = (await kinesis.describeStreamSummary({ StreamName })).StreamDescriptionSummary;
    const { ConsumerARN } = (await kinesis.registerStreamConsumer({ StreamARN, ConsumerName: 'reader' })).Consumer;
    const { EventStream } = await kinesis.subscribeToShard({ ConsumerARN, ShardId, StartingPosition: { Type: 'LATEST' } });
    await kinesis.putRecord({ StreamARN, PartitionKey: 'k', Data });
    const keys = [];
    await assert.rejects(async () => {
      for await (const { SubscribeToShardEvent: event } of EventStream) {
        keys.push(...event.Records.map((r) => r.PartitionKey));
        if (event.Records.length > 0) await kinesis.deregisterStreamConsumer({ ConsumerARN });
      }
    }, { name: 'ResourceNotFoundException' });
    assert.deepEqual(keys, ['k']);
  },
};

(async () => {
  for (const [name, test] of Object.entries(tests)) {
    if (skipped.includes(name)) continue;
    try {
      await kinesis.createStream({ StreamName: name, ShardCount: 1 });
      await test(name);
      console.log('ok', name);
    } catch (e) {
      console.log('FAIL', name, e);
    }
  }
  kinesis.destroy();
})();
