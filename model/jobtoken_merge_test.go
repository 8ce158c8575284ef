package model

import "testing"

func TestAJobTokenMayStartACommandWithMergedOutput(t *testing.T) {
	s := JobSpec{Kind: KindJob, Of: 1, Command: []string{"true"}, Merge: true}
	if err := s.CheckCommandOfJob(); err != nil {
		t.Error(err)
	}
}
