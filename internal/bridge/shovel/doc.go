// Package shovel moves messages from one AMQP server to another, or within this
// one, as RabbitMQ's dynamic shovels do: each is a parameter of the component
// "shovel", with RabbitMQ's names and values (config.go), and a link.
package shovel
