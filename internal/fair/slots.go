package fair

import "sync"

// Slots limits what users do at the same time. It is safe for concurrent use.
type Slots struct {
	limit, most int64

	mu     sync.Mutex // guards the fields below
	total  int64
	byUser map[string]int64 // without zeros
}

// NewSlots returns slots with a limit. If most is not 0, the limit is reduced so that its reserve
// fits into that number.
func NewSlots(limit, most int) *Slots {
	s := &Slots{limit: int64(limit), most: Ceiling(int64(limit)), byUser: map[string]int64{}}
	if most > 0 && s.most > int64(most) {
		s.limit, s.most = max(int64(most)*4/5, 1), int64(most)
	}
	return s
}

// Acquire reports whether the user got a slot. The caller must then call Release.
func (s *Slots) Acquire(user string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total == s.most || !Admits(s.limit, s.total, s.byUser[user], 1) {
		return false
	}
	s.total++
	s.byUser[user]++
	return true
}

// Release returns a slot of the user.
func (s *Slots) Release(user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.byUser[user]--; s.byUser[user] == 0 {
		delete(s.byUser, user)
	}
}
