package wire

const (
	// MinFrameMax is the lowest negotiable frame-max, in bytes, and the limit before
	// tuning (AMQP 0-9-1 §4.2.3, frame-min-size).
	MinFrameMax = 4096
	// frameSlack is by how many bytes a frame may exceed the agreed size:
	// clients disagree on whether the agreement includes the frame's overhead.
	frameSlack = Overhead
)
