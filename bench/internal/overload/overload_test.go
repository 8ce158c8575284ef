package overload

import (
	"context"
	"errors"
	"io"
	"testing"
)

func TestOnlyAFailureOfThisBuildFailsARow(t *testing.T) {
	for _, failing := range []string{"new", "old"} {
		r := row{name: "row", measure: func(tr *trial, _ context.Context) error {
			tr.record("elections", float64(len(tr.column)), "")
			tr.goal("elections", 2, 0)
			if tr.programs == failing {
				return errors.New("no leader")
			}
			tr.record("recovery", 3, "s")
			return nil
		}}
		trials, err := r.run(t.Context(), Options{Programs: "new", Against: "old"}, io.Discard)
		if (err != nil) != (failing == "new") {
			t.Errorf("the %s build fails, and the row returns %v", failing, err)
		}
		const head = "| measurement | rc | other build |\n|---|---|---|\n| elections | 2 | 11 |\n"
		const goal = "- goal MISSED: elections is 2, goal at most 0\n"
		want := map[string]string{
			"new": head + "| recovery |  | 3 s |\n\n- rc: did not finish: no leader\n" + goal,
			"old": head + "| recovery | 3 s |  |\n\n- other build: did not finish: no leader\n" + goal,
		}[failing]
		if got := describe(trials); got != want {
			t.Errorf("the %s build fails:\n%s\nwant:\n%s", failing, got, want)
		}
	}
}
