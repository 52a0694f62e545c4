"""Round trips of kafka-connect-py. Arguments: the API's URL, then the tests to skip."""
import http.server
import json
import queue
import sys
import threading
import time

import requests
from kafka_connect import KafkaConnect

URL = sys.argv[1]
PATIENCE = 120
client = KafkaConnect(URL)
received = queue.Queue()


class Endpoint(http.server.BaseHTTPRequestHandler):
    """The target of the sinks. It refuses the body "bad"."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        received.put((self.path, body))
        self.send_response(400 if body == "bad" else 204)
        self.end_headers()


endpoint = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Endpoint)
threading.Thread(target=endpoint.serve_forever, daemon=True).start()


def expect(got, want):
    if got != want:
        raise AssertionError("%r, want %r" % (got, want))


def refused(status, call, *args):
    try:
        call(*args)
    except requests.HTTPError as e:
        expect(json.loads(e.response.text if e.response is not None else str(e))["error_code"], status)
    else:
        raise AssertionError("no error")


def await_state(name, want):
    deadline = time.monotonic() + PATIENCE
    while True:
        status = client.get_connector_status(name)
        states = {status["connector"]["state"]} | {task["state"] for task in status["tasks"]}
        if states == {want} or time.monotonic() > deadline:
            return expect(states, {want})
        time.sleep(0.05)


def settings(name):
    return {"name": name, "connector.class": "polylog.HttpSink", "topics": name, "stream.format": "stored", "header.Token": "secret",
            "url": "http://127.0.0.1:%d/%s" % (endpoint.server_port, name)}


def write(name, body):
    requests.post(URL.replace("/connect", "/topics/%s/records" % name), data=body, headers={"Content-Type": "text/plain"}).raise_for_status()


def delivered(path, body):
    """Waits for a request, and skips the repeats of earlier ones."""
    while received.get(timeout=PATIENCE) != (path, body):
        pass


def running(name):
    stream = {"durable": True, "arguments": {"x-queue-type": "stream"}}
    requests.put(URL.replace("/v1/connect", "/api/queues/%2F/" + name), json=stream, auth=("guest", "guest")).raise_for_status()
    expect(client.create_connector({"name": name, "config": settings(name)})["config"], settings(name))
    await_state(name, "RUNNING")
    return name


def connect_cluster_and_plugins():
    expect(sorted(client.get_cluster_info()), ["commit", "kafka_cluster_id", "version"])
    expect({p["class"]: p["type"] for p in client.list_connector_plugins()}["polylog.HttpSink"], "sink")


def connect_validate():
    expect(client.validate_connector_config("HttpSink", settings("v"))["error_count"], 0)
    result = client.validate_connector_config("HttpSink", {**settings("v"), "url": ""})
    expect([c["value"]["name"] for c in result["configs"] if c["value"]["errors"]], ["url"])


def connect_create_and_read():
    name = running("a")
    write(name, "one")
    delivered("/a", "one")
    expect((client.get_connector(name)["type"], client.get_connector_config(name)), ("sink", settings(name)))
    expect(name in client.list_connectors(), True)
    expect(client.list_connectors(expand="info")[name]["info"]["config"], settings(name))
    expect(list(client.list_connectors(expand="status", pattern="^a$", state="running")), [name])
    expect(client.list_connector_topics(name), {name: {"topics": [name]}})
    client.reset_connector_topics(name)


def connect_update():
    name = running("b")
    changed = {**settings(name), "url": settings("elsewhere")["url"]}
    expect(client.update_connector(name, changed)["config"], changed)
    await_state(name, "RUNNING")
    write(name, "two")
    delivered("/elsewhere", "two")


def connect_pause_stop_and_resume():
    name = running("c")
    for change, state in (client.pause_connector, "PAUSED"), (client.stop_connector, "STOPPED"), (client.resume_connector, "RUNNING"):
        change(name)
        await_state(name, state)


def connect_failure_and_restart():
    name = running("d")
    (task,) = [t["id"]["task"] for t in client.list_connector_tasks(name)]
    client.restart_connector_task(name, task)
    client.restart_connector(name)
    write(name, "bad")
    await_state(name, "FAILED")
    expect("400" in client.get_connector_task_status(name, task)["trace"], True)
    while not received.empty():
        received.get()
    expect(client.restart_connector(name, include_tasks=True, only_failed=True)["name"], name)
    delivered("/d", "bad")


def connect_delete_and_errors():
    name = running("e")
    refused(400, client.update_connector, name, {**settings(name), "ulr": "x"})
    client.delete_connector(name)
    refused(404, client.get_connector, name)


def connect_all_at_once():
    name = running("f")
    client.pause_all_connectors(pattern="^f$")
    await_state(name, "PAUSED")
    client.resume_all_connectors(pattern="^f$")
    client.restart_all_connectors(pattern="^f$")
    await_state(name, "RUNNING")
    client.stop_all_connectors(pattern="^f$")
    await_state(name, "STOPPED")
    client.delete_all_connectors()
    expect(client.list_connectors(), [])


for name, test in list(globals().items()):
    if name.startswith("connect_") and name not in sys.argv[2:]:
        try:
            test()
            print("ok", name, flush=True)
        except Exception as e:
            print("FAIL", name, repr(e), flush=True)
