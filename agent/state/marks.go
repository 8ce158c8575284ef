package state

import (
	"slices"

	"rcd/agent/proc"
)

// The fence also has the marks of the jobs whose processes may be left on the
// host, so that a process counts as the remains of a job only if this agent has
// started the job: any user can give a process the variables of one.

// AddMark adds the mark of a job that is about to begin. It is on disk once Begin
// has returned for the job.
func (s *Store) AddMark(mark string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fence.Marks = append(slices.Clone(s.fence.Marks), proc.MarkID(mark))
}

// RemoveMark removes the mark of a job whose processes are known to be gone. It is
// written with the next change: a mark too many costs only one more search.
func (s *Store) RemoveMark(mark string) {
	gone := proc.MarkID(mark)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fence.Marks = slices.DeleteFunc(slices.Clone(s.fence.Marks), func(id string) bool { return id == gone })
}

// Marks returns the marks of the jobs that may have left processes, by proc.MarkID. Unless
// complete, there may be others, because the record is new. A record from before a reboot is complete:
// no process of its time is left.
func (s *Store) Marks() (marks []string, complete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fence.Marks, s.fence.Boot != ""
}

// UpdateMarks stores the result of a search through all processes, after which Marks
// is complete: the marks in gone have no process, those in found have one.
func (s *Store) UpdateMarks(boot string, gone, found []string) error {
	defer s.lockFence()()
	next := s.fence.clone()
	next.Boot = boot
	next.Marks = slices.DeleteFunc(slices.Clone(next.Marks), func(id string) bool { return slices.Contains(gone, id) })
	for _, id := range found {
		if !slices.Contains(next.Marks, id) {
			next.Marks = append(next.Marks, id)
		}
	}
	if next.Boot == s.fence.Boot && slices.Equal(next.Marks, s.fence.Marks) {
		return nil
	}
	s.fence = next
	return s.writeFence(next)
}
