package tiers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var sample = catalog{
	"agent": {{name: "TestA", file: "a_test.go"}, {name: "TestSlow", file: "a_test.go"}, {name: "TestStorm", file: "a_test.go"}, {name: "TestKill", file: "a_test.go"},
		{name: "TestImage", file: "image_test.go"}, {name: "TestImageName", file: "image_test.go"}, {name: "TestDriver", file: "nvml_test.go", cgo: true},
		{name: "TestTimers", file: "a_test.go", virtual: true}},
	"e2e":  {{name: "TestLeader", file: "e_test.go"}, {name: "TestRest", file: "e_test.go"}, {name: "TestYears", file: "e_test.go"}},
	"wire": {{name: "TestW", file: "w_test.go"}},
}

const samplePlan = `# a comment
race agent
nice wire
quick e2e TestLeader
quick agent TestImageName
quick wire again RC_SEED=7
full e2e
full agent TestSlow # another one
	image_test.go
full agent TestStorm alone
full agent TestKill apart
long e2e TestYears -e2e.years=9
long e2e TestRest again -e2e.long
`

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func checkedPlan(t *testing.T, text string) (*plan, error) {
	t.Helper()
	p, err := readPlan(writeFile(t, "tiers", text))
	if err != nil {
		return nil, err
	}
	return p, p.check(sample)
}

func describe(runs []run) (lines []string) {
	for _, r := range runs {
		words := slices.Concat([]string{r.pkg}, r.tests, r.flags, r.env)
		for word, set := range map[string]bool{"alone": r.alone, "race": r.race, "nice": r.nice} {
			if set {
				words = append(words, word) // the sample never has two of them
			}
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return lines
}

func TestEachTestRunsInItsTier(t *testing.T) {
	for _, c := range []struct {
		tier tier
		race bool
		want []string
	}{
		{quick, true, []string{"e2e TestLeader", "agent TestA TestImageName TestTimers", "wire TestW nice", "wire TestW RC_SEED=7 nice"}},
		{full, true, []string{"e2e TestRest", "agent TestA TestSlow TestImage TestImageName TestDriver race", "agent TestTimers -test.cpu=1 race",
			"agent TestStorm alone", "agent TestKill"}},
		{full, false, []string{"e2e TestRest", "agent TestSlow TestImage", "agent TestStorm alone", "agent TestKill"}},
		{long, true, []string{"e2e TestYears -e2e.years=9", "e2e TestRest -e2e.long"}},
	} {
		for name, text := range map[string]string{"plain": samplePlan, "windows": "\uFEFF" + strings.ReplaceAll(samplePlan, "\n", "\r\n")} {
			t.Run(fmt.Sprint(c.tier, ",race=", c.race, ",", name), func(t *testing.T) {
				p, err := checkedPlan(t, text)
				if err != nil {
					t.Fatal(err)
				}
				if got := describe(p.runs(c.tier, sample, c.race)); !slices.Equal(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		}
	}
}

func TestAPlanThatWouldLoseATestIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"race agent\nfull agent TestRenamed":                   `tiers:2: agent has no test and no file of tests "TestRenamed"`,
		"race agent\nfull gone":                                `tiers:2: "gone" is not a package`,
		"race agent gone":                                      `"gone", which is not a package`,
		"race agent\nfull e2e TestRest\nlong e2e TestRest":     "tiers:3: TestRest is already assigned",
		"race agent\nfull e2e\nlong e2e":                       "tiers:3: e2e is already assigned",
		"race agent\nfull e2e TestRest\nTestYears TestLeader ": `tiers:3: "TestYears" is not quick`,
		"full":                              "tiers:1: a package is missing",
		"full e2e":                          "TestDriver of agent exists only with cgo",
		"race agent\nlong agent TestDriver": "TestDriver of agent exists only with cgo",
	} {
		if _, err := checkedPlan(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", text, err, want)
		}
	}
}

func TestTheCatalogHasWhatGoTestRuns(t *testing.T) {
	tests, err := testsInDir(filepath.Dir(writeFile(t, "a_test.go", `package a
func TestMain(m *testing.M) {}
func Test(t *testing.T) {}
func TestOne(t *testing.T) {}
func Test_two(t *testing.T) {}
func Testify() {}
func (s suite) TestMethod() {}
func FuzzThree(f *testing.F) {}
func BenchmarkFour(b *testing.B) {}
func ExampleCompiled() {}
func ExampleClient_Run() {
	// Output: text
}
`)))
	var got []string
	for _, test := range tests {
		got = append(got, test.name)
	}
	if want := []string{"Test", "TestOne", "Test_two", "FuzzThree", "ExampleClient_Run"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and error %v, want %q", got, err, want)
	}
}
