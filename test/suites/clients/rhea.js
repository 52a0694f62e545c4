// Round trips of rhea, on queues that amqplib declares; prints "ok NAME" or "FAIL NAME why".
'use strict'
const { deepStrictEqual: expect } = require('assert')
const { on, once } = require('events')
const amqplib = require('amqplib')
const rhea = require('rhea')

const [address, ...skipped] = process.argv.slice(2)
const [host, port] = address.split(':')
const deadline = () => ({ signal: AbortSignal.timeout(30000) })
const next = async (emitter, event) => (await once(emitter, event, deadline()))[0]
const numbers = count => [...Array(count).keys()]
let channel

async function collect (emitter, event, count) {
  const got = []
  for await (const [context] of on(emitter, event, deadline())) {
    if (got.push(context) === count) return got
  }
}

async function send (connection, target, bodies, fields) {
  const sender = connection.open_sender(target)
  const rest = [...bodies]
  sender.on('sendable', () => {
    while (rest.length > 0 && sender.sendable()) sender.send({ body: rest.shift(), durable: true, ...fields })
  })
  await collect(sender, 'accepted', bodies.length)
}

// Each test gets a connection, and the address and the name of an empty queue.
const tests = {
  async pipelinedInOrder (connection, queue) {
    await send(connection, queue, numbers(10000))
    const got = await collect(connection.open_receiver(queue), 'message', 10000)
    expect(got.map(c => c.message.body), numbers(10000))
  },
  async creditLimitsDeliveries (connection, queue) {
    await send(connection, queue, numbers(5))
    const receiver = connection.open_receiver({ source: queue, credit_window: 0 })
    receiver.add_credit(2)
    await collect(receiver, 'message', 2)
    const rest = await collect(connection.open_receiver(queue), 'message', 3)
    expect(rest.map(c => c.message.body), [2, 3, 4])
  },
  async drain (connection, queue) {
    await send(connection, queue, numbers(3))
    const receiver = connection.open_receiver({ source: queue, credit_window: 0 })
    const got = []
    receiver.on('message', c => got.push(c.message.body))
    await next(receiver, 'receiver_open')
    receiver.add_credit(10)
    receiver.drain_credit()
    await next(receiver, 'receiver_drained')
    expect([got, receiver.credit], [numbers(3), 0])
  },
  async failedDeliveryIsCounted (connection, queue) {
    await send(connection, queue, ['job'])
    const receiver = connection.open_receiver({ source: queue, autoaccept: false })
    const { delivery } = await next(receiver, 'message')
    delivery.modified({ delivery_failed: true, message_annotations: { 'x-opt-why': 'busy' } })
    const { message } = await next(receiver, 'message')
    expect([message.delivery_count, message.message_annotations['x-opt-why']], [1, 'busy'])
  },
  async detachRequeues (connection, queue) {
    await send(connection, queue, ['job'])
    const receiver = connection.open_receiver({ source: queue, autoaccept: false })
    await next(receiver, 'message')
    receiver.close()
    await next(receiver, 'receiver_close')
    const { message } = await next(connection.open_receiver(queue), 'message')
    expect([message.body, Boolean(message.first_acquirer)], ['job', false])
  },
  async anonymousSenderToExchange (connection, queue, name) {
    await channel.bindQueue(name, 'amq.topic', 'order.*')
    await send(connection, { target: {} }, ['x'], { to: '/exchanges/amq.topic/order.paid' })
    const annotations = (await next(connection.open_receiver(queue), 'message')).message.message_annotations
    expect([annotations['x-exchange'], annotations['x-routing-key']], ['amq.topic', 'order.paid'])
  },
  async dynamicQueue (connection) {
    const source = { dynamic: true, expiry_policy: 'link-detach', capabilities: ['temporary-queue'] }
    const receiver = connection.open_receiver({ source })
    await next(receiver, 'receiver_open')
    const [{ message }] = await Promise.all([next(receiver, 'message'), send(connection, receiver.source.address, ['reply'])])
    expect(message.body, 'reply')
  },
  async deletedQueueDetaches (connection, queue, name) {
    const receiver = connection.open_receiver(queue)
    await next(receiver, 'receiver_open')
    await Promise.all([next(receiver, 'receiver_error'), channel.deleteQueue(name)])
    expect(receiver.error.condition, 'amqp:resource-deleted')
  }
}

async function main () {
  channel = await (await amqplib.connect(`amqp://${address}`)).createChannel()
  rhea.on('error', e => console.error(e)) // the test that waits for the link fails
  for (const [name, test] of Object.entries(tests)) {
    if (skipped.includes(name)) continue
    const connection = rhea.connect({ host, port, username: 'guest', password: 'guest', reconnect: false })
    try {
      await channel.assertQueue(name, { arguments: { 'x-queue-type': 'quorum' } })
      await test(connection, `/queues/${name}`, name)
      connection.close()
      await next(connection, 'connection_close')
      console.log('ok', name)
    } catch (e) {
      console.log('FAIL', name, e.message)
    }
  }
}

main().then(() => process.exit(0), e => { console.error(e); process.exit(1) })
