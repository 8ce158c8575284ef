package released

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/base"
)

func TestProgramsOfReleasedCommitsKeepWorking(t *testing.T) {
	root, err := base.Root()
	must(t, err)
	current, err := load(root)
	must(t, err)
	for _, promise := range []struct {
		commits func() ([]string, error)
		compare func(released, current *tree) ([]string, error)
		excuses string
	}{
		{base.Released, compare, excusesFile},
		{base.InterfacesOnly, compareInterfaces, interfaceExcusesFile},
	} {
		commits, err := promise.commits()
		must(t, err)
		text, err := os.ReadFile(filepath.Join(root, promise.excuses))
		must(t, err)
		excuses, err := parseExcuses(string(text))
		must(t, err)
		breaks := map[string][]string{}
		for _, commit := range commits {
			breaks[commit], err = promise.compare(checkout(t, commit), current)
			must(t, err)
		}
		if err := verdict(promise.excuses, breaks, excuses); err != nil {
			t.Error(err)
		}
	}
}

func TestAKindWithTooFewNamesIsAnError(t *testing.T) {
	empty := &tree{dir: t.TempDir()}
	for _, k := range kinds {
		if gone, err := k.gone(empty, empty); err == nil {
			t.Errorf("%s: a tree without code passes, with %q", k.name, gone)
		}
	}
	if _, err := goChanges(empty, empty); err == nil {
		t.Error("Go API: a tree without code passes")
	}
	repeats := kind{"verb", 3, func(*tree) ([]string, error) { return []string{"run", "ps", "run"}, nil }}
	if _, err := repeats.names(empty); err == nil {
		t.Error("two names pass where three are expected")
	}
}

func TestAnExcuseNeedsAReason(t *testing.T) {
	excuses, err := parseExcuses("# a comment\n\nfirst: changed  # a reason\n")
	if err != nil || !slices.Equal(excuses, []string{"first: changed"}) {
		t.Errorf("got %q, %v", excuses, err)
	}
	for _, text := range []string{"first: changed\n", "first: changed # \n"} {
		if _, err := parseExcuses(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestExcusesAndDifferencesMustMatch(t *testing.T) {
	breaks := map[string][]string{"old": {"alpha", "beta"}, "new": {"beta"}}
	for _, c := range []struct {
		excuses []string
		named   string // in the error; "": no error
	}{
		{[]string{"alpha", "beta"}, ""},
		{[]string{"beta"}, "alpha"},
		{[]string{"alpha", "bet"}, "beta"},
		{[]string{"alpha", "beta", "gamma"}, "gamma"},
	} {
		switch err := verdict(excusesFile, breaks, c.excuses); {
		case c.named == "":
			must(t, err)
		case err == nil || !strings.Contains(err.Error(), c.named) || !strings.Contains(err.Error(), excusesFile):
			t.Errorf("with the excuses %q: got %v, want an error that names %s and %s", c.excuses, err, c.named, excusesFile)
		}
	}
}

// checkout loads a commit, after some edits.
func checkout(t *testing.T, commit string, edits ...edit) *tree {
	t.Helper()
	dir := t.TempDir()
	must(t, base.Checkout(commit, dir))
	for _, e := range edits {
		must(t, e(dir))
	}
	loaded, err := load(dir)
	must(t, err)
	return loaded
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
