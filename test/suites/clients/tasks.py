"""Round trips of taskiq over streams: tasks.py ADDRESS [TEST TO SKIP ...]."""
import asyncio
import sys

from taskiq.api import run_receiver_task
from taskiq_redis import RedisAsyncResultBackend, RedisStreamBroker

URL = "redis://" + sys.argv[1]


async def square(n):
    return n * n


async def connect(stream, **options):
    broker = RedisStreamBroker(URL, queue_name=stream, **options)
    broker = broker.with_result_backend(RedisAsyncResultBackend(URL, result_ex_time=600))
    task = broker.register_task(square, "square")
    await broker.startup()
    return broker, task


async def results_come_back():
    broker, task = await connect("results", maxlen=1000)
    worker = asyncio.create_task(run_receiver_task(broker))
    sent = [await task.kiq(n) for n in range(50)]
    assert [(await t.wait_result()).return_value for t in sent] == [n * n for n in range(50)]
    worker.cancel()


async def task_of_a_dead_worker_is_claimed():
    dead, task = await connect("claims")
    lost = await task.kiq(7)
    await anext(dead.listen())  # and never acknowledged
    broker, task = await connect("claims", idle_timeout=1)
    worker = asyncio.create_task(run_receiver_task(broker))
    while not await lost.is_ready():  # a worker looks for idle tasks after each read
        await (await task.kiq(1)).wait_result()
    assert (await lost.get_result()).return_value == 49
    worker.cancel()


for test in results_come_back, task_of_a_dead_worker_is_claimed:
    if test.__name__ in sys.argv[2:]:
        continue
    try:
        asyncio.run(asyncio.wait_for(test(), 60))
        print("ok", test.__name__, flush=True)
    except Exception as e:
        print("FAIL", test.__name__, repr(e), flush=True)
