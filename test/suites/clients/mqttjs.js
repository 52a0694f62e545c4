// The rules of MQTT 5, checked through MQTT.js; prints "ok NAME" or "FAIL NAME why".
'use strict'
const { deepEqual: expect, fail, ok } = require('assert')
const { spawn } = require('child_process')
const { randomBytes } = require('crypto')
const { once } = require('events')
const { readFileSync } = require('fs')
const { createServer } = require('http')
const { setTimeout: elapse } = require('timers/promises')
const mqtt = require('mqtt')

const [tcp, websocket, , user] = process.argv.slice(2)
const numbers = count => [...Array(count).keys()].map(String)
const texts = packets => packets.map(p => String(p.payload))
const session = (clientId, sessionExpiryInterval = 60) => ({ clientId, clean: false, properties: { sessionExpiryInterval } })
const will = (topic, willDelayInterval = 0) => ({ will: { topic, payload: 'gone', qos: 1, properties: { willDelayInterval } } })
const retain = { retain: true }
const opened = []
let url

// Client keeps the packets that it receives, and uses QoS 1 unless told otherwise.
class Client {
  packets = []
  constructor (options) {
    this.mqtt = mqtt.connect(url, { protocolVersion: 5, reconnectPeriod: 0, ...options })
    this.mqtt.on('packetreceive', p => this.packets.push(p)).on('error', e => console.error(e.message))
    this.closed = new Promise(resolve => this.mqtt.once('close', resolve))
    opened.push(this.mqtt)
  }

  async next (cmd = 'publish') {
    for (;; await new Promise(resolve => this.mqtt.once('packetreceive', resolve))) {
      const i = this.packets.findIndex(p => p.cmd === cmd)
      if (i >= 0) return this.packets.splice(i, 1)[0]
    }
  }

  async take (count) {
    const got = []
    while (got.length < count) got.push(await this.next())
    return got
  }

  // rest returns the messages that precede a marker, which shows what was not delivered.
  async rest () {
    const marker = 'marker/' + randomBytes(6).toString('hex')
    await this.subscribe(marker)
    await this.publish(marker, '')
    const got = []
    for (let p; (p = await this.next()).topic !== marker;) got.push(p)
    return got
  }

  publish (topic, payload, options) {
    return Promise.race([this.mqtt.publishAsync(topic, payload, { qos: 1, ...options }), this.closed.then(() => fail('disconnected'))])
  }

  subscribe (filter, options) { return this.mqtt.subscribeAsync({ [filter]: { qos: 1, ...options }, resubscribe: true }, { properties: options?.properties }) }
  end (packet) { return this.mqtt.endAsync(false, packet) }
  drop () { return this.mqtt.endAsync(true) }
}

async function connect (...options) {
  const c = new Client(Object.assign({}, ...options))
  c.connack = await c.next('connack')
  expect(c.connack.reasonCode, 0)
  return c
}

// Each test gets a client, and a name of its own for topics and client ids. These also run over WebSocket.
const transportTests = {
  async pipelinedInOrder (c, t) {
    await c.subscribe(t)
    await Promise.all(numbers(20).map(n => c.publish(t, n)))
    expect(texts(await c.rest()), numbers(20))
  },
  async largeMessage (c, t) {
    const payload = randomBytes(3 << 20)
    await c.subscribe(t)
    await c.publish(t, payload)
    ok(payload.equals((await c.next()).payload))
  },
  async willAfterDrop (c, t) {
    await c.subscribe(t)
    await (await connect({ will: { topic: t, payload: 'gone', qos: 1, properties: { contentType: 'text/plain' } } })).drop()
    const p = await c.next()
    expect([String(p.payload), p.qos, p.properties], ['gone', 1, { contentType: 'text/plain' }])
  },
  async takeoverReason (c, t) {
    const former = await connect({ clientId: t })
    await connect({ clientId: t })
    expect((await former.next('disconnect')).reasonCode, 0x8e)
  }
}

const sessionTests = {
  async assignedClientId () {
    ok((await connect({ clientId: '' })).connack.properties.assignedClientIdentifier)
  },
  async sessionResumes (c, t) {
    const first = await connect(session(t))
    await first.subscribe(t + '/+', { nl: true, properties: { subscriptionIdentifier: 7 } })
    await first.end()
    await c.publish(t + '/a', 'kept')
    const second = await connect(session(t))
    await second.publish(t + '/a', 'own')
    expect([first.connack.sessionPresent, second.connack.sessionPresent], [false, true])
    expect((await second.rest()).map(p => [String(p.payload), p.properties.subscriptionIdentifier]), [['kept', 7]])
  },
  async sessionWithoutSubscriptions (c, t) {
    await (await connect(session(t))).end()
    ok((await connect(session(t))).connack.sessionPresent)
  },
  cleanStartDiscards: (c, t) => sessionSurvives(false, c, t, 60, s => s.end(), { clean: true }),
  sessionEndsWithConnection: (c, t) => sessionSurvives(false, c, t, 0, s => s.end()),
  sessionExpires: (c, t) => sessionSurvives(false, c, t, 1, s => s.end().then(() => elapse(3000))),
  disconnectEndsSession: (c, t) => sessionSurvives(false, c, t, 60, s => s.end({ properties: { sessionExpiryInterval: 0 } })),
  disconnectExtendsSession: (c, t) => sessionSurvives(true, c, t, 1, s => s.end({ properties: { sessionExpiryInterval: 60 } }).then(() => elapse(3000))),
  resumeWithoutExpiry: (c, t) => sessionSurvives(true, c, t, 60, s => s.end(), session(t, 0)),
  async takeoverKeepsSubscriptions (c, t) {
    await (await connect(session(t))).subscribe(t)
    const successor = await connect(session(t))
    await c.publish(t, 'x')
    expect(texts(await successor.rest()), ['x'])
  },
  async cleanTakeovers (c, t) {
    for (const n of numbers(10)) {
      const successor = await connect({ clientId: t })
      await successor.subscribe(t)
      await c.publish(t, n)
      expect(texts(await successor.rest()), [n])
    }
  },
  async messageExpires (c, t) {
    const s = await connect(session(t))
    await s.subscribe(t)
    await s.end()
    for (const messageExpiryInterval of [100, 1]) await c.publish(t, 'x', { properties: { messageExpiryInterval } })
    await elapse(2500)
    const left = (await (await connect(session(t))).rest()).map(p => p.properties.messageExpiryInterval)
    ok(left.length === 1 && left[0] > 1 && left[0] < 100, `seconds left: ${left}`)
  }
}

async function sessionSurvives (want, c, t, expiry, leave, returning) {
  const first = await connect(session(t, expiry))
  await first.subscribe(t)
  await leave(first)
  await c.publish(t, 'x')
  const second = await connect(session(t), returning)
  expect([second.connack.sessionPresent, texts(await second.rest())], [want, want ? ['x'] : []])
}

const willTests = {
  willOnRequest: (c, t) => willFollows(c, t, s => s.end({ reasonCode: 4 }), will(t)),
  willAfterTakeover: (c, t) => willFollows(c, t, () => connect({ clientId: t }), will(t), { clientId: t }),
  willAfterSilence: (c, t) => willFollows(c, t, s => s.mqtt.stream.cork(), will(t), { keepalive: 1, timerVariant: { set () {}, clear () {} } }),
  delayedWillAtSessionExpiry: (c, t) => willFollows(c, t, s => s.drop(), will(t, 600), session(t, 1)),
  delayedWillAtCleanStart: (c, t) => willFollows(c, t, s => s.drop().then(() => connect({ clientId: t })), will(t, 600), session(t, 600)),
  async willCancelled (c, t) {
    await c.subscribe(t + '/+')
    await (await connect(will(t + '/disconnected'))).end()
    await (await connect(will(t + '/returned', 3), session(t))).drop()
    await connect(session(t))
    await (await connect(will(t + '/absent', 5), session(t + 'absent'))).drop()
    expect((await c.next()).topic, t + '/absent')
  },
  async retainedWill (c, t) {
    await willFollows(c, t, s => s.drop(), { will: { ...will(t).will, ...retain } })
    await c.subscribe(t)
    ok((await c.next()).retain)
  }
}

async function willFollows (c, t, leave, ...options) {
  await c.subscribe(t)
  await leave(await connect(...options))
  expect(texts([await c.next(), ...await c.rest()]), ['gone'])
}

const retainedTests = {
  async retainedReplacedAndDeleted (c, t) {
    for (const [level, payload] of [['/a', 'old'], ['/a', 'new'], ['/b', 'x'], ['/b', '']]) await c.publish(t + level, payload, retain)
    await c.subscribe(t + '/a')
    await c.subscribe(t + '/b')
    await c.publish(t + '/a', 'live', retain)
    expect((await c.rest()).map(p => [String(p.payload), p.retain]), [['new', true], ['live', false]])
  },
  async retainedByWildcard (c, t) {
    for (const n of numbers(600)) await c.publish(`${t}/${n}/${n % 2}`, n, retain)
    await c.subscribe(t + '/+/1')
    expect(texts(await c.rest()).sort(), numbers(600).filter(n => n % 2).sort())
  },
  async retainHandling (c, t) {
    await c.publish(t, 'x', retain)
    for (const [rh, copies] of [[0, 2], [1, 1], [2, 0]]) {
      const s = await connect()
      await s.subscribe(t, { rh })
      await s.subscribe(t, { rh })
      expect([rh, (await s.rest()).length], [rh, copies])
    }
  },
  async retainAsPublished (c, t) {
    await c.subscribe(t, { rap: true })
    await c.publish(t, 'x', retain)
    await c.publish(t, 'x')
    expect((await c.rest()).map(p => p.retain), [true, false])
  },
  async retainedFollowsSubscription (c, t) {
    await c.publish(t, 'x', { ...retain, properties: { contentType: 'a/b' } })
    await c.subscribe(t, { qos: 0, properties: { subscriptionIdentifier: 3 } })
    const p = await c.next()
    expect([p.qos, p.properties], [0, { contentType: 'a/b', subscriptionIdentifier: 3 }])
  },
  async retainedExpires (c, t) {
    await c.publish(t, 'x', { ...retain, properties: { messageExpiryInterval: 1 } })
    await elapse(2500)
    await c.subscribe(t)
    expect(texts(await c.rest()), [])
  }
}

const subscriptionTests = {
  plusWildcard: (c, t) => matches(c, t, 'T/+', ['T/a', 'T/', 'T/ü ß'], ['T', 'T/a/b', '/T/a']),
  hashWildcard: (c, t) => matches(c, t, 'T/#', ['T', 'T/', 'T/a//b'], ['Tx', 'a/T']),
  dotIsLiteral: (c, t) => matches(c, t, 'T/+', ['T/v1.2'], ['T.a']),
  starIsLiteral: (c, t) => matches(c, t, 'T/*', ['T/*'], ['T/a']),
  dollarNotByWildcard: (c, t) => matches(c, t, '+/T', ['a/T', '/T'], ['$a/T']),
  dollarByName: (c, t) => matches(c, t, '$a/T/#', ['$a/T/b'], ['a/T/b']),
  longTopic: (c, t) => matches(c, t, 'T/+', ['T/' + 'x'.repeat(300)], []),
  async lowerQoSWins (c, t) {
    for (const [subscribed, published] of [[0, 1], [1, 0], [1, 1], [0, 0]]) {
      await c.subscribe(t, { qos: subscribed })
      await c.publish(t, 'x', { qos: published })
      expect([(await c.next()).qos, texts(await c.rest())], [Math.min(subscribed, published), []])
    }
  },
  async qos2Granted (c, t) {
    await c.subscribe(t, { qos: 2 })
    expect((await c.next('suback')).granted, [2])
  },
  async unsubscribe (c, t) {
    await c.subscribe(t)
    await c.mqtt.unsubscribeAsync([t, t + '/unknown'])
    await c.publish(t, 'x')
    expect([(await c.next('unsuback')).granted, (await c.next('puback')).reasonCode, texts(await c.rest())], [[0, 0x11], 0x10, []])
  },
  async noLocal (c, t) {
    await c.subscribe(t, { nl: true })
    for (const n of numbers(200)) await c.publish(t, n)
    await (await connect()).publish(t, 'foreign')
    await c.subscribe(t, { nl: false })
    await c.publish(t, 'own')
    expect(texts(await c.rest()), ['foreign', 'own'])
  },
  async identifiersOfOverlappingFilters (c, t) {
    await c.subscribe(t + '/+', { properties: { subscriptionIdentifier: 1 } })
    await c.subscribe(t + '/#', { properties: { subscriptionIdentifier: 268435455 } })
    await c.publish(t + '/a', 'x')
    expect((await c.rest()).flatMap(p => p.properties.subscriptionIdentifier).sort(), [1, 268435455])
  },
  async sharedSubscription (c, t) {
    await c.publish(t, 'retained', retain)
    const [a, b, other] = [await connect(), await connect(), await connect()]
    await Promise.all([a.subscribe('$share/one/' + t), b.subscribe('$share/one/' + t), other.subscribe('$share/two/' + t)])
    const got = []
    const all = new Promise(resolve => [a, b].forEach(m => m.mqtt.on('message', (_, p) => got.push(String(p)) === 50 && resolve())))
    for (const n of numbers(50)) await c.publish(t, n)
    await Promise.all([all, a.next(), b.next()])
    expect([got.sort(), texts(await other.take(50))], [numbers(50).sort(), numbers(50)])
  },
  async sharedSubscriptionResumes (c, t) {
    const s = await connect(session(t))
    await s.subscribe('$share/g/' + t)
    await s.end()
    await c.publish(t, 'x')
    expect(texts(await (await connect(session(t))).take(1)), ['x'])
  },
  async sharedSubscriptionEndsWithLastMember (c, t) {
    await c.subscribe('$share/g/' + t)
    await c.mqtt.unsubscribeAsync('$share/g/' + t)
    await c.publish(t, 'unsubscribed')
    await c.subscribe('$share/g/' + t)
    await c.publish(t, 'subscribed')
    expect(texts(await c.take(1)), ['subscribed'])
  },
  async topicAlias (c, t) {
    await c.subscribe(t + '/+')
    for (const topic of [t + '/a', '', t + '/b', '']) await c.publish(topic, 'x', { properties: { topicAlias: 1 } })
    expect((await c.rest()).map(p => [p.topic, p.properties?.topicAlias]), [...'aabb'].map(level => [`${t}/${level}`, undefined]))
  },
  async maximumPacketSize (c, t) {
    const s = await connect({ properties: { maximumPacketSize: 200, receiveMaximum: 1 } })
    await s.subscribe(t)
    const fits = 200 - 8 - t.length
    for (const size of [fits + 1, 5000, fits]) await c.publish(t, Buffer.alloc(size))
    expect((await s.rest()).map(p => p.payload.length), [fits])
  }
}

// matches publishes to the wanted and the other topics. T stands for the test's name.
async function matches (c, t, filter, wanted, others) {
  await c.subscribe(filter.replace('T', t))
  for (const topic of [...others, ...wanted]) await c.publish(topic.replace('T', t), '')
  expect((await c.rest()).map(p => p.topic.replace(t, 'T')), wanted)
}

// page runs in the browser. It reports whether it could also connect without a login.
async function page (url, user, t) {
  const options = { protocolVersion: 5, reconnectPeriod: 0 }
  const anonymous = await mqtt.connectAsync(url, options, false).then(() => 'admitted', () => 'refused')
  const c = await mqtt.connectAsync(url, { ...options, username: user, password: user, will: { topic: t, payload: 'closed' } })
  c.on('message', (_, payload) => c.publish(t, 'echo ' + payload, { qos: 1 }))
  await c.subscribeAsync(t + '/page', { qos: 1 })
  c.publish(t, anonymous)
}

let browser, anonymousPage
const browserTests = {
  async echoAndWill (c, t) {
    const script = `${readFileSync(require.resolve('mqtt/dist/mqtt.min'))};(${page})(...${JSON.stringify([`ws://${websocket}/ws`, user, t])})`
    const site = createServer((q, r) => r.end(q.url === '/' ? '<!doctype html><meta charset=utf-8><script src=page.js></script>' : script))
    await once(site.listen(0, '127.0.0.1'), 'listening')
    await c.subscribe(t)
    browser = spawn('chromium', [
      '--headless', '--no-sandbox', '--disable-gpu', '--disable-background-networking', '--disable-component-update', '--no-proxy-server', '--user-data-dir=browser',
      '--host-resolver-rules=MAP site.example 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', `http://site.example:${site.address().port}/`
    ], { stdio: 'ignore' })
    anonymousPage = String((await c.next()).payload)
    await c.publish(t + '/page', 'hello')
    expect(texts(await c.take(1)), ['echo hello'])
    browser.kill()
    expect(texts(await c.take(1)), ['closed'])
  },
  foreignPageNeedsLogin: () => expect(anonymousPage, 'refused')
}

async function run (prefix, address, seconds, ...groups) {
  url = address
  for (const [name, test] of groups.flatMap(Object.entries)) {
    const timeout = elapse(seconds * 1000).then(() => { throw new Error('timed out') })
    await Promise.race([timeout, connect().then(c => test(c, 't' + randomBytes(6).toString('hex')))]).then(
      () => console.log('ok', prefix + name),
      e => console.log('FAIL', prefix + name, e.message.replace(/\s+/g, ' ').slice(0, 300)))
    for (const c of opened.splice(0)) c.end(true)
  }
}

async function main () {
  await run('', 'mqtt://' + tcp, 20, transportTests, sessionTests, willTests, retainedTests, subscriptionTests)
  await run('websocket.', `ws://${websocket}/ws`, 20, transportTests)
  await run('chromium.', 'mqtt://' + tcp, 60, browserTests)
  browser?.kill()
  process.exit()
}

main()
