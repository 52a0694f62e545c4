"""Two releases of a service write Avro to one topic. A consumer reads both in the newer shape,
and the registry refuses a release that would break it.

    pip install -r requirements.txt
    python schemas.py
"""

import json
import os

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.serialization import MessageField, SerializationContext

server = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:9092")
registry = SchemaRegistryClient({"url": os.environ.get("SCHEMA_REGISTRY_URL", "http://127.0.0.1:8081")})
context = SerializationContext("payments", MessageField.VALUE)
producer = Producer({"bootstrap.servers": server})


def schema(*fields):
    return json.dumps({"type": "record", "name": "Payment", "fields": [{"name": "amount", "type": "int"}, *fields]})


def send(text, payment):
    # The serializer registers its schema under the subject payments-value.
    producer.produce("payments", key="shop", value=AvroSerializer(registry, text)(payment, context))
    producer.flush()


with_currency = schema({"name": "currency", "type": "string", "default": "EUR"})
send(schema(), {"amount": 20})
send(with_currency, {"amount": 35, "currency": "NOK"})

# Old records have no customer, and this field has no default to fill the gap.
try:
    send(schema({"name": "customer", "type": "string"}), {"amount": 5, "customer": "Ada"})
except SchemaRegistryError as error:
    print("refused:", error.error_message)

# Each record carries the id of the schema that wrote it.
deserialize = AvroDeserializer(registry, with_currency)
consumer = Consumer({"bootstrap.servers": server, "group.id": "ledger", "auto.offset.reset": "earliest"})
consumer.subscribe(["payments"])
for record in consumer.consume(2, timeout=30):
    print("{amount} {currency}".format(**deserialize(record.value(), context)))
consumer.close()
