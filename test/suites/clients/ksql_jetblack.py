"""Round trips of jetblack-ksql-dbapi. Arguments: the server's URL, then the tests to skip."""
import asyncio
import sys

from jetblack_ksql_dbapi import AsyncKsqlDbClient, connect

URL = sys.argv[1]
ROWS = [{"ID": 1, "ITEM": "tea"}, {"ID": 2, "ITEM": "jam"}]


def expect(got, want):
    if got != want:
        raise AssertionError("%r, want %r" % (got, want))


async def filled(client, name):
    """Creates a stream that holds ROWS, and returns the command's id."""
    answer = await client.ksql("CREATE STREAM ${s} (id INT KEY, item STRING) WITH (KAFKA_TOPIC='${s}', PARTITIONS=1, VALUE_FORMAT='JSON');", session_variables={"s": name})
    expect([ack["status"] async for ack in client.inserts_stream(name, ROWS)], ["ok", "ok"])
    return answer[0]["commandId"]


async def test_info_and_health(client):
    expect((await client.info())["KsqlServerInfo"]["serverStatus"], "RUNNING")
    expect((await client.healthcheck())["isHealthy"], True)


async def test_status(client):
    expect((await client.queury_status(await filled(client, "a")))["status"], "SUCCESS")


async def test_query(client):
    await filled(client, "b")
    expect([row async for row in client.query("SELECT * FROM b;")], ROWS)


async def test_query_stream(client):
    await filled(client, "c")
    expect([row async for row in client.query_stream("SELECT * FROM c EMIT CHANGES LIMIT 2;", properties={"auto.offset.reset": "earliest"})], ROWS)


async def test_error(client):
    try:
        await client.ksql("DESCRIBE nothing;")
    except Exception as e:
        expect((e.error_code, e.statement_text, e.entities), (40001, "DESCRIBE nothing;", []))
    else:
        raise AssertionError("no error")


async def test_cursor(client):
    await filled(client, "d")
    cursor = connect(URL).cursor()
    cursor.execute("SELECT * FROM d WHERE id = ?;", (2,))
    expect(cursor.fetchall(), [[2, "jam"]])


for name, test in list(globals().items()):
    if name.startswith("test_") and name not in sys.argv[2:]:
        try:
            asyncio.run(test(AsyncKsqlDbClient(URL)))
            print("ok", name, flush=True)
        except Exception as e:
            print("FAIL", name, repr(e), flush=True)
