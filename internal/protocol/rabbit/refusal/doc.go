// Package refusal describes why a request is refused, with RabbitMQ's codes and wording.
package refusal
