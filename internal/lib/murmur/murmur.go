// Package murmur has the hash with which Kafka's default partitioner places keys.
package murmur

import "encoding/binary"

// Sum returns MurmurHash2 of key with Kafka's seed, less the sign bit. A key's partition is this
// modulo the number of partitions.
func Sum(key []byte) uint32 {
	const seed, multiplier = 0x9747b28c, 0x5bd1e995
	h := seed ^ uint32(len(key))
	for ; len(key) >= 4; key = key[4:] {
		word := binary.LittleEndian.Uint32(key) * multiplier
		h = h*multiplier ^ (word^word>>24)*multiplier
	}
	if len(key) > 0 {
		var tail [4]byte
		copy(tail[:], key)
		h = (h ^ binary.LittleEndian.Uint32(tail[:])) * multiplier
	}
	h = (h ^ h>>13) * multiplier
	return (h ^ h>>15) &^ (1 << 31)
}
