"""The built-in connector writes the changes of a PostgreSQL table to a topic. Compaction keeps the
last record of each key, so that a new reader can rebuild the current table at any time.

It needs a database with wal_level=logical, which PGHOST, PGPORT, PGUSER, PGPASSWORD and PGDATABASE name.

    pip install -r requirements.txt
    python changes.py
"""

import json
import os
import subprocess
import urllib.request

from kafka import KafkaConsumer
from kafka.admin import KafkaAdminClient, NewTopic

server = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:9092")
connect = os.environ.get("CONNECT_URL", "http://127.0.0.1:15672/v1/connect")
topic = "shop.public.customers"


def sql(statements):
    subprocess.run(["psql", "-Xq", "-c", statements], check=True)


sql("""CREATE TABLE customers (id int PRIMARY KEY, city text);
       INSERT INTO customers VALUES (1, 'Oslo'), (2, 'Lima'), (3, 'Bonn')""")
KafkaAdminClient(bootstrap_servers=server).create_topics(
    [NewTopic(topic, num_partitions=1, replication_factor=1, topic_configs={"cleanup.policy": "compact"})]
)

config = {
    "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
    "database.hostname": os.environ["PGHOST"],
    "database.port": os.environ.get("PGPORT", "5432"),
    "database.user": os.environ["PGUSER"],
    "database.password": os.environ.get("PGPASSWORD", ""),
    "database.dbname": os.environ["PGDATABASE"],
    "topic.prefix": "shop",
    "table.include.list": "public.customers",
    "key.converter.schemas.enable": "false",
    "value.converter.schemas.enable": "false",
}
urllib.request.urlopen(urllib.request.Request(
    f"{connect}/connectors/shop/config", json.dumps(config).encode(), {"Content-Type": "application/json"}, method="PUT"))

# Another service builds its own copy: first from the table's rows, and then from its changes.
copy = {}
consumer = KafkaConsumer(topic, bootstrap_servers=server, auto_offset_reset="earliest", consumer_timeout_ms=60000)
for record in consumer:
    customer = json.loads(record.key)["id"]
    if record.value is None:  # the tombstone after a delete, which is this example's last change
        del copy[customer]
        break
    event = json.loads(record.value)
    if event["after"]:
        copy[customer] = event["after"]["city"]
    if event["source"]["snapshot"] == "last":
        sql("UPDATE customers SET city = 'Rome' WHERE id = 2; DELETE FROM customers WHERE id = 3")
consumer.close()
for customer, city in sorted(copy.items()):
    print(f"customer {customer} lives in {city}")
