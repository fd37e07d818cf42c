package kv739

import (
	"bytes"

	"github.com/zeebo/xxh3"
)

const slotBits = 12

// slotOf is the slot function that GetMapResponse.hash_tags describes.
func slotOf(key []byte, hashTags bool) uint32 {
	if !hashTags {
		return uint32(xxh3.Hash(key) >> (64 - slotBits))
	}
	_, rest, _ := bytes.Cut(key, []byte("{"))
	if tag, _, closed := bytes.Cut(rest, []byte("}")); closed && len(tag) > 0 {
		key = tag
	}
	const redisSlotBits = 14
	return uint32(crc16(key)) % (1 << redisSlotBits) >> (redisSlotBits - slotBits)
}

// crc16 is CRC-16/XMODEM.
func crc16(data []byte) (crc uint16) {
	for _, b := range data {
		crc ^= uint16(b) << 8
		for range 8 {
			crc = crc<<1 ^ crc>>15*0x1021
		}
	}
	return crc
}
