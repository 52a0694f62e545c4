// Two Socket.IO servers with the Redis streams adapter: node socketio.js ADDRESS ADDRESS.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { createAdapter } = require("@socket.io/redis-streams-adapter");
const { createClient } = require("redis");
const { Server } = require("socket.io");
const { io: connect } = require("socket.io-client");

const event = (emitter, name) => new Promise((resolve) => emitter.once(name, resolve));

// serve starts a server, and connects a client to it.
async function serve(address, options) {
  const redis = await createClient({ url: "redis://" + address }).connect();
  const http = createServer().listen(0, "127.0.0.1");
  await once(http, "listening");
  const io = new Server(http, { adapter: createAdapter(redis, options), connectionStateRecovery: {} });
  const url = "http://127.0.0.1:" + http.address().port;
  const client = connect(url, { forceNew: true, reconnection: false, transports: ["websocket"] });
  const [socket] = await Promise.all([event(io, "connection"), event(client, "connect")]);
  return { io, client, socket, port: http.address().port };
}

// ready waits until each server reads the stream and knows of the other.
async function ready(a, b) {
  for (const [from, to] of [[a, b], [b, a]]) {
    const repeat = setInterval(() => from.io.emit("ready", from.port), 50);
    while ((await event(to.client, "ready")) !== from.port);
    clearInterval(repeat);
    while ((await from.io.of("/").adapter.serverCount()) < 2);
  }
}

const tests = {
  async broadcast(a, b) {
    const got = Promise.all([event(a.client, "news"), event(b.client, "news")]);
    a.io.emit("news", Buffer.from([0, 255]));
    assert.deepEqual((await got).map((data) => [...data]), [[0, 255], [0, 255]]);
  },

  async rooms(a, b) {
    b.socket.join("inside");
    const got = event(b.client, "room");
    a.io.to("outside").emit("room", "wrong");
    a.io.to("inside").emit("room", "right");
    assert.equal(await got, "right");
  },

  async fetchSockets(a, b) {
    b.socket.data.name = "remote";
    const sockets = await a.io.fetchSockets();
    assert.deepEqual(sockets.map((s) => s.id).sort(), [a.client.id, b.client.id].sort());
    assert.equal(sockets.find((s) => s.id === b.client.id).data.name, "remote");
  },

  async acknowledgements(a, b) {
    a.client.on("ask", (reply) => reply("a"));
    b.client.on("ask", (reply) => reply("b"));
    assert.deepEqual((await a.io.timeout(20000).emitWithAck("ask")).sort(), ["a", "b"]);
  },

  async serverSideEmit(a, b) {
    b.io.on("double", (n, reply) => reply(2 * n));
    assert.deepEqual(await a.io.serverSideEmitWithAck("double", 21), [42]);
  },

  // A client loses its connection to one server, and gets what it has missed from the other.
  async recovery(a, b) {
    const seen = event(a.client, "before");
    b.io.emit("before");
    await seen;
    const id = a.client.id;
    const closed = Promise.all([event(a.socket, "disconnect"), event(a.client, "disconnect")]);
    a.client.io.engine.close();
    await closed;
    const stored = event(b.client, "missed");
    a.io.emit("missed", "meanwhile");
    await stored;
    const missed = event(a.client, "missed");
    a.client.io.uri = b.client.io.uri;
    await event(a.client.connect(), "connect");
    assert.deepEqual([a.client.recovered, a.client.id], [true, id]);
    assert.equal(await missed, "meanwhile");
  },
};

const timeout = () => new Promise((_, reject) => setTimeout(reject, 30000, new Error("timed out")).unref());

async function main() {
  for (const [name, useShardedPubSub] of [["plain", false], ["sharded", true]]) {
    const options = { streamName: name, channelPrefix: name, useShardedPubSub };
    const [a, b] = await Promise.all(process.argv.slice(2, 4).map((address) => serve(address, options)));
    await Promise.race([ready(a, b), timeout()]);
    for (const [test, run] of Object.entries(tests)) {
      await Promise.race([run(a, b), timeout()]).then(
        () => console.log("ok", name + "/" + test),
        (error) => console.log("FAIL", name + "/" + test, error.message),
      );
    }
  }
  process.exit(0);
}

main();
