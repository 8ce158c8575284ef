package same

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"rcd/internal/testing/frameworks"
	"rcd/internal/testing/tiers"
	"rcd/jepsen/e2e"
)

func TestMain(m *testing.M) { os.Exit(tiers.Run(m)) }

func TestScenariosEndAsOnALaptop(t *testing.T) {
	frameworks.Dir(t) // skips before the build
	bin, err := e2e.Build(t.TempDir())
	must(t, err)
	t.Setenv("PATH", filepath.Dir(bin.RC)+":"+os.Getenv("PATH"))
	scenarios, err := os.ReadDir("testdata")
	must(t, err)
	for _, dir := range scenarios {
		t.Run(dir.Name(), func(t *testing.T) {
			scenario := os.DirFS(filepath.Join("testdata", dir.Name()))
			local := playLocally(t, scenario)
			listed := differences[dir.Name()]
			output := playThroughRC(t, scenario, bin, "", cmp.Or(listed, &difference{}).then)
			remote := factsOf(output)
			if err := compare(local, remote, listed); err != nil {
				t.Fatalf("%v\nlocally:    %#v\nthrough rc: %#v", err, local, remote)
			}
			if listed != nil && listed.advised {
				advice := regexp.MustCompile(`echo .* >> .rcignore`).FindString(output)
				if remote = factsOf(playThroughRC(t, scenario, bin, advice, "")); !slices.Equal(local, remote) {
					t.Fatalf("after %q\nlocally:    %#v\nthrough rc: %#v", advice, local, remote)
				}
			} else if listed != nil { // the tier's report lists each skip, and does not count it as passed
				t.Skip("it differs as listed:", listed.reason)
			}
		})
	}
}

var (
	errUnlisted = errors.New("the scenario differs, but differences_test.go does not list it")
	errCured    = errors.New("the scenario is the same now; remove it from differences_test.go")
	errChanged  = errors.New("the scenario differs in another way than differences_test.go says")
)

// compare checks the facts of both sides against the scenario's entry in the list, which may be nil.
func compare(local, remote []string, listed *difference) error {
	switch same := slices.Equal(local, remote); {
	case listed == nil && same:
		return nil
	case listed == nil:
		return errUnlisted
	case same:
		return errCured
	case !slices.Equal(remote, listed.facts):
		return fmt.Errorf("%w\nlisted:     %#v", errChanged, listed.facts)
	}
	return nil
}

func TestAListThatIsWrongInEitherDirectionFails(t *testing.T) {
	listed := &difference{facts: []string{"step 10"}}
	for _, c := range []struct {
		output string
		listed *difference
		want   error
	}{
		{"noise\n= step 20\n", nil, nil},
		{"= step 10\n", listed, nil},
		{"= step 10\n", nil, errUnlisted},
		{"", nil, errUnlisted},
		{"= step 20\n", listed, errCured},
		{"= failed: python\n= step 10\n", listed, errChanged},
	} {
		if got := compare([]string{"step 20"}, factsOf(c.output), c.listed); !errors.Is(got, c.want) {
			t.Errorf("%q, listed as %v: got %v, want %v", c.output, c.listed, got, c.want)
		}
	}
}

func TestEachDifferenceHasAScenarioAndAReason(t *testing.T) {
	for name, d := range differences {
		if _, err := os.Stat(filepath.Join("testdata", name, "steps.sh")); err != nil {
			t.Error(err)
		}
		if d.reason == "" {
			t.Errorf("%s has no reason", name)
		}
	}
}
