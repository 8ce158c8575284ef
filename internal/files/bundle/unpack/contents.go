package unpack

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"rcd/internal/files/bundle"
)

// contents reads a bundle's data objects as one forward-only stream. It never opens an object that
// is skipped entirely.
type contents struct {
	source  Source
	objects []bundle.Ref  // objects not yet opened or skipped
	object  io.ReadCloser // the open object, or nil
	left    int64         // the unread bytes of object
	offset  int64         // stream offset of the next unread byte
	wanted  int64         // the offset at which copyTo continues; never below offset

	buffer *bufio.Reader // reads ahead in object
}

// For files up to smallFile, a buffered read and a write are faster than a copy in the kernel.
const (
	smallFile  = 16 << 10
	bufferSize = 64 << 10
)

func (c *contents) close() {
	if c.object != nil {
		_ = c.object.Close() // read-only, so no data can be lost
	}
	c.offset += c.left
	c.object, c.left = nil, 0
}

// copyTo writes the next size bytes to w. progress may be nil.
func (c *contents) copyTo(ctx context.Context, w io.Writer, size int64, progress func(int64) error) error {
	for size > 0 {
		if err := c.seek(ctx); err != nil {
			return err
		}
		n := min(size, c.left)
		if err := c.read(w, n); err != nil {
			return err
		}
		c.wanted += n
		size -= n
		if progress != nil {
			if err := progress(n); err != nil {
				return err
			}
		}
	}
	return nil
}

// seek advances the stream to c.wanted, opening another object if necessary.
func (c *contents) seek(ctx context.Context) error {
	if c.wanted >= c.offset+c.left {
		c.close()
		for len(c.objects) > 0 && c.wanted >= c.offset+c.objects[0].Size {
			c.offset += c.objects[0].Size
			c.objects = c.objects[1:]
		}
		if len(c.objects) == 0 {
			return fmt.Errorf("%w: it has less data than its files", bundle.ErrInvalid)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		object, err := c.source(ctx, c.objects[0])
		if err != nil {
			return err
		}
		c.object, c.left = object, c.objects[0].Size
		c.objects = c.objects[1:]
		if c.buffer == nil {
			c.buffer = bufio.NewReaderSize(nil, bufferSize)
		}
		c.buffer.Reset(object)
	}
	if c.wanted == c.offset {
		return nil
	}
	return c.read(io.Discard, c.wanted-c.offset)
}

// read copies n bytes of the open object.
func (c *contents) read(w io.Writer, n int64) error {
	err := c.copyN(w, n)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("read an object: %w", io.ErrUnexpectedEOF)
	}
	c.offset += n
	c.left -= n
	return err
}

func (c *contents) copyN(w io.Writer, n int64) error {
	buffered := n
	if n > smallFile {
		buffered = min(n, int64(c.buffer.Buffered()))
	}
	if buffered > 0 {
		data, err := c.buffer.Peek(int(buffered))
		if err != nil {
			return err
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
		_, _ = c.buffer.Discard(len(data)) // cannot fail after Peek
	}
	if buffered == n {
		return nil
	}
	_, err := io.CopyN(w, c.object, n-buffered)
	return err
}
