// Package shovel moves messages from one AMQP server to another, or within this one, as
// RabbitMQ's dynamic shovels do. Each shovel is configured by a runtime parameter of the
// component "shovel", with RabbitMQ's field names and values (config.go), and runs on package
// link.
package shovel
