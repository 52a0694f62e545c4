// Writes or reads one order in each format with Confluent's JavaScript serializers.
//
//   interop.js write|read URL
const assert = require('node:assert');
const fs = require('node:fs');
const sr = require('@confluentinc/schemaregistry');
const { createFileRegistry, fromBinary, fromJsonString, toJson } = require('@bufbuild/protobuf');
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt');

const client = new sr.SchemaRegistryClient({ baseURLs: [process.argv[3]] });
const order = { id: 7, buyer: 'Zoë', items: ['tea', '茶'] };
const Order = createFileRegistry(fromBinary(FileDescriptorSetSchema, fs.readFileSync('order.desc'))).getMessage('shop.Order');
const message = fromJsonString(Order, fs.readFileSync('order.json', 'utf8'));
const formats = {
  avro: [sr.AvroSerializer, sr.AvroDeserializer, order, (v) => ({ ...v })],
  json: [sr.JsonSerializer, sr.JsonDeserializer, order, (v) => v],
  protobuf: [sr.ProtobufSerializer, sr.ProtobufDeserializer, message, (v) => toJson(Order, v)],
};

async function attempt(test, step) {
  try {
    await step();
    console.log('ok', test);
  } catch (error) {
    console.log('FAIL', test, error);
  }
}

async function main() {
  for (const [name, [Serializer, Deserializer, value, plain]] of Object.entries(formats)) {
    if (process.argv[2] === 'write') {
      await attempt(`${name}/js-writes`, async () => {
        const serializer = new Serializer(client, sr.SerdeType.VALUE, { autoRegisterSchemas: true });
        if (name === 'protobuf') serializer.registry.add(Order);
        fs.writeFileSync(`${name}-js.bin`, await serializer.serialize(`${name}-js`, value));
      });
      continue;
    }
    for (const writer of ['go', 'python', 'js']) {
      await attempt(`${name}/js-reads-${writer}`, async () => {
        const topic = `${name}-${writer}`;
        const got = await new Deserializer(client, sr.SerdeType.VALUE, {}).deserialize(topic, fs.readFileSync(`${topic}.bin`));
        assert.deepStrictEqual(plain(got), plain(value));
      });
    }
  }
}

main();
