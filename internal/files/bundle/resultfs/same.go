package resultfs

import (
	"bytes"

	"rcd/internal/files/bundle"
)

// Same reports whether name is a regular file with identical contents in r and other. It downloads
// objects only where their checksums are inconclusive.
func (r *Results) Same(name string, other *Results) (bool, error) {
	a, err := r.find("compare", name, false)
	if err != nil {
		return false, err
	}
	b, err := other.find("compare", name, false)
	if err != nil || a.Type != bundle.File || b.Type != bundle.File || a.Size != b.Size {
		return false, err
	}
	for at := int64(0); at < a.Size; {
		x, y := r.placeOf(a.Part, a.Offset+at), other.placeOf(b.Part, b.Offset+at)
		n := min(a.Size-at, x.object.Size-x.inObject, y.object.Size-y.inObject)
		if n == 0 {
			return false, bundle.ErrInvalid
		}
		if same, err := x.same(y, n); !same {
			return false, err
		}
		at += n
	}
	return true, nil
}

// place is a position in a part's data, resolved to an object and an offset within that object.
type place struct {
	results  *Results
	part     *part
	offset   int64
	object   bundle.Ref // zero after the end of the data
	inObject int64
}

func (r *Results) placeOf(part int, offset int64) place {
	at := place{results: r, part: r.parts[part], offset: offset}
	if i := at.part.indexOf(offset); i < len(at.part.data) {
		at.object = at.part.data[i]
		at.inObject = at.object.Size - (at.part.ends[i] - offset)
	}
	return at
}

// same compares n bytes at x and y. Neither range may cross an object boundary.
func (x place) same(y place, n int64) (bool, error) {
	switch {
	case x.object == y.object && x.inObject == y.inObject:
		return true, nil
	case n == x.object.Size && n == y.object.Size:
		// Both ranges are whole objects, and their checksums differ.
		return false, nil
	}
	a, err := x.read(n)
	if err != nil {
		return false, err
	}
	b, err := y.read(n)
	return err == nil && bytes.Equal(a, b), err
}

func (x place) read(n int64) ([]byte, error) {
	f := x.part.open(x.results.ctx, info{entry: bundle.Entry{Size: n}}, x.offset)
	defer func() { _ = f.Close() }() // it cannot fail
	data := make([]byte, n)
	_, err := f.ReadAt(data, 0)
	return data, err
}
