"""Background jobs: the worker does what a web request should not wait for.

    pip install -r requirements.txt
    celery -A tasks worker --loglevel warning     # as many as you like
    python request.py                             # in another terminal
"""

import os

from celery import Celery

app = Celery("shop", broker=os.environ.get("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672/%2f"))
app.conf.task_acks_late = True  # acknowledge a job when it finishes, not when it starts
app.conf.worker_prefetch_multiplier = 1  # slow jobs do not wait behind each other


@app.task(autoretry_for=(ConnectionError,), retry_backoff=True)
def thumbnail(picture):
    print(f"thumbnail of {picture}", flush=True)
