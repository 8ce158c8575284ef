package filecopy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"time"
)

// receive receives the list and the requested files, until the connection ends.
func (r *receiver) receive(ctx context.Context) error {
	for {
		k, body, err := r.link.receive(r.note)
		if err != nil {
			return err
		}
		switch k {
		case kindEntries:
			err = r.takeEntries(body)
		case kindListed:
			var l listed
			err = decode(body, &l)
			r.results = l.Results
			r.mu.Lock()
			r.listed, r.now.Step = true, StepCopying
			r.unread += l.Unread
			r.window = max(baseWanted, min(l.Wanted, maxWanted))
			r.changed.Broadcast()
			r.mu.Unlock()
		case kindBegin:
			err = r.begin(ctx, body)
		case kindData:
			err = r.write(body)
		case kindEnd:
			err = r.end(body)
		default:
			err = fmt.Errorf("%w: type %d", errMessage, k)
		}
		if err != nil {
			return err
		}
	}
}

func (r *receiver) takeEntries(body []byte) error {
	var entries []entry
	if err := decode(body, &entries); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range entries {
		e := &entries[i]
		if err := e.check(len(r.list) == 0 && i == 0); err != nil {
			return err
		}
		if r.memory += entryCost + len(e.Path) + len(e.Target) + len(e.HostPath); r.memory > maxList {
			return errors.New("too many files; copy the directories one by one, or an archive")
		}
		r.now.Total += e.Size
		e.Mode |= addedMode
	}
	if r.listed || len(r.list) == 1 && r.list[0].Type == typeFile {
		return fmt.Errorf("%w: entries after the end of the list", errMessage)
	}
	r.list = append(r.list, entries...)
	r.changed.Broadcast()
	return nil
}

// begin prepares the file for the data that follows.
func (r *receiver) begin(ctx context.Context, body []byte) error {
	var b begin
	if err := decode(body, &b); err != nil {
		return err
	}
	r.mu.Lock()
	in := r.wanted[b.Index]
	r.mu.Unlock()
	if in == nil || r.current != nil || b.From != 0 && b.From != in.want.From || b.Size < b.From || b.Size > maxFileSize || b.Mode&^0o777 != 0 ||
		b.Quick && !in.want.Quick {
		return fmt.Errorf("%w: data for entry %d", errMessage, b.Index)
	}
	b.Mode |= addedMode
	r.current, in.begin, in.at = in, b, b.From
	r.settle(b.From, 0)
	if in.small = b.From == 0 && b.Size <= maxSmall && in.part == nil && r.cache == nil; in.small {
		in.sum, r.held = newChecksum(b.Quick), r.held[:0]
		return nil
	}
	dir, name, err := r.out.of(string(in.entry.Path))
	if err != nil {
		return err
	}
	if b.From > 0 && b.From == b.Size && in.part == nil {
		return nil // the file at the destination is equal
	}
	fresh := in.part == nil
	if fresh {
		if in.part, err = openPart(dir, name); err != nil {
			return err
		}
	}
	if b.From == 0 {
		in.sum = newChecksum(b.Quick)
	} else if fresh {
		// The file may have changed since it was compared, so that its checksum is computed again.
		old, err := dir.Open(name)
		if err != nil {
			return err
		}
		defer old.Close()
		in.sum = sha256.New()
		if err := in.part.Truncate(0); err != nil {
			return err
		}
		working := func() error { return r.working(ctx) }
		_, err = readInto(in.sum, io.TeeReader(old, holeWriter{in.part.File}), b.From, make([]byte, blockSize), working)
		return err
	}
	if err := in.part.shorten(b.From); err != nil {
		return err
	}
	_, err = in.part.Seek(b.From, io.SeekStart)
	return err
}

func (r *receiver) write(data []byte) error {
	in := r.current
	if in == nil || in.part == nil && !in.small || in.at+int64(len(data)) > in.begin.Size {
		return fmt.Errorf("%w: unexpected data", errMessage)
	}
	in.sum.Write(data)
	if in.small {
		r.held = append(r.held, data...)
	} else if _, err := (holeWriter{in.part.File}).Write(data); err != nil {
		return err
	}
	in.at += int64(len(data))
	in.arrived.Store(in.at)
	r.writeEarly(in, int64(len(data)))
	r.settle(int64(len(data)), int64(len(data)))
	return nil
}

// end verifies a file and moves it to its destination, or requests it again.
func (r *receiver) end(body []byte) error {
	var e end
	if err := decode(body, &e); err != nil {
		return err
	}
	r.mu.Lock()
	in := r.wanted[e.Index]
	r.mu.Unlock()
	if in == nil || r.current != nil && r.current != in || r.current == nil && e.Problem == problemNone {
		return fmt.Errorf("%w: end of entry %d", errMessage, e.Index)
	}
	r.current = nil
	if e.Problem == problemNone && in.at == in.begin.Size && bytes.Equal(in.sum.Sum(nil), e.Sum) {
		if err := r.commit(in, e.Sum); err != nil {
			return err
		}
		if !in.compareOnly || in.isEqual() {
			arrived := *in.entry
			arrived.Size, arrived.Modified = in.begin.Size, in.begin.Modified
			r.deliver(e.Index, arrived)
		}
		r.mu.Lock()
		r.growth += in.at - in.entry.Size
		r.mu.Unlock()
		r.release(in)
		return nil
	}
	if in.tries++; in.tries < maxTries && (e.Problem == problemNone || e.Problem == problemChanged) {
		r.settle(-in.at, 0)
		in.want.From, in.want.Sum, in.at = 0, nil, 0
		return r.link.sendValue(kindWant, in.want)
	}
	if e.Index == 0 && e.Problem == problemVanished { // it is the only source
		return &userError{"the file was deleted before it could be copied", ErrNotFound}
	}
	name := r.sourceName(e.Index, in.entry)
	switch e.Problem {
	case problemVanished:
		r.note("skipped " + name + ": it was deleted")
	case problemUnreadable:
		r.missing("cannot read " + name)
	default:
		r.missing("skipped " + name + ": it kept changing during the copy")
	}
	if in.part != nil {
		dir, _, err := r.out.of(string(in.entry.Path))
		if err == nil {
			err = dir.Remove(in.part.name)
		}
		if err != nil {
			return err
		}
	}
	r.leaveOut(in.entry)
	r.release(in)
	return nil
}

// sourceName returns the name of a file at the source. The path of a single file is its name at the destination.
func (r *receiver) sourceName(index int, e *entry) string {
	switch {
	case index > 0:
		return string(e.Path)
	case r.selects && len(e.Name) > 0:
		return string(e.Name)
	case len(r.sources) > 0:
		return r.sources[0]
	}
	return r.name
}

// deliver reports that the destination has entry i of the list, in the version e.
func (r *receiver) deliver(i int, e entry) {
	if r.delivered == nil {
		return
	}
	local, source := filepath.Join(r.target.path, filepath.FromSlash(string(e.Path))), string(e.Path)
	if i == 0 {
		local, source = r.target.path, path.Base(r.sourceName(i, &e))
	}
	r.delivered(local, arrivalOf(source, &e))
}

// leaveOut records that an entry of the list does not arrive.
func (r *receiver) leaveOut(e *entry) {
	if e.Type != typeFile {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.absent++
	r.growth -= e.Size
}

// missing reports a file that could not be copied.
func (r *receiver) missing(text string) {
	r.note(text)
	r.mu.Lock()
	r.unread++
	r.mu.Unlock()
}

// commit gives a complete file its name.
func (r *receiver) commit(in *incoming, sum []byte) error {
	mode, modified := fs.FileMode(in.begin.Mode), time.Unix(0, in.begin.Modified)
	dir, name, err := r.out.of(string(in.entry.Path))
	if err != nil {
		return err
	}
	if in.compareOnly {
		return r.discard(in, dir)
	}
	if in.small {
		return r.writeSmall(dir, name, mode, modified)
	}
	if in.part == nil {
		return r.setMetadata(dir, name, mode, modified)
	}
	if err := in.part.commit(dir, mode, modified, r.optional); err != nil {
		return err
	}
	if r.cache != nil {
		r.mu.Lock()
		left := r.now.Total - r.now.Done
		r.mu.Unlock()
		r.cache.add(in.part.File, sum, left)
	}
	return nil
}

// release ends a request.
func (r *receiver) release(in *incoming) {
	if in.part != nil {
		in.part.Close()
	}
	r.mu.Lock()
	delete(r.wanted, in.want.Index)
	if len(r.wanted) == r.awaited {
		r.changed.Broadcast()
	}
	r.mu.Unlock()
}
