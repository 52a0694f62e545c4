// Package stats counts connections, channels and messages like RabbitMQ's global counters, and
// enforces the limits of users and vhosts on them.
package stats
