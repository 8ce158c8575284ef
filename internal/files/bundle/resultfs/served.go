package resultfs

import (
	"bytes"
	"context"
	"io"
	"time"

	"rcd/internal/files/bundle/pack"
	"rcd/internal/files/bundle/unpack"
)

// ServedReader writes results that a host serves to out: their index if version is "", and otherwise
// the range [from, until) of the concatenated files. It is called concurrently.
type ServedReader func(ctx context.Context, version string, from, until int64, out io.Writer) error

// OpenServed is like Open, for results that are in a directory on a host. It also returns the version
// in their index.
func OpenServed(ctx context.Context, read ServedReader) (_ *Results, version string, _ error) {
	var index bytes.Buffer
	if err := read(ctx, "", 0, 0, &index); err != nil {
		return nil, "", err
	}
	listing, version, err := pack.ReadServedIndex(&index)
	if err != nil {
		return nil, "", err
	}
	manifest, lists := listing.Unhashed()
	data, positions := newPart(manifest.Data, nil), map[string]int{}
	for i, ref := range manifest.Data {
		positions[ref.Sum.String()] = i
	}
	data.fetch = func(ctx context.Context, sum string) ([]byte, error) {
		i := positions[sum]
		size, end := data.data[i].Size, data.ends[i]
		object := bytes.NewBuffer(make([]byte, 0, size))
		err := read(ctx, version, end-size, end, object)
		return object.Bytes(), err
	}
	r := &Results{ctx: ctx, opened: time.Now(), parts: []*part{data}}
	for e, err := range unpack.Locate(ctx, []unpack.Part{{Manifest: manifest, Source: lists}}) {
		if err != nil {
			return nil, "", err
		}
		r.entries = append(r.entries, e)
	}
	return r, version, nil
}
