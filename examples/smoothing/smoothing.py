"""A burst of requests is queued for a service that can handle only a few at a time.

    pip install -r requirements.txt
    python smoothing.py
"""

import os

import boto3

sqs = boto3.client(
    "sqs",
    endpoint_url=os.environ.get("AWS_ENDPOINT_URL_SQS", "http://127.0.0.1:4566"),
    region_name="us-east-1",
    aws_access_key_id=os.environ.get("AWS_ACCESS_KEY_ID", "any"),
    aws_secret_access_key=os.environ.get("AWS_SECRET_ACCESS_KEY", "any"),
)
queue = sqs.create_queue(QueueName="invoices")["QueueUrl"]

# The burst: a hundred customers press the button at once, and are answered at once.
for first in range(0, 100, 10):
    sqs.send_message_batch(
        QueueUrl=queue,
        Entries=[{"Id": str(n), "MessageBody": f"invoice {n}"} for n in range(first, first + 10)],
    )


def print_invoices(invoices):
    """The slow service: it takes five at a time."""
    assert len(invoices) <= 5
    print(f"printed {len(invoices)}", flush=True)


# The pace: the worker asks for more when it is done with the last ones. Run several to
# go faster; a received message is hidden from the other workers for 30 seconds.
printed = 0
while printed < 100:
    messages = sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=5, WaitTimeSeconds=20).get("Messages", [])
    if not messages:
        continue
    print_invoices([m["Body"] for m in messages])
    sqs.delete_message_batch(
        QueueUrl=queue,
        Entries=[{"Id": str(i), "ReceiptHandle": m["ReceiptHandle"]} for i, m in enumerate(messages)],
    )
    printed += len(messages)
print(f"all {printed} invoices are printed")
