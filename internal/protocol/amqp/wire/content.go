package wire

import "encoding/binary"

// ContentHeader is the payload of a header frame.
type ContentHeader struct {
	Class  uint16
	Weight uint16
	Size   uint64 // of the body, in bytes
	// Properties is the encoded properties, flags first. It aliases the frame.
	Properties []byte
}

// contentHeaderSize is the length of a content header without properties.
const contentHeaderSize = 12

// Parse reads the payload of a header frame. ErrMalformed is the only error.
func (h *ContentHeader) Parse(b []byte) error {
	if len(b) < contentHeaderSize+2 {
		return ErrMalformed
	}
	h.Class, h.Weight = binary.BigEndian.Uint16(b), binary.BigEndian.Uint16(b[2:])
	h.Size, h.Properties = binary.BigEndian.Uint64(b[4:]), b[contentHeaderSize:]
	return nil
}
