package spool

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
)

// sealed appends the checksum, which a random input would never have.
func sealed(b []byte) []byte {
	return binary.BigEndian.AppendUint32(slices.Clone(b), crc32.Checksum(b, castagnoli))
}

func FuzzDecodeGaps(f *testing.F) {
	valid := encodeGaps([]Gap{{From: 1, To: 9, Cause: "disk full"}})
	f.Add(valid[:len(valid)-4])
	f.Fuzz(func(t *testing.T, body []byte) {
		_, _ = decodeGaps(body)
		gaps, err := decodeGaps(sealed(body))
		if err != nil {
			return
		}
		if again := encodeGaps(gaps); !bytes.HasPrefix(body, again[:len(again)-4]) {
			t.Errorf("%x is %+v, which is %x", body, gaps, again)
		}
	})
}

func FuzzDecodeSegmentHeader(f *testing.F) {
	f.Add(encodeSegmentHeader(7, 1<<40, []byte("state"))[:152])
	f.Fuzz(func(t *testing.T, body []byte) {
		start, base, state, err := decodeSegmentHeader(sealed(body))
		if err != nil {
			return
		}
		start2, base2, state2, err := decodeSegmentHeader(encodeSegmentHeader(start, base, state))
		if err != nil || start2 != start || base2 != base || !bytes.Equal(state2, state) {
			t.Errorf("%d, %d, %x became %d, %d, %x, %v", start, base, state, start2, base2, state2, err)
		}
	})
}

func FuzzARecordIsReadWholeOrNotAtAll(f *testing.F) {
	f.Add([]byte("text\n"), int64(3), int16(-5), uint(2))
	f.Fuzz(func(t *testing.T, payload []byte, offset int64, since int16, at uint) {
		const base = 1 << 40
		_, _, _, _ = decodeRecord(payload, offset, base)
		if len(payload) == 0 || len(payload) > maxPayload {
			return
		}
		b := appendRecord(nil, offset, int64(since), Stderr, payload)
		r, size, _, err := decodeRecord(b, offset, base)
		if err != nil || size != len(b) || r.Stream != Stderr || r.MS != base+int64(since) || !bytes.Equal(r.Data, payload) {
			t.Fatalf("got %+v, %d bytes, %v", r, size, err)
		}
		at %= uint(len(b))
		if _, _, short, err := decodeRecord(b[:at], offset, base); err == nil || !short {
			t.Errorf("the first %d bytes: short: %v, %v", at, short, err)
		}
		b[at] ^= 1
		if _, _, _, err := decodeRecord(b, offset, base); err == nil {
			t.Errorf("a change of byte %d was not noticed", at)
		}
	})
}
