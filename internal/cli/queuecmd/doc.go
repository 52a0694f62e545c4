// Package queuecmd has the commands for queues and routing: queue, exchange, binding, sns, mqtt, policy, schedule
// and operation.
package queuecmd
