package codec

import (
	"encoding/binary"
	"math"
)

// AppendUint appends the encoding that Marshal gives an unsigned integer.
func AppendUint(to []byte, n uint64) []byte {
	const oneByte = 24 // the first byte if one follows; the next three stand for 2, 4 and 8
	switch {
	case n < oneByte:
		return append(to, byte(n))
	case n <= math.MaxUint8:
		return append(to, oneByte, byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(to, oneByte+1), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(to, oneByte+2), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(to, oneByte+3), n)
}
