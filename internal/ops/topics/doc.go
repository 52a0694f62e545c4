// Package topics has the operations on topics, and on the streams of Kinesis, Redis and AMQP. It also lists Redis's
// channels and sorted sets. Package browse reads their messages, and package groups has their readers.
package topics
