"""Round trips of Qpid Proton, also to and from pika; prints "ok NAME" or "FAIL NAME why"."""

import sys
import uuid

import pika
from proton import Delivery, Described, Message, int32, symbol, timestamp, ulong
from proton.reactor import AtMostOnce, Filter
from proton.utils import BlockingConnection, LinkDetached

ADDR = sys.argv[1]
channel = pika.BlockingConnection(pika.URLParameters("amqp://%s?heartbeat=0" % ADDR)).channel()
channel.confirm_delivery()


def expect(got, want):
    if got != want:
        raise AssertionError("got %.300r, want %.300r" % (got, want))


def connect(**options):
    return BlockingConnection("amqp://" + ADDR, timeout=30, **options)


def declare(name, **arguments):
    """Declares a queue and returns its address. The argument max_length means x-max-length."""
    arguments = {"x-" + k.replace("_", "-"): v for k, v in {"queue_type": "quorum", **arguments}.items()}
    channel.queue_declare(name, durable=True, arguments=arguments)
    return "/queues/" + name


def send(c, address, *bodies):
    sender = c.create_sender(address)
    for body in bodies:
        sender.send(Message(body=body, durable=True))
    sender.close()


def take(receiver):
    message = receiver.receive()
    receiver.accept()
    if isinstance(message.body, memoryview):  # it is freed with the message
        message.body = bytes(message.body)
    return message


def order(c):
    queue = declare("pn-order")
    send(c, queue, *range(300))
    receiver = c.create_receiver(queue, credit=20)
    expect([take(receiver).body for _ in range(300)], list(range(300)))


def bodies(c):
    queue = declare("pn-bodies")
    want = ["grüße", "", b"\x00\xff", 1.5, True, [1, "a", None], {"a": {"b": [ulong(1)]}}, uuid.uuid4()]
    send(c, queue, *want)
    receiver = c.create_receiver(queue)
    for body in want:
        expect(take(receiver).body, body)


def properties(c):
    queue = declare("pn-properties")
    want = dict(id=uuid.uuid4(), correlation_id=ulong(7), user_id=b"guest", subject="s", reply_to="/queues/r", priority=7,
                content_type="text/plain", creation_time=1700000000.5, group_id="g", group_sequence=3, durable=True, ttl=600,
                properties={"int": int32(-1), "symbol": symbol("s"), "time": timestamp(1234), "none": None})
    c.create_sender(queue).send(Message(body="x", annotations={symbol("x-opt-a"): "b"}, **want))
    got = take(c.create_receiver(queue))
    expect({name: getattr(got, name) for name in want}, want)
    expect(got.annotations["x-opt-a"], "b")


def large_message_in_small_frames(_):
    queue, body = declare("pn-large"), bytes(range(256)) * 12000
    c = connect(max_frame_size=8192)
    send(c, queue, body)
    expect(take(c.create_receiver(queue)).body, body)
    c.close()


def presettled(c):
    queue = declare("pn-presettled")
    c.create_sender(queue, options=AtMostOnce()).send(Message(body="first"))
    receiver = c.create_receiver(queue, options=AtMostOnce())
    expect(receiver.receive().body, "first")
    receiver.close()
    c.create_sender(queue, name="second").send(Message(body="second"))
    expect(take(c.create_receiver(queue, name="again")).body, "second")


def release_and_reject(c):
    dead = declare("pn-dead")
    queue = declare("pn-work", dead_letter_exchange="", dead_letter_routing_key="pn-dead")
    send(c, queue, "job")
    receiver = c.create_receiver(queue)
    expect(receiver.receive().first_acquirer, True)
    receiver.release(delivered=False)
    again = receiver.receive()
    expect((again.first_acquirer, again.delivery_count), (False, 0))
    receiver.reject()
    letter = take(c.create_receiver(dead))
    expect((letter.body, letter.annotations["x-first-death-reason"]), ("job", "rejected"))


def unroutable_and_refused(c):
    def outcome(sender):
        return sender.send(Message(body="x"), error_states=[]).remote_state

    expect(outcome(c.create_sender("/exchanges/amq.direct/nowhere")), Delivery.RELEASED)
    full = c.create_sender(declare("pn-full", queue_type="classic", max_length=1, overflow="reject-publish"))
    expect([outcome(full), outcome(full)], [Delivery.ACCEPTED, Delivery.REJECTED])


def missing_queue(c):
    try:
        c.create_receiver("/queues/pn-none")
    except LinkDetached as e:
        return expect(e.condition, "amqp:not-found")
    raise AssertionError("the link was attached")


def stream_from_offset(c):
    stream = declare("pn-stream", queue_type="stream")
    send(c, stream, *range(10))
    spec = symbol("rabbitmq:stream-offset-spec")
    got = take(c.create_receiver(stream, options=Filter({spec: Described(spec, ulong(6))})))
    expect((got.body, got.annotations["x-stream-offset"]), (6, 6))


def to_pika(c):
    message = Message(body=b"{}", inferred=True, id="m", content_type="application/json", properties={"n": 1})
    c.create_sender(declare("pn-to-pika")).send(message)
    _, got, body = channel.basic_get("pn-to-pika", auto_ack=True)
    expect((body, got.message_id, got.content_type, got.headers["n"]), (b"{}", "m", "application/json", 1))


def from_pika(c):
    queue = declare("pn-from-pika")
    channel.basic_publish("", "pn-from-pika", b"x", pika.BasicProperties(correlation_id="c", reply_to="r", headers={"n": 1}))
    got = take(c.create_receiver(queue))
    expect((got.body, got.correlation_id, got.reply_to, got.properties), (b"x", "c", "/queues/r", {"n": 1}))


TESTS = [order, bodies, properties, large_message_in_small_frames, presettled, release_and_reject, unroutable_and_refused,
         missing_queue, stream_from_offset, to_pika, from_pika]

for test in TESTS:
    if test.__name__ in sys.argv[2:]:
        continue
    try:
        connection = connect(user="guest", password="guest", allowed_mechs="PLAIN", allow_insecure_mechs=True)
        test(connection)
        connection.close()
        print("ok", test.__name__, flush=True)
    except Exception as e:
        print("FAIL", test.__name__, repr(e), flush=True)
