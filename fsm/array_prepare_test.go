package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestLargeEntriesUsePreparedRowsAndGiveTheSameState(t *testing.T) {
	prepared, plain := arrayLog(t, 1), arrayLog(t, 1)
	for _, step := range []struct {
		body any
		rows int
	}{
		{seeds(2), 0},
		{seeds(preparedFrom), preparedFrom},
		{&command.JobKill{Job: 3, Array: true, Admin: true}, preparedFrom},
	} {
		prepared.m.Prepare(encode(t, command.Request{}, step.body))
		rows := 0
		var first *cell[model.Job]
		if cells := prepared.m.prepared.Load(); cells != nil {
			rows, first = len(*cells), (*cells)[0]
		}
		prepared.ok(step.body)
		plain.ok(step.body)
		if first != nil && prepared.job(3) != &first.row {
			t.Errorf("%T: the first member is not in a prepared row", step.body)
		}
		if left := len(prepared.m.work.jobs.spare); rows != step.rows || left != 0 || prepared.m.Digest() != plain.m.Digest() {
			t.Fatalf("%T: %d rows were prepared and %d are left; digest %s, want %s", step.body, rows, left, prepared.m.Digest(), plain.m.Digest())
		}
	}
}
