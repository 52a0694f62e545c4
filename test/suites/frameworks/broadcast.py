"""Celery's broadcast over SQS and SNS, with two workers: broadcast.py ADDRESS."""
import os
import pathlib
import subprocess
import sys
import time

import boto3
from celery import Celery
from kombu import Exchange, Queue
from kombu.common import Broadcast

ADDRESS = os.environ.setdefault("BROADCAST_ADDRESS", sys.argv[-1])
WORKER = os.environ.get("BROADCAST_WORKER", "")

app = Celery("broadcast", broker=f"sqs://test:test@{ADDRESS}")
app.conf.update(
    broker_transport_options={"region": "us-east-1", "is_secure": False, "supports_fanout": True, "wait_time_seconds": 1},
    task_queues=[Queue("celery"), Broadcast("everyone")],
    worker_enable_remote_control=False,
)


@app.task(name="mark")
def mark(word):
    pathlib.Path(f"{word}.{WORKER}").touch()


def broadcast(word):
    # Celery declares nothing for a broadcast, and kombu takes an undeclared exchange for a direct one.
    mark.apply_async([word], queue="everyone", declare=[Exchange("everyone", "fanout")])


def until(what, holds):
    end = time.monotonic() + 90
    while not holds():
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(0.1)


def marks(pattern):
    return len(list(pathlib.Path().glob(pattern)))


def every_worker_runs_a_broadcast():
    sns = boto3.client("sns")
    until("two subscriptions", lambda: len(sns.list_subscriptions()["Subscriptions"]) >= 2)
    for n in range(5):
        broadcast(f"all{n}")
    until("five marks of each worker", lambda: marks("all*.a") == 5 and marks("all*.b") == 5)


def one_worker_runs_a_task():
    for n in range(5):
        mark.delay(f"one{n}")
    until("five marks", lambda: marks("one*") >= 5)
    assert marks("one*") == 5


def broadcast_outlives_a_worker():
    workers[0].terminate()
    workers[0].wait(60)
    broadcast("late")
    until("the other worker's mark", lambda: marks("late.b") == 1)


if __name__ == "__main__":
    command = [sys.executable, "-m", "celery", "-A", "broadcast", "worker", "--pool=solo", "--loglevel=INFO", "-n"]
    workers = [subprocess.Popen(command + [name], env={**os.environ, "BROADCAST_WORKER": name}, stdout=sys.stderr) for name in "ab"]
    try:
        for test in every_worker_runs_a_broadcast, one_worker_runs_a_task, broadcast_outlives_a_worker:
            try:
                test()
                print("ok", test.__name__, flush=True)
            except Exception as e:
                print("FAIL", test.__name__, repr(e), flush=True)
    finally:
        for worker in workers:
            worker.kill()
