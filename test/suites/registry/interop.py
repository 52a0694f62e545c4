"""Writes or reads one order in each format with Confluent's Python serializers.

    interop.py write|read URL
"""
import json
import sys
from pathlib import Path

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory

AVRO = {"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "int"}, {"name": "buyer", "type": "string"},
    {"name": "items", "type": {"type": "array", "items": "string"}}]}
JSON = {"title": "Order", "type": "object", "properties": {
    "id": {"type": "integer"}, "buyer": {"type": "string"}, "items": {"type": "array", "items": {"type": "string"}}}}

client = SchemaRegistryClient({"url": sys.argv[2]})
order = {"id": 7, "buyer": "Zoë", "items": ["tea", "茶"]}
files = descriptor_pb2.FileDescriptorSet.FromString(Path("order.desc").read_bytes())
Order = message_factory.GetMessages(files.file)["shop.Order"]
formats = {
    "avro": (AvroSerializer(client, json.dumps(AVRO)), AvroDeserializer(client), order),
    "json": (JSONSerializer(json.dumps(JSON), client), JSONDeserializer(None, schema_registry_client=client), order),
    "protobuf": (ProtobufSerializer(Order, client), ProtobufDeserializer(Order, schema_registry_client=client),
                 json_format.Parse(Path("order.json").read_bytes(), Order())),
}


def write(name, topic):
    serialize, _, value = formats[name]
    Path(topic + ".bin").write_bytes(serialize(value, SerializationContext(topic, MessageField.VALUE)))


def read(name, topic):
    _, deserialize, value = formats[name]
    got = deserialize(Path(topic + ".bin").read_bytes(), SerializationContext(topic, MessageField.VALUE))
    assert got == value, got


def attempt(test, step, *args):
    try:
        step(*args)
        print("ok", test)
    except Exception as error:
        print("FAIL", test, repr(error))


for name in formats:
    if sys.argv[1] == "write":
        attempt(f"{name}/python-writes", write, name, f"{name}-python")
        continue
    for writer in ("go", "python", "js"):
        attempt(f"{name}/python-reads-{writer}", read, name, f"{name}-{writer}")
