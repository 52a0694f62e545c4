// Package amqp10frames encodes a client's AMQP 1.0 frames, for tests that send what no client
// library would (test-only). All frames belong to the session on channel 0, and may be pipelined.
package amqp10frames
