package copies

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"rcd/wire"
)

// slack is the fraction (1/64) of the limit that an eviction frees in addition, so that not every
// new copy needs one.
const slack = 64

// Stopped returns the reason why nothing is copied at the moment, or "".
func (s *Store) Stopped() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopped()
}

func (s *Store) stopped() string {
	if s.checkDisk(); s.low != "" {
		return s.low
	}
	return s.failed
}

// Usage returns the state of the store. It iterates over all copies.
func (s *Store) Usage() wire.OutputCopies {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := wire.OutputCopies{Stopped: s.stopped(), Bytes: s.bytes, Limit: s.limit, Jobs: len(s.copies)}
	for _, h := range s.copies {
		if h.complete && !h.damaged {
			u.Complete++
		}
	}
	return u
}

// checkDisk updates s.low, which is set while the free space is below the watermark; mu is held.
func (s *Store) checkDisk() {
	if time.Since(s.stat) < statEvery {
		return
	}
	s.stat = time.Now()
	size, free, err := s.options.Disk(s.options.Dir)
	if err != nil {
		s.low = err.Error()
		return
	}
	s.limit = s.options.Limit.of(size)
	if least := watermark(size); free < least {
		s.low = fmt.Sprintf("only %d MB are free on the disk of %s, and log copies need at least %d MB. Free some disk space, or reduce --output-copies", free>>20, s.options.Dir, least>>20)
		return
	}
	s.low = ""
}

// SetLimit changes the limit, and reports whether it was another one. If the copies exceed the new one,
// those of the jobs that ended first are deleted.
func (s *Store) SetLimit(limit Limit) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.options.Limit == limit {
		return false
	}
	s.options.Limit, s.stat, s.failed, s.evictedMS = limit, time.Time{}, "", 0
	s.checkDisk()
	s.evict(nil)
	return true
}

// Fits reports whether to start a copy of an output of this length. It returns false if the limit is
// reached and copies of later jobs were already deleted. endedMS is when the job ended.
func (s *Store) Fits(endedMS int64, length int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkDisk()
	if s.low != "" {
		return false
	}
	return endedMS > s.evictedMS || s.bytes+min(length, s.perJob())+overhead <= s.limit
}

// Ended records when the job of a copy ended. After that, the copy may be deleted.
func (s *Store) Ended(job uint64, ms int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.copies[job]; h != nil && h.endedMS == 0 {
		h.endedMS = ms
	}
}

// Redate changes when the job of a copy has ended, after the time of the cluster was corrected.
func (s *Store) Redate(job uint64, ms int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.copies[job]
	if h == nil || h.endedMS == 0 {
		return
	}
	if ms < h.endedMS {
		s.evictedMS = min(s.evictedMS, ms)
	}
	h.endedMS = ms
}

// evict deletes the copies of the jobs that ended first until the limit is met, except for the copy
// in but; mu is held.
func (s *Store) evict(but *held) {
	if s.bytes <= s.limit {
		return
	}
	var ended []*held
	for _, h := range s.copies {
		if h.endedMS > 0 && h != but {
			ended = append(ended, h)
		}
	}
	slices.SortFunc(ended, func(a, b *held) int {
		return cmp.Or(cmp.Compare(a.endedMS, b.endedMS), cmp.Compare(a.key.Job, b.key.Job))
	})
	for _, h := range s.excessFirst(ended) {
		if s.bytes <= s.limit-s.limit/slack {
			break
		}
		s.remove(h)
		s.evictedMS = max(s.evictedMS, h.endedMS)
	}
}

// excessFirst moves the oldest copies to the front by which their users have more than a quarter of the
// limit, so that one user cannot displace the output of the others.
func (s *Store) excessFirst(ended []*held) []*held {
	if s.options.User == nil {
		return ended
	}
	users, bytes := map[*held]string{}, map[string]int64{}
	for job, h := range s.copies {
		users[h] = s.options.User(job)
		bytes[users[h]] += h.bytes
	}
	var first, rest []*held
	for _, h := range ended {
		if bytes[users[h]] > s.limit/4 {
			bytes[users[h]] -= h.bytes
			first = append(first, h)
		} else {
			rest = append(rest, h)
		}
	}
	return append(first, rest...)
}

// reserve reserves space for n more bytes of a copy.
func (s *Store) reserve(h *held, n int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.gone {
		return ErrNone
	}
	if s.checkDisk(); s.low != "" {
		return fmt.Errorf("%w: %s", ErrNoSpace, s.low)
	}
	h.bytes += n
	s.bytes += n
	if s.evict(h); s.bytes > s.limit {
		h.bytes -= n
		s.bytes -= n
		s.failed = fmt.Sprintf("the logs of running jobs use all %d MB of --output-copies. Raise that limit", s.limit>>20)
		return fmt.Errorf("%w: %s", ErrNoSpace, s.failed)
	}
	return nil
}
