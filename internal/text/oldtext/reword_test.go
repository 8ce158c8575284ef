package oldtext

import "testing"

func TestRewordChangesOnlyTheWordsOfRC(t *testing.T) {
	for stored, want := range map[string]string{
		"killed by admin override (as olga)":                "killed by olga (administrator)",
		"released by force by admin override":               "released by force by an administrator",
		"cancelled (killed by admin override (as olga))":    "cancelled (killed by olga (administrator))",
		`killed by admin override (as olga (ops)): "a (b)"`: `killed by olga (ops) (administrator): "a (b)"`,
		`killed by ann: "by admin override (as olga)"`:      `killed by ann: "by admin override (as olga)"`,
		"not started: write fence: input/output error":      "not started: the host cannot write to its data directory: input/output error",
	} {
		if got := Reword(stored); got != want {
			t.Errorf("%q is shown as %q, want %q", stored, got, want)
		}
	}
}

func TestStepsAboutResultsDoNotRepeatTheJob(t *testing.T) {
	for stored, want := range map[string]string{
		"ann's job j-1: its results are stored":                    "results stored",
		"j-1 of ann: its results are stored":                       "j-1 of ann: its results are stored",
		"ann's job j-1: only the controllers keep its results now": "box no longer keeps a copy of the results",
		"ann's job j-1: it has no results to store":                "it has no results to store",
	} {
		if got := ResultsStep(stored, "j-1", "box"); got != want {
			t.Errorf("%q is shown as %q, want %q", stored, got, want)
		}
	}
}
