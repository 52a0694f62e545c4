"""Changes of a database table become records of a topic. Compaction keeps the last record of
each key, so that a new reader can rebuild the current table at any time.

    pip install -r requirements.txt
    python changes.py
"""

import json
import os
import sqlite3

from kafka import KafkaConsumer, KafkaProducer
from kafka.admin import KafkaAdminClient, NewTopic

server = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:9092")
KafkaAdminClient(bootstrap_servers=server).create_topics(
    [NewTopic("customers", num_partitions=1, replication_factor=1, topic_configs={"cleanup.policy": "compact"})]
)

# Triggers record each change in the same transaction, so the recorded changes
# match the table exactly.
db = sqlite3.connect(":memory:")
db.executescript("""
    CREATE TABLE customers (id INTEGER PRIMARY KEY, city TEXT);
    CREATE TABLE changes (seq INTEGER PRIMARY KEY AUTOINCREMENT, id INTEGER, city TEXT);
    CREATE TRIGGER added AFTER INSERT ON customers BEGIN INSERT INTO changes (id, city) VALUES (new.id, new.city); END;
    CREATE TRIGGER moved AFTER UPDATE ON customers BEGIN INSERT INTO changes (id, city) VALUES (new.id, new.city); END;
    CREATE TRIGGER gone AFTER DELETE ON customers BEGIN INSERT INTO changes (id, city) VALUES (old.id, NULL); END;

    INSERT INTO customers VALUES (1, 'Oslo'), (2, 'Lima'), (3, 'Bonn');
    UPDATE customers SET city = 'Rome' WHERE id = 2;
    DELETE FROM customers WHERE id = 3;
""")

# The relay publishes each change, and deletes it once Polylog has acknowledged it.
producer = KafkaProducer(bootstrap_servers=server, acks="all", key_serializer=str.encode)
for seq, customer, city in db.execute("SELECT seq, id, city FROM changes ORDER BY seq").fetchall():
    value = None if city is None else json.dumps({"city": city}).encode()  # a tombstone for a deleted row
    producer.send("customers", key=str(customer), value=value).get(timeout=30)
    db.execute("DELETE FROM changes WHERE seq = ?", (seq,))
producer.close()

# Another service builds its own copy.
copy = {}
consumer = KafkaConsumer("customers", bootstrap_servers=server, auto_offset_reset="earliest", consumer_timeout_ms=1000)
for record in consumer:
    if record.value is None:
        copy.pop(record.key.decode(), None)
    else:
        copy[record.key.decode()] = json.loads(record.value)["city"]
consumer.close()
for customer, city in sorted(copy.items()):
    print(f"customer {customer} lives in {city}")
