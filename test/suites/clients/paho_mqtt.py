"""Round trips of Paho, and between it and pika; prints "ok NAME" or "FAIL NAME why"."""
import queue
import secrets
import socket
import sys
from unittest.mock import ANY

import paho.mqtt.client as mqtt
import pika
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

TCP, _, AMQP, _ = sys.argv[1:]
LIMIT = 20
VERSIONS = {"v31": mqtt.MQTTv31, "v311": mqtt.MQTTv311, "v5": mqtt.MQTTv5}
opened = []


def expect(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def properties(packet, **values):
    p = Properties(packet)
    for name, value in values.items():
        setattr(p, name, value)
    return p


class Client:
    """A client that waits for each answer. One with a session's name keeps that session."""

    def __init__(self, version, session=None, will=None, manual_ack=False, **connect):
        self.answers, self.messages = queue.Queue(), queue.Queue()
        v5 = version == mqtt.MQTTv5
        c = self.paho = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, session or secrets.token_hex(6), None if v5 else not session,
                                    protocol=version, manual_ack=manual_ack, reconnect_on_failure=False)
        c.on_connect = c.on_subscribe = c.on_publish = lambda *args: self.answers.put(args[3])
        c.on_message = lambda _c, _u, m: self.messages.put(m)
        if will:
            c.will_set(will, "gone", 2)
        options = dict(clean_start=not session, properties=properties(PacketTypes.CONNECT, SessionExpiryInterval=60 if session else 0, **connect))
        host, port = TCP.split(":")
        c.connect(host, int(port), **(options if v5 else {}))
        c.loop_start()
        opened.append(self)
        expect(self.answers.get(timeout=LIMIT), 0)

    def subscribe(self, topic):
        self.paho.subscribe(topic, 1)
        expect(self.answers.get(timeout=LIMIT), [1])
        return self

    def publish(self, topic, payload, qos=1, **values):
        self.paho.publish(topic, payload, qos, properties=properties(PacketTypes.PUBLISH, **values) if values else None)
        expect(self.answers.get(timeout=LIMIT).is_failure, False)

    def next(self):
        return self.messages.get(timeout=LIMIT)

    def close(self):
        self.paho.disconnect()
        self.paho.loop_stop()


def offline_in_order(v, t):
    Client(v, t).subscribe(t).close()
    publisher = Client(v)
    for n in range(300):
        publisher.publish(t, n)
    c = Client(v, t)
    expect([int(c.next().payload) for _ in range(300)], list(range(300)))


def redeliver(v, t):
    """Acknowledges the first of two messages, and returns both deliveries of the second."""
    c = Client(v, t, manual_ack=True).subscribe(t)
    c.publish(t, "acknowledged")
    c.paho.ack(c.next().mid, 1)
    c.publish(t, "pending")
    first = c.next()
    c.close()
    return first, Client(v, t).next()


def redelivery(v, t):
    expect([(m.payload, m.dup) for m in redeliver(v, t)], [(b"pending", False), (b"pending", True)])


def redelivery_keeps_packet_id(v, t):
    first, second = redeliver(v, t)
    expect(second.mid, first.mid)


def qos2_publish(v, t):
    c = Client(v).subscribe(t)
    c.publish(t, "a", 2)
    c.publish(t, "b", 2)
    expect([c.next().payload, c.next().payload], [b"a", b"b"])


def qos2_will(v, t):
    c = Client(v).subscribe(t)
    Client(v, will=t).paho.socket().shutdown(socket.SHUT_RDWR)
    expect(c.next().payload, b"gone")


def session_changes_version(v, t):
    Client(mqtt.MQTTv311, t).subscribe(t).close()
    c = Client(v, t)
    c.publish(t, "first")
    expect(c.next().payload, b"first")
    c.subscribe(t).close()
    Client(v).publish(t, "second", ContentType="a/b")
    expect(Client(mqtt.MQTTv311, t).next().payload, b"second")


def receive_maximum(v, t):
    c = Client(v, manual_ack=True, ReceiveMaximum=2).subscribe(t)
    publisher = Client(v)
    for n in range(6):
        publisher.publish(t, n)
    expect(c.next().payload, b"0")
    for n in range(1, 6):
        m = c.next()
        c.subscribe(f"{t}/{n}")  # a round trip, during which a surplus message would arrive
        expect((int(m.payload), c.messages.qsize()), (n, 0))
        c.paho.ack(m.mid, 1)


def properties_unchanged(v, t):
    sent = dict(PayloadFormatIndicator=1, ContentType="x" * 300, ResponseTopic="re/a", CorrelationData=b"\xff\0",
                UserProperty=[("z", "1"), ("a", ""), ("z", "2"), ("CC", "c"), ("BCC", "b"), ("k" * 300, "ü")])
    c = Client(v).subscribe(t)
    c.publish(t, "x", **sent)
    expect(c.next().properties.json(), properties(PacketTypes.PUBLISH, **sent).json())


def amqp_channel():
    assert AMQP, "the server has no AMQP listener"
    opened.append(pika.BlockingConnection(pika.URLParameters("amqp://" + AMQP)))
    return opened[-1].channel()


def to_amqp(v, t):
    channel, c = amqp_channel(), Client(v)
    channel.queue_declare(t, exclusive=True)
    channel.queue_bind(t, "amq.topic", t + ".*")
    deliveries = channel.consume(t, auto_ack=True, inactivity_timeout=LIMIT)
    for qos, sent, want in [
        (0, {}, {}),
        (1, dict(CorrelationData=b"\xff"), dict(headers={"x-correlation-id": b"\xff"})),
        (1, dict(MessageExpiryInterval=60), dict(expiration="60000", timestamp=ANY)),
        (1, dict(ContentType="a/b", CorrelationData=b"id", ResponseTopic="re/a", UserProperty=[("k", "1"), ("k", "2")]),
         dict(content_type="a/b", correlation_id="id", headers={"k": "1", "x-reply-to-topic": "re.a"})),
    ]:
        c.publish(t + "/a", "x", qos, **sent)
        method, got, body = next(deliveries)
        expect((method.routing_key, body), (t + ".a", b"x"))
        expect({name: value for name, value in vars(got).items() if value}, dict(want, delivery_mode=qos + 1))


def from_amqp(v, t):
    channel, c = amqp_channel(), Client(v).subscribe(t + "/+")
    for qos, sent, want in [
        (0, dict(delivery_mode=1), {}),
        (1, dict(delivery_mode=2, content_type="a/b", correlation_id="id", reply_to="q", message_id="m"), dict(ContentType="a/b", CorrelationData=b"id")),
        (0, dict(delivery_mode=1, headers={"x-reply-to-topic": "re.a", "x-correlation-id": "id"}), dict(ResponseTopic="re/a", CorrelationData=b"id")),
        (0, dict(delivery_mode=1, headers={"b": True, "i": 5, "list": [1], "raw": b"\xff", "s": "text"}), dict(UserProperty=[("b", "true"), ("i", "5"), ("s", "text")])),
    ]:
        channel.basic_publish("amq.topic", t + ".a", b"x", pika.BasicProperties(**sent))
        m = c.next()
        expect((m.topic, m.payload, m.qos, m.properties.json()), (t + "/a", b"x", qos, properties(PacketTypes.PUBLISH, **want).json()))


def run(version, *tests):
    for test in tests:
        try:
            test(VERSIONS[version], secrets.token_hex(6))
            print(f"ok {version}.{test.__name__}", flush=True)
        except Exception as e:
            print(f"FAIL {version}.{test.__name__} {e!r}", flush=True)
        while opened:
            opened.pop().close()


run("v31", offline_in_order, redelivery)
run("v311", offline_in_order, redelivery, qos2_publish, qos2_will)
run("v5", offline_in_order, redelivery, redelivery_keeps_packet_id, session_changes_version, receive_maximum, properties_unchanged, to_amqp, from_amqp)
