// An order pipeline: a failed order is retried, and one that keeps failing is dead-lettered
// with the reason, so that an operator can inspect and redrive it.
//
//   npm install && node orders.js
const amqp = require('amqplib')

async function main() {
  const connection = await amqp.connect(process.env.AMQP_URL || 'amqp://127.0.0.1')
  const channel = await connection.createConfirmChannel()

  await channel.assertQueue('orders.failed', { durable: true })
  await channel.assertQueue('orders', {
    durable: true,
    arguments: {
      'x-queue-type': 'quorum',
      'x-delivery-limit': 2, // attempts after the first one
      'x-dead-letter-exchange': '',
      'x-dead-letter-routing-key': 'orders.failed',
    },
  })

  for (const order of [{ id: 1, total: 20 }, { id: 2, total: -5 }, { id: 3, total: 12 }]) {
    channel.sendToQueue('orders', Buffer.from(JSON.stringify(order)), { persistent: true, messageId: String(order.id) })
  }
  await channel.waitForConfirms() // they are on the disk

  await channel.prefetch(1)
  await channel.consume('orders', (message) => {
    const order = JSON.parse(message.content)
    if (order.total < 0) {
      console.log(`order ${order.id}: cannot charge ${order.total}`)
      channel.nack(message) // back into the queue
      return
    }
    console.log(`order ${order.id}: charged ${order.total}`)
    channel.ack(message)
  })

  await channel.consume('orders.failed', async (message) => {
    const [death] = message.properties.headers['x-death']
    console.log(`order ${message.properties.messageId} was dead-lettered: ${death.reason}`)
    channel.ack(message)
    await channel.close() // sends the acknowledgement first
    await connection.close()
  })
}

main().catch((error) => {
  console.error(error)
  process.exit(1)
})
