package filecopy

import (
	"crypto/sha256"
	"hash"
	"hash/crc32"
)

// newChecksum returns the hash that verifies a transferred file: a crcPair if quick is set, and
// SHA-256 otherwise.
//
// A file sent in full only needs protection against corruption in transit, and SHA-256 would
// dominate the cost of the copy. SHA-256 is used to prove that data already at the destination
// matches the source.
func newChecksum(quick bool) hash.Hash {
	if quick {
		return crcPair{crc32.NewIEEE(), crc32.New(crc32.MakeTable(crc32.Castagnoli))}
	}
	return sha256.New()
}

// crcPair is a 64-bit checksum made of the two CRC-32 variants that common CPUs accelerate.
type crcPair [2]hash.Hash32

func (c crcPair) Write(p []byte) (int, error) {
	_, _ = c[0].Write(p) // a hash does not fail
	return c[1].Write(p)
}

func (c crcPair) Reset() {
	c[0].Reset()
	c[1].Reset()
}

func (c crcPair) Sum(b []byte) []byte { return c[1].Sum(c[0].Sum(b)) }
func (c crcPair) Size() int           { return 2 * crc32.Size }
func (c crcPair) BlockSize() int      { return 1 }
