package filecopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
)

// maxBatch is the approximate size of a message with entries.
const maxBatch = 64 << 10

// sender sends a source.
type sender struct {
	link   *link
	source *source
	cached bool // the entries need checksums
	report func(Progress)

	addsResults bool // see Options.Results

	wants   chan want // closed when the receiver is done or has failed
	done    done      // set before the end of receive, like err
	err     error
	buf     []byte
	settled int // number of entries before the last requested one
	now     Progress
}

// run sends everything that the receiver requests, until the receiver is done.
func (s *sender) run(ctx context.Context) error {
	s.buf = make([]byte, blockSize)
	s.wants = make(chan want, maxWanted)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		defer close(s.wants)
		s.err = s.receive()
		cancel(s.err)
	}()
	err := s.sendList(ctx)
	s.now.Step = StepCopying
	s.now.Done, s.now.Total = 0, s.source.total
	for err == nil {
		w, more := <-s.wants
		if !more {
			break
		}
		err = s.sendFile(ctx, w)
	}
	s.link.close(err)
	for range s.wants { // until receive has ended
	}
	if s.err != nil && (err == nil || errors.As(s.err, new(*RemoteError)) || errors.Is(s.err, errMessage)) {
		return s.err
	}
	return err
}

// receive receives the messages of the receiver.
func (s *sender) receive() error {
	for {
		k, body, err := s.link.receive(s.source.note)
		if err != nil {
			return err
		}
		switch k {
		case kindWant:
			var w want
			if err := decode(body, &w); err != nil {
				return err
			}
			select {
			case s.wants <- w:
			default:
				return fmt.Errorf("%w: too many requests", errMessage)
			}
		case kindDone:
			return decode(body, &s.done)
		default:
			return fmt.Errorf("%w: type %d", errMessage, k)
		}
	}
}

// sendList sends the list of all files.
func (s *sender) sendList(ctx context.Context) error {
	if err := s.source.walkAll(ctx, func() error { return s.working(ctx) }); err != nil {
		return err
	}
	s.now = Progress{Step: StepChecking, Total: s.source.total}
	list, first, size := s.source.list, 0, 0
	for i := range list {
		e := &list[i]
		if s.cached && e.Type == typeFile {
			sum, err := s.source.sum(e, s.buf, func() error { return s.working(ctx) })
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err == nil {
				e.Sum = sum
			} // else sending it reports the error
			s.now.Done += e.Size
			s.report(s.now)
		}
		size += entryCost + len(e.Path) + len(e.Target) + len(e.HostPath)
		if size >= maxBatch || i == len(list)-1 {
			if err := s.link.sendValue(kindEntries, list[first:i+1]); err != nil {
				return err
			}
			first, size = i+1, 0
		}
	}
	all := listed{Unread: s.source.unread, Wanted: maxWanted}
	if s.addsResults {
		all.Results = shortResults(ctx)
	}
	return s.link.sendValue(kindListed, all)
}

func (s *sender) working(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return s.link.working()
}

// sendFile sends a file, or why it cannot be sent.
func (s *sender) sendFile(ctx context.Context, w want) error {
	if w.Index < 0 || w.Index >= len(s.source.list) || s.source.list[w.Index].Type != typeFile || w.From < 0 {
		return fmt.Errorf("%w: request for entry %d", errMessage, w.Index)
	}
	e := &s.source.list[w.Index]
	for ; s.settled < w.Index; s.settled++ {
		s.now.Done += s.source.list[s.settled].Size // the receiver has it
	}
	if s.settled == w.Index {
		s.settled++
	}
	before := s.now.Done
	sum, problem, err := s.sendContents(ctx, e, w)
	if err != nil {
		return err
	}
	s.now.Done = before
	if problem == problemNone {
		s.now.Done += e.Size
	}
	s.report(s.now)
	return s.link.sendValue(kindEnd, end{Index: w.Index, Sum: sum, Problem: problem})
}

// sendContents sends the bytes of a file. It returns the checksum of the whole file.
func (s *sender) sendContents(ctx context.Context, e *entry, w want) ([]byte, problem, error) {
	f, info, err := s.source.open(e)
	if err != nil {
		return nil, problemOf(err), nil
	}
	defer f.Close()
	size := info.Size()
	var in io.Reader = f
	if size == 0 {
		// Files in /proc report no size.
		data, err := io.ReadAll(io.LimitReader(f, maxSizeless))
		if err != nil {
			return nil, problemOf(err), nil
		}
		in, size = bytes.NewReader(data), int64(len(data))
	}
	quick := w.Quick && w.From == 0
	h, from := newChecksum(quick), int64(0)
	if w.From > 0 && w.From <= size {
		working := func() error { return s.working(ctx) }
		if n, err := readInto(h, f, w.From, s.buf, working); err != nil || n < w.From {
			if ctx.Err() != nil {
				return nil, 0, context.Cause(ctx)
			}
			return nil, problemChanged, nil
		}
		from = w.From
		if !bytes.Equal(h.Sum(nil), w.Sum) {
			from = 0
			h.Reset()
			if _, err := f.Seek(0, io.SeekStart); err != nil {
				return nil, problemOf(err), nil
			}
		}
	}
	now := entryOf("", info)
	if err := s.link.sendValue(kindBegin, begin{Index: w.Index, From: from, Size: size, Mode: now.Mode, Modified: now.Modified, Quick: quick}); err != nil {
		return nil, 0, err
	}
	s.now.Done += from
	for at := from; at < size; {
		if ctx.Err() != nil {
			return nil, 0, context.Cause(ctx)
		}
		n, err := in.Read(s.buf[:min(int64(len(s.buf)), size-at)])
		if n == 0 && errors.Is(err, io.EOF) {
			return nil, problemChanged, nil // it was truncated
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, problemOf(err), nil
		}
		h.Write(s.buf[:n])
		if err := s.link.send(kindData, s.buf[:n]); err != nil {
			return nil, 0, err
		}
		at += int64(n)
		s.now.Done += int64(n)
		s.now.Sent += int64(n)
		s.report(s.now)
	}
	sum := h.Sum(nil)
	if s.changed(ctx, f, info, size, h) {
		return nil, problemChanged, nil
	}
	return sum, problemNone, nil
}

// changed reports whether the first bytes of a file, whose checksum is in h, were modified after info.
// A file that has grown is read again: a log still has these bytes, and one that was written again does not.
func (s *sender) changed(ctx context.Context, f openFile, info fs.FileInfo, size int64, h hash.Hash) bool {
	now, err := f.Stat()
	if err != nil || now.ModTime().Equal(info.ModTime()) {
		return false
	}
	if now.Size() <= info.Size() {
		return true
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return true
	}
	sum := h.Sum(nil)
	h.Reset()
	_, err = readInto(h, f, size, s.buf, func() error { return s.working(ctx) })
	return err != nil || !bytes.Equal(h.Sum(nil), sum)
}

func problemOf(err error) problem {
	if errors.Is(err, fs.ErrNotExist) {
		return problemVanished
	}
	return problemUnreadable
}
