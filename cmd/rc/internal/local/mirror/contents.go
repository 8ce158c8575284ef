package mirror

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"io/fs"
	"os"
)

// ContentsOf returns a string that identifies an entry's contents: the encoded target of a symlink,
// or the hex SHA-256 of a regular file. first limits the number of bytes hashed. Other file types
// cause fs.ErrInvalid.
func ContentsOf(root *os.Root, name string, first int64) (string, error) {
	info, err := root.Lstat(name)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	switch info.Mode().Type() {
	case fs.ModeSymlink:
		target, err := root.Readlink(name)
		return "link " + hex.EncodeToString([]byte(target)), err
	case 0:
		f, err := root.Open(name)
		if err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }()
		_, err = io.Copy(sum, io.LimitReader(f, first))
		return hex.EncodeToString(sum.Sum(nil)), err
	}
	return "", fs.ErrInvalid
}
