"""Requests of FastStream: faststream_redis.py ADDRESS [TEST TO SKIP ...]."""
import asyncio
import sys

from faststream.redis import PubSub, RedisBroker, StreamSub


async def squares(subscribe, **target):
    broker = RedisBroker("redis://" + sys.argv[1], logger=None)

    @broker.subscriber(**subscribe)
    async def square(n: int) -> int:
        return n * n

    await broker.start()
    try:
        replies = await asyncio.gather(*(broker.request(n, timeout=30, **target) for n in range(20)))
        assert [await r.decode() for r in replies] == [n * n for n in range(20)]
    finally:
        await broker.stop()


async def request_to_a_stream():
    await squares({"stream": StreamSub("plain", last_id="0")}, stream="plain")


async def request_to_a_group():
    await squares({"stream": StreamSub("shared", group="workers", consumer="one")}, stream="shared")


async def request_to_a_channel():
    await squares({"channel": "numbers"}, channel="numbers")


async def request_to_a_pattern():
    await squares({"channel": PubSub("numbers.*", pattern=True)}, channel="numbers.even")


for test in request_to_a_stream, request_to_a_group, request_to_a_channel, request_to_a_pattern:
    if test.__name__ in sys.argv[2:]:
        continue
    try:
        asyncio.run(asyncio.wait_for(test(), 60))
        print("ok", test.__name__, flush=True)
    except Exception as e:
        print("FAIL", test.__name__, repr(e), flush=True)
