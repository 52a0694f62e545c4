// Package wire encodes and decodes AMQP 1.0: its types, protocol headers, frames and
// performatives. It does no I/O. Section numbers refer to the OASIS standard.
//
// An encoded value starts with a format code, whose high four bits give its layout:
//
//	0x00        descriptor, value              described
//	0x4_-0x9_   0, 1, 2, 4, 8 or 16 bytes      fixed width
//	0xa_ 0xb_   size, bytes                    binary, string, symbol
//	0xc_ 0xd_   size, count, values            list, map
//	0xe_ 0xf_   size, count, one code, values  array
//
// Parse checks a value once, with everything nested in it, and a Value then reads it in place.
// Values and byte slices alias the input; strings are copies. Text is not checked for UTF-8.
//
// A performative is a struct with a single walk over its fields for both encoding and decoding,
// so the two cannot disagree. Fields that Polylog never uses are skipped.
package wire
