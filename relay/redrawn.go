package relay

import (
	"context"

	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// minSkipped is the shortest range that SkipRedrawn omits, in bytes: about ten states of tqdm.
const minSkipped = 1 << 10

// Redrawn reports whether the gap stands for data that SkipRedrawn has omitted, which is not missing.
func (g Gap) Redrawn() bool { return g.Cause == wire.GapRedrawn }

// SkipRedrawn returns a source that replaces each long run of overwritten progress bar states with a
// Redrawn gap. It reads ahead, so source must not follow a running job. Because source may stall at
// the offset available, all records before that offset are returned without reading past it.
func SkipRedrawn(source Source, available int64) Source {
	return &skipper{source: source, available: available}
}

type skipper struct {
	source    Source
	available int64

	// The pending output, in ascending order of offset.
	ready   []Record
	skipped Gap  // may still grow; empty if there is none
	joined  Data // not examined yet
}

// Next implements Source.
func (s *skipper) Next(ctx context.Context) (Record, error) {
	for len(s.ready) == 0 {
		record, err := s.source.Next(ctx)
		if err != nil {
			return nil, err
		}
		s.add(record)
	}
	record := s.ready[0]
	s.ready = s.ready[1:]
	return record, nil
}

func (s *skipper) add(record Record) {
	if !s.canJoin(record) {
		s.skip()
	}
	if !s.canJoin(record) {
		s.flush()
	}
	data, isData := record.(Data)
	if !isData {
		s.ready = append(s.ready, record)
		return
	}
	if len(s.joined.Bytes) == 0 {
		s.joined = Data{Offset: data.Offset, Stream: data.Stream}
	}
	s.joined.append(data)
	if from, to := data.span(); from < s.available && s.available <= to {
		s.skip()
		s.flush()
	}
}

func (s *skipper) canJoin(record Record) bool {
	data, isData := record.(Data)
	return isData && len(s.joined.Bytes) < coalesceBytes && s.joined.continuedBy(data)
}

// skip removes the replaced states from joined, and releases the data before them.
func (s *skipper) skip() {
	base := s.joined.Offset
	for from, to := range textfmt.Replaced(s.joined.Bytes) {
		continues := from == 0 && s.skipped.Redrawn()
		if !continues && to-from < minSkipped {
			continue
		}
		if !continues {
			s.release(s.joined.cutAt(base + int64(from)))
			s.skipped = Gap{From: s.joined.Offset, Cause: wire.GapRedrawn}
		}
		s.skipped.To = base + int64(to)
		s.joined.cutAt(s.skipped.To)
	}
}

func (s *skipper) flush() {
	s.release(s.joined)
	s.joined = Data{}
}

// release makes the pending gap ready, and then data, which may be empty.
func (s *skipper) release(data Data) {
	if s.skipped.Redrawn() {
		s.ready, s.skipped = append(s.ready, s.skipped), Gap{}
	}
	if len(data.Bytes) > 0 {
		s.ready = append(s.ready, data)
	}
}

// cutAt removes the bytes before an offset from d, and returns them.
func (d *Data) cutAt(offset int64) (before Data) {
	before = *d
	before.Bytes, d.Bytes = d.Bytes[:offset-d.Offset], d.Bytes[offset-d.Offset:]
	d.Offset = offset
	for len(d.Times) > 1 && d.Times[1].Offset <= offset {
		d.Times = d.Times[1:]
	}
	return before
}
