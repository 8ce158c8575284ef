package filecopy

import (
	"crypto/sha256"
	"hash"
	"hash/crc32"
)

// newChecksum returns the checksum for the transfer of a file: a crcPair if quick, or SHA-256.
//
// A file that is sent from its start needs a check only against errors on the way, for which SHA-256
// would be the largest cost of a copy. SHA-256 decides whether bytes that were not sent are equal.
func newChecksum(quick bool) hash.Hash {
	if quick {
		return crcPair{crc32.NewIEEE(), crc32.New(crc32.MakeTable(crc32.Castagnoli))}
	}
	return sha256.New()
}

// crcPair is a checksum of 64 bits: the two CRCs that common CPUs compute in hardware.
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
