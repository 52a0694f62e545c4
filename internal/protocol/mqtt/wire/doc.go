// Package wire parses the packets that MQTT clients send, and encodes those that servers send, for
// versions 3.1, 3.1.1 and 5. Section numbers are those of version 5.
//
//	+------+-------+------------------+-----------------+---------+
//	| type | flags | remaining length | variable header | payload |
//	+------+-------+------------------+-----------------+---------+
//	 4 bits  4 bits    1 to 4 bytes
//
// Parsed values alias their input, and parsing a valid packet allocates nothing.
package wire
