// Serves a page that tests @stomp/stompjs, opens it in Chromium, and prints what the page reports.
// RabbitMQ 4.2.5 fails guestIsRefused, since it lets any page in a local browser log in as guest, and
// binary, since by default it sends only text messages.
const { spawn } = require('node:child_process')
const { once } = require('node:events')
const fs = require('node:fs')
const http = require('node:http')

const [profile, api, address] = process.argv.slice(2)

// This function runs in the browser.
async function page (brokerURL) {
  const say = line => fetch('/say?' + encodeURIComponent(line))
  const equal = (got, want) => { if (String(got) !== String(want)) throw new Error(`got ${String(got).slice(0, 200)}`) }
  let clients = []
  let serial = 0

  // An inbox is a callback whose arguments can be awaited.
  function inbox () {
    let controller
    const reader = new ReadableStream({ start: c => { controller = c } }).getReader()
    return Object.assign(x => controller.enqueue(x), { next: async () => (await reader.read()).value })
  }
  function start (options) {
    const c = new StompJs.Client({
      brokerURL, connectHeaders: { login: 'page', passcode: 'secret' }, reconnectDelay: 0, onConnect: inbox(), onStompError: inbox(), onWebSocketClose: inbox(), ...options
    })
    clients.push(c)
    c.activate()
    return c
  }
  async function connect (options) {
    const c = start(options)
    await c.onConnect.next()
    return c
  }
  const confirmed = (c, act) => new Promise(resolve => { c.watchForReceipt(`r${++serial}`, resolve); act({ receipt: `r${serial}` }) })
  const send = (c, destination, body, headers) => confirmed(c, r => c.publish({ destination, body, headers: { ...headers, ...r } }))
  async function subscribe (c, destination, headers) {
    const messages = inbox()
    await confirmed(c, r => c.subscribe(destination, messages, { ...headers, ...r }))
    return messages
  }
  const durable = { id: 'kept', durable: 'true', 'auto-delete': 'false', ack: 'client' }

  const tests = {
    async versions (_, queue) {
      for (const version of ['1.0', '1.1', '1.2']) {
        const c = await connect({ stompVersions: new StompJs.Versions([version]) })
        equal([c.connectedVersion, c.webSocket.protocol], [version, `v${version.replace('.', '')}.stomp`])
        await send(c, queue + version, version)
        const m = await (await subscribe(c, queue + version, { ack: 'client' })).next()
        await confirmed(c, r => m.ack(r))
      }
    },
    async topics (c) {
      const [all, one] = [await subscribe(c, '/topic/prices.#'), await subscribe(await connect(), '/topic/*.tea')]
      await send(c, '/topic/prices.coffee', '€3', { note: 'c\nd:é' })
      await send(c, '/topic/prices.tea', '')
      const m = await all.next()
      equal([m.body, m.headers.destination, (await one.next()).headers.destination], ['€3', '/topic/prices.coffee', '/topic/prices.tea'])
      equal(m.headers.note, 'c\nd:é')
    },
    async binary (c, queue) {
      const binaryBody = Uint8Array.from({ length: 256 }, (_, i) => i)
      c.publish({ destination: queue, binaryBody })
      equal((await (await subscribe(c, queue)).next()).binaryBody, binaryBody)
    },
    async largeFrameInPieces (c, queue) {
      const body = 'aé'.repeat(500000)
      await send(await connect({ splitLargeFrames: true }), queue, body)
      equal((await (await subscribe(c, queue)).next()).body, body)
    },
    async orderWithPrefetch (c, queue) {
      const messages = await subscribe(c, queue, { ack: 'client-individual', 'prefetch-count': '50' })
      for (let i = 0; i < 1000; i++) c.publish({ destination: queue, body: `${i}` })
      for (let i = 0; i < 1000; i++) {
        const m = await messages.next()
        equal(m.body, i)
        m.ack()
      }
    },
    async redelivery (c, queue) {
      await send(c, queue, 'job')
      const messages = await subscribe(c, queue, { ack: 'client' })
      ;(await messages.next()).nack()
      equal((await messages.next()).headers.redelivered, true)
      c.webSocket.close()
      equal((await (await subscribe(await connect(), queue)).next()).body, 'job')
    },
    async transactions (c, queue) {
      const messages = await subscribe(c, queue)
      for (const end of ['abort', 'commit']) {
        const tx = c.begin()
        c.publish({ destination: queue, body: end, headers: { transaction: tx.id } })
        tx[end]()
      }
      equal((await messages.next()).body, 'commit')
    },
    async requestAndReply (c, queue) {
      const caller = await connect({ onUnhandledMessage: inbox() })
      await send(caller, queue, 'question', { 'reply-to': '/temp-queue/answers' })
      await send(c, (await (await subscribe(c, queue)).next()).headers['reply-to'], 'answer')
      equal((await caller.onUnhandledMessage.next()).body, 'answer')
    },
    async heartbeats (_, queue) {
      const c = await connect({ heartbeatIncoming: 1000, heartbeatOutgoing: 1000 })
      await new Promise(resolve => setTimeout(resolve, 5000))
      await send(c, queue, 'still connected')
    },
    async errorClosesCleanly (c) {
      c.subscribe('/amq/queue/missing', () => {})
      equal([(await c.onStompError.next()).headers.message, (await c.onWebSocketClose.next()).wasClean], ['not_found', true])
    },
    async guestIsRefused () {
      for (const connectHeaders of [{}, { login: 'guest', passcode: 'guest' }]) {
        const c = start({ connectHeaders })
        const answer = await Promise.race([c.onConnect.next(), c.onStompError.next()])
        equal([answer.command, answer.body.includes('another origin')], ['ERROR', true])
      }
    },
    async durableSubscriptionSurvivesKill (c) {
      await subscribe(c, '/topic/news', durable)
      await c.deactivate()
      await send(await connect(), '/topic/news', 'missed', { persistent: 'true' })
      await say('kill')
      equal((await (await subscribe(await connect(), '/topic/news', durable)).next()).body, 'missed')
    }
  }
  for (const [name, test] of Object.entries(tests)) {
    const late = new Promise((resolve, reject) => setTimeout(reject, 30000, new Error('timed out')))
    await Promise.race([late, connect().then(c => test(c, `/queue/${name}`))]).then(() => say(`ok ${name}`), e => say(`FAIL ${name} ${e.message}`))
    clients.forEach(c => c.deactivate())
    clients = []
  }
  await say('done')
}

async function main () {
  for (const [path, body] of [['users/page', { password: 'secret', tags: '' }], ['permissions/%2F/page', { configure: '.*', write: '.*', read: '.*' }]]) {
    await fetch(`http://${api}/api/${path}`, { method: 'PUT', headers: { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' }, body: JSON.stringify(body) })
  }
  const site = http.createServer(async (request, response) => {
    const [path, line] = request.url.split('?').map(decodeURIComponent)
    if (path === '/stomp.js') return response.end(fs.readFileSync('node_modules/@stomp/stompjs/bundles/stomp.umd.js'))
    if (path !== '/say') return response.end(`<!DOCTYPE html><meta charset="utf-8"><script src="/stomp.js"></script><script>(${page})('ws://${address}/ws')</script>`)
    console.log(line)
    if (line === 'kill') await once(process.stdin, 'data')
    if (line === 'done') browser.kill()
    response.end()
  }).listen(0, '127.0.0.1')
  await once(site, 'listening')
  const browser = spawn('chromium', [
    '--headless', '--no-sandbox', '--disable-gpu', '--no-first-run', '--disable-background-networking', '--no-proxy-server', `--user-data-dir=${profile}`,
    '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', `http://127.0.0.1:${site.address().port}/`
  ], { stdio: 'ignore', timeout: 600000 })
  await once(browser, 'exit')
}

main().then(() => process.exit(0), e => { console.error(e); process.exit(1) })
