package shim

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
)

func FuzzDecodeRecord(f *testing.F) {
	valid, err := encodeRecord(kindProcess, processRecord{StartedAt: 7, Cgroup: "/a"})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(valid[:len(valid)-4])
	f.Fuzz(func(t *testing.T, body []byte) {
		var first, second processRecord
		_ = decodeRecord(kindProcess, body, new(processRecord))
		if decodeRecord(kindProcess, binary.BigEndian.AppendUint32(slices.Clone(body), crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli))), &first) != nil {
			return
		}
		encoded, err := encodeRecord(kindProcess, first)
		if err == nil {
			err = decodeRecord(kindProcess, encoded, &second)
		}
		if again, _ := encodeRecord(kindProcess, second); err != nil || !bytes.Equal(again, encoded) {
			t.Errorf("%+v became %+v, %v", first, second, err)
		}
		if decodeRecord(kindKill, encoded, &second) == nil {
			t.Error("a record was read as one of another kind")
		}
	})
}
