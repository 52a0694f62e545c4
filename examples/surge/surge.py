"""Surge pricing: surge.sql joins trip requests with the free drivers of their zone, and computes a
price factor for every five minutes. This program feeds it, and looks up the factors.

    python surge.py
"""

import json
import os
import pathlib
import time
import urllib.request

server = os.environ.get("KSQL_URL", "http://127.0.0.1:8088")


def post(path, body):
    request = urllib.request.Request(server + path, json.dumps(body).encode(), {"Accept": "application/json"})
    with urllib.request.urlopen(request) as response:
        return json.load(response)


def execute(statements):
    post("/ksql", {"ksql": statements})


def rows(query):
    return post("/query-stream", {"sql": query})[1:]  # the first element names the columns


execute(pathlib.Path(__file__).with_name("surge.sql").read_text())

# Any Kafka producer could write these records. They all fall into the previous window.
window = (int(time.time()) // 300 - 1) * 300_000
positions = [
    ("dan", "airport", True), ("eva", "centre", True), ("fay", "centre", True), ("gus", "centre", True),
    ("gus", "airport", True), ("hal", "airport", False),
]
for driver, zone, free in positions:
    execute(f"INSERT INTO positions (ROWTIME, driver, zone, free) VALUES ({window}, '{driver}', '{zone}', {free});")
execute("FLUSH;")  # supply has now counted them

for rider, zone in enumerate(["airport"] * 5 + ["centre"] + ["harbour"] * 4):
    execute(f"INSERT INTO requests (ROWTIME, rider, zone) VALUES ({window + 1000}, 'rider-{rider}', '{zone}');")
execute("FLUSH;")

# A pull query: what the app asks before it shows a price.
for zone in "airport", "centre", "harbour":
    [[factor]] = rows(f"SELECT factor FROM surge WHERE zone = '{zone}' AND WINDOWSTART = {window};")
    print(f"{zone}: {factor:.1f} times the fare")
