package resultlist

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
)

// Digest identifies a set of files and links by their metadata, so that a client and a host can
// compare their lists without sending them. The zero value is the empty set.
type Digest [sha256.Size]byte

// With returns the digest with one more file, which must not be in the set yet. The order of the
// calls does not matter. modified is in Unix nanoseconds.
func (d Digest) With(path string, size, modified int64) Digest {
	file := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", size, modified, path))
	subtle.XORBytes(d[:], d[:], file[:])
	return d
}

// String returns the digest in hexadecimal.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }
