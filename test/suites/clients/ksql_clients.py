"""Round trips of ksqldb and ksql-python-ng. Arguments: the server's URL, then the tests to skip."""
import asyncio
import json
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

from ksql import KSQLAPI, errors, utils
from ksqldb import KSQLdbClient

URL = sys.argv[1]
ROWS = [{"ID": 1, "ITEM": "tea"}, {"ID": 2, "ITEM": "jam"}]
ACKS = [{"status": "ok", "seq": 0}, {"status": "ok", "seq": 1}]
EARLIEST = {"ksql.streams.auto.offset.reset": "earliest"}


def expect(got, want):
    if got != want:
        raise AssertionError("%r, want %r" % (got, want))


def filled(client, name):
    """Creates a stream that holds ROWS."""
    answer = client.ksql("CREATE STREAM %s (id INT KEY, item STRING) WITH (KAFKA_TOPIC='%s', PARTITIONS=1, VALUE_FORMAT='JSON');" % (name, name))
    expect(answer[0]["commandStatus"]["status"], "SUCCESS")
    expect(client.inserts_stream(name, ROWS), ACKS)
    return client


def ksqldb_properties():
    expect("auto.offset.reset" in [p["name"] for p in KSQLdbClient(URL).get_properties()], True)


def ksqldb_query_over_history():
    header, *rows = filled(KSQLdbClient(URL), "a").query_sync("SELECT * FROM a;")
    expect((header["columnNames"], header["columnTypes"], rows), (["ID", "ITEM"], ["INTEGER", "STRING"], [[1, "tea"], [2, "jam"]]))


def ksqldb_pull_query():
    client = filled(KSQLdbClient(URL), "b")
    client.ksql("CREATE TABLE counts AS SELECT item, COUNT(*) n FROM b GROUP BY item; FLUSH;", EARLIEST)
    expect(client.query_sync("SELECT n FROM counts WHERE item = 'jam';")[1:], [[1]])


def ksqldb_push_query_and_close():
    client = filled(KSQLdbClient(URL), "c")

    async def read():
        lines = client.query_async("SELECT item FROM c EMIT CHANGES;", timeout=60)
        header = await anext(lines)
        client.ksql("INSERT INTO c VALUES (3, 'new');")
        expect(await anext(lines), ["new"])
        expect(client.close_query(header["queryId"]), True)
        expect([line async for line in lines], [])

    asyncio.run(read())


def ksqldb_query_with_problems():
    expect(filled(KSQLdbClient(URL), "h").query_sync("SELECT 2 / (id - 1) FROM h;")[1:], [[None], [2]])


def ksqldb_connectors():
    client, endpoint = KSQLdbClient(URL), HTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler)
    threading.Thread(target=endpoint.serve_forever, daemon=True).start()
    client.ksql("CREATE STREAM i (n INT) WITH (KAFKA_TOPIC='i', PARTITIONS=1, VALUE_FORMAT='JSON');")
    created, listed, described, dropped = client.ksql(
        "CREATE SINK CONNECTOR c WITH ('connector.class'='HttpSink', 'topics'='i', 'url'='http://127.0.0.1:%d');" % endpoint.server_port
        + "SHOW CONNECTORS; DESCRIBE CONNECTOR c; DROP CONNECTOR c;")
    expect([created["info"]["name"], listed["connectors"][0]["name"], described["status"]["name"], dropped["connectorName"]], ["C"] * 4)


def ng():
    return KSQLAPI(URL, timeout=60)


def ng_version_and_properties():
    expect(ng().get_ksql_version().count("."), 2)
    expect(len(ng().get_properties()) > 0, True)


def ng_query_over_http1():
    text = "".join(filled(ng(), "d").query("SELECT * FROM d EMIT CHANGES LIMIT 2", stream_properties=EARLIEST))
    header, first, _, last = json.loads(text)
    expect((header["header"]["schema"], first["row"]["columns"], last["finalMessage"]), ("`ID` INTEGER, `ITEM` STRING", [1, "tea"], "Limit Reached"))


def ng_query_over_http2():
    expect(list(filled(ng(), "e").query("SELECT * FROM e EMIT CHANGES LIMIT 2", stream_properties=EARLIEST, use_http2=True, parse=True)), ROWS)


def ng_query_with_problems():
    client, query = filled(ng(), "j"), "SELECT 2 / (id - 1) AS n FROM j"
    expect(json.loads("".join(client.query(query)))[-1]["counters"]["events"], {"expression-failed": 1})
    expect(list(client.query(query, use_http2=True, parse=True)), [{"N": None}, {"N": 2}])


def ng_close_query():
    client = filled(ng(), "f")
    chunks = client.query("SELECT * FROM f EMIT CHANGES", use_http2=True)
    query_id = json.loads(next(chunks))["queryId"]
    expect((client.close_query(query_id), list(chunks), client.close_query("nothing")), (True, [], False))


def ng_builders_and_utilities():
    client = filled(ng(), "g")
    expect(client.create_stream("g_again", ["item varchar"], "g"), True)
    expect(client.create_stream_as("g_tea", ["item"], "g_again", kafka_topic="g_tea", conditions="item = 'tea'"), True)
    expect(utils.get_all_streams(client, "g_"), ["G_AGAIN", "G_TEA"])
    expect([len(ids) for ids in utils.get_dependent_queries(client, "g_again")], [1, 0])
    utils.drop_all_streams(client, "g_")
    expect((utils.get_all_streams(client, "g_"), utils.get_stream_info(client, "g_tea")), ([], None))


def ng_error():
    try:
        ng().ksql("SHOW NOTHING")
    except errors.KSQLError as e:
        expect(e.error_code, 40001)
    else:
        raise AssertionError("no error")


for name, test in list(globals().items()):
    if name.startswith(("ksqldb_", "ng_")) and name not in sys.argv[2:]:
        try:
            test()
            print("ok", name, flush=True)
        except Exception as e:
            print("FAIL", name, repr(e), flush=True)
