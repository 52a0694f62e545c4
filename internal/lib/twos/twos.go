// Package twos converts integers to and from big-endian two's complement, in which Avro and Kafka
// Connect write decimals.
package twos

import "math/big"

// Set sets z to the big-endian, signed integer in b, and returns z.
func Set(z *big.Int, b []byte) *big.Int {
	z.SetBytes(b)
	if len(b) > 0 && b[0]&0x80 != 0 {
		z.Sub(z, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return z
}

// Append appends z as the shortest big-endian, signed integer, of at least one byte.
func Append(dst []byte, z *big.Int) []byte {
	magnitude := z
	if z.Sign() < 0 {
		magnitude = new(big.Int).Not(z)
	}
	start := len(dst)
	dst = append(dst, make([]byte, magnitude.BitLen()/8+1)...)
	magnitude.FillBytes(dst[start:])
	if z.Sign() < 0 {
		for i := start; i < len(dst); i++ {
			dst[i] = ^dst[i]
		}
	}
	return dst
}
