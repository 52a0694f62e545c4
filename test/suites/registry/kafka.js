// The client's end-to-end tests carry their values through Confluent's Kafka client, which takes
// minutes to compile. This module gives them KafkaJS under the same interface.
const crypto = require('node:crypto');
const kafkajs = require('kafkajs');

class Kafka {
  constructor({ kafkaJS }) {
    this.kafka = new kafkajs.Kafka({ ...kafkaJS, logLevel: kafkajs.logLevel.NOTHING });
  }

  producer() {
    return this.kafka.producer();
  }

  consumer({ kafkaJS: { groupId, fromBeginning } }) {
    // KafkaJS cannot assign a group whose members read different topics.
    const consumer = this.kafka.consumer({ groupId: `${groupId}-${crypto.randomUUID()}`, maxWaitTimeInMs: 100 });
    return { ...consumer, subscribe: (topics) => consumer.subscribe({ ...topics, fromBeginning }) };
  }
}

exports.KafkaJS = { ...kafkajs, Kafka };
