// Package record stores values in files that show when they are damaged: a header, CBOR,
// and a CRC-32C over both, big-endian.
package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/internal/codec"
	"rcd/internal/disk/durable"
)

// ErrCorrupt means that a file is there and cannot be read as a record.
var ErrCorrupt = errors.New("corrupt record")

const (
	version = 1
	crcSize = 4
	// smallestBlock is the smallest block of ext4. A longer record could be overwritten only in part.
	smallestBlock = 1024
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Write replaces the record at path. It is on disk when Write returns nil. Each type has
// a kind of its own, which must not change.
func Write(path string, kind uint16, v any) error {
	data, err := Encode(version, kind, v)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, data, 0o600)
}

// WriteDespiteFullDisk is Write for a small record. If the disk has no room for a new file, it overwrites the old
// one, which has its block. A power cut during that can leave a record that Read reports as corrupt.
func WriteDespiteFullDisk(path string, kind uint16, v any) error {
	data, err := Encode(version, kind, v)
	if err != nil {
		return err
	}
	err = durable.WriteFile(path, data, 0o600)
	if !errors.Is(err, unix.ENOSPC) && !errors.Is(err, unix.EDQUOT) || len(data) > smallestBlock {
		return err
	}
	file, failed := os.OpenFile(path, os.O_WRONLY, 0)
	if failed != nil {
		return err
	}
	if _, err = file.Write(data); err == nil {
		err = errors.Join(file.Truncate(int64(len(data))), file.Sync())
	}
	return errors.Join(err, file.Close())
}

// Encode returns the bytes of a record, for callers that write the file themselves.
func Encode(version uint8, kind uint16, v any) ([]byte, error) {
	body, err := codec.Marshal(v)
	if err != nil {
		return nil, err
	}
	data := codec.Seal(codec.Header{Version: version, Kind: kind, Flags: codec.FlagMandatory}, body)
	return binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli)), nil
}

// Open verifies the checksum of a record, and returns its header and its CBOR. The caller must check
// the version and the kind.
func Open(data []byte) (codec.Header, []byte, error) {
	if len(data) < crcSize {
		return codec.Header{}, nil, errors.New("too short")
	}
	sealed, sum := data[:len(data)-crcSize], binary.BigEndian.Uint32(data[len(data)-crcSize:])
	if crc32.Checksum(sealed, castagnoli) != sum {
		return codec.Header{}, nil, errors.New("checksum does not match")
	}
	return codec.Open(sealed)
}

// Read reads the record at path into v. The error wraps os.ErrNotExist, or ErrCorrupt with
// the name of the file.
func Read(path string, kind uint16, v any) error {
	corrupt := func(why string) error { return fmt.Errorf("%w: %s: %s", ErrCorrupt, path, why) }
	data, err := os.ReadFile(path)
	if Damaged(err) {
		return corrupt(err.Error())
	}
	if err != nil {
		return fmt.Errorf("read record: %w", err)
	}
	header, body, err := Open(data)
	if err != nil {
		return corrupt(err.Error())
	}
	if header.Kind != kind || header.Version != version {
		return corrupt(fmt.Sprintf("kind %d version %d, want kind %d version %d", header.Kind, header.Version, kind, version))
	}
	if err := codec.UnmarshalKnown(body, v); err != nil {
		return corrupt(err.Error())
	}
	return nil
}

// Damaged reports whether an error of reading a file will stay: a bad block, a damaged
// file system, or something else under the name of the file. Other errors, such as too many
// open files, do not mean that the file is damaged.
func Damaged(err error) bool {
	return slices.ContainsFunc([]error{unix.EIO, unix.EISDIR, unix.EUCLEAN, unix.EBADMSG}, func(e error) bool { return errors.Is(err, e) })
}
