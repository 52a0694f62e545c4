"""Celery with an AMQP broker and Redis results: celery_results.py AMQP,REDIS [TEST TO SKIP ...]."""
import os
import subprocess
import sys
import time

from celery import Celery, chain, chord, group

DEADLINE = 60
LOG = "worker.log"

if __name__ == "__main__":
    os.environ["POLYLOG_ADDRESSES"] = sys.argv[1]
AMQP, REDIS = os.environ["POLYLOG_ADDRESSES"].split(",")
app = Celery("results", broker="amqp://guest:guest@%s//" % AMQP, backend="redis://%s/0" % REDIS)


@app.task(name="add")
def add(x, y):
    return x + y


@app.task(name="total")
def total(numbers):
    return sum(numbers)


def expect(got, want):
    if got != want:
        raise AssertionError("got %r, want %r" % (got, want))


def tasks():
    expect([r.get(timeout=DEADLINE) for r in [add.delay(i, i) for i in range(20)]], [2 * i for i in range(20)])


def a_result_is_stored_until_it_is_forgotten():
    sent = add.delay(1, 2)
    sent.get(timeout=DEADLINE)
    client, key = app.backend.client, app.backend.get_key_for_task(sent.id)
    expect(app.backend.decode(client.get(key))["result"], 3)
    expect(0 < client.ttl(key) <= 86400, True)
    sent.forget()
    expect(client.exists(key), 0)


def a_failure():
    expect(type(add.delay(1, "x").get(timeout=DEADLINE, propagate=False)), TypeError)


def chains():
    expect(chain(add.s(1, 2), add.s(3), add.s(4))().get(timeout=DEADLINE), 10)


def groups():
    sent = group(add.s(i, 1) for i in range(30))()
    expect(sent.get(timeout=DEADLINE), list(range(1, 31)))
    sent.save()
    expect(app.GroupResult.restore(sent.id).completed_count(), 30)


def a_chord_says_what_is_missing():
    chord([add.s(1, 1), add.s(2, 2)])(total.s())
    end = time.monotonic() + DEADLINE
    while "Polylog has no Lua" not in open(LOG).read():
        expect(time.monotonic() < end, True)
        add.delay(0, 0).get(timeout=DEADLINE)


def main():
    worker = subprocess.Popen([sys.executable, "-m", "celery", "-A", "celery_results", "worker", "-P", "solo", "--logfile", LOG], stdout=sys.stderr)
    try:
        for test in tasks, a_result_is_stored_until_it_is_forgotten, a_failure, chains, groups, a_chord_says_what_is_missing:
            if test.__name__ in sys.argv[2:]:
                continue
            try:
                test()
                print("ok", test.__name__, flush=True)
            except Exception as e:
                print("FAIL", test.__name__, repr(e), flush=True)
    finally:
        worker.terminate()
        worker.wait(DEADLINE)


if __name__ == "__main__":
    main()
