package term

import (
	"context"
	"errors"
)

// ErrDetached means that the user typed ~. to detach.
var ErrDetached = errors.New("detached")

// Detacher detects ~. at the start of a line in the typed keys, as ssh does; ~~
// sends one ~. A ~ is sent only with the next key.
type Detacher struct {
	Read   func(ctx context.Context, p []byte) (int, error)
	inLine bool
	tilde  bool // a ~ is waiting for the next key
	left   bool // ~. has been typed
}

// Next returns keys for the job, or errDetached after all keys before ~. were
// returned.
func (d *Detacher) Next(ctx context.Context, p []byte) (int, error) {
	for !d.left {
		n, err := d.Read(ctx, p[:max(len(p)/2, 1)]) // filter returns up to two bytes for each
		out := d.filter(append([]byte(nil), p[:n]...), p[:0])
		if len(out) > 0 || err != nil {
			return len(out), err
		}
	}
	return 0, ErrDetached
}

// filter appends to out the keys that are for the job.
func (d *Detacher) filter(keys, out []byte) []byte {
	for _, key := range keys {
		switch {
		case d.tilde && key == '.':
			d.left = true
			return out
		case d.tilde && key == '~':
			out = append(out, '~')
		case d.tilde:
			out = append(out, '~', key)
		case !d.inLine && key == '~':
			d.tilde = true
			continue
		default:
			out = append(out, key)
		}
		d.tilde, d.inLine = false, key != '\r' && key != '\n'
	}
	return out
}
