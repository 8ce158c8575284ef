package resultfs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"

	"rcd/internal/files/bundle"
)

// Equal reports whether name is a regular file whose contents equal the size bytes of other. It
// compares whole objects by checksum, and downloads only objects that the file shares with adjacent
// files.
func (r *Results) Equal(name string, other io.ReaderAt, size int64) (bool, error) {
	e, err := r.find("compare", name, false)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil || e.Type != bundle.File || e.Size != size {
		return false, err
	}
	p := r.parts[e.Part]
	for at := int64(0); at < size; {
		i := p.indexOf(e.Offset + at)
		if i == len(p.data) {
			return false, bundle.ErrInvalid
		}
		piece := make([]byte, min(size-at, p.ends[i]-e.Offset-at))
		if _, err := other.ReadAt(piece, at); err != nil {
			return false, err
		}
		if same, err := r.equalPiece(p, i, e.Offset+at, piece); !same {
			return false, err
		}
		at += int64(len(piece))
	}
	return true, nil
}

// equalPiece reports whether piece matches p's data at offset. The range must lie within the object
// p.data[index].
func (r *Results) equalPiece(p *part, index int, offset int64, piece []byte) (bool, error) {
	if int64(len(piece)) == p.data[index].Size {
		return bundle.SumOf(piece) == p.data[index].Sum, nil
	}
	f := p.open(r.ctx, info{entry: bundle.Entry{Size: int64(len(piece))}}, offset)
	defer func() { _ = f.Close() }() // it cannot fail
	stored, err := io.ReadAll(f)
	return err == nil && bytes.Equal(stored, piece), err
}
