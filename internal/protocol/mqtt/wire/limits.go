package wire

// MaxProperties bounds a packet's properties, in bytes, so that they fit a frame of AMQP 0-9-1.
const MaxProperties = 96 << 10
