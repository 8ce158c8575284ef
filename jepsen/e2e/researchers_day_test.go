package e2e

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"rcd/internal/testing/seed"
)

var daySteps = flag.Int("e2e.day-steps", 40, "number of actions in a researcher's day")

// dayProject has a training that replaces one model, adds another and appends to a shared log. A
// model contains the number of the step that wrote it. The evaluation prints the highest number.
const dayProject = `
echo 'mkdir -p out/$1/version_$2; echo $2 | tee out/$1/last.pt >out/$1/version_$2/model.ckpt; echo $2 >>out/train.log' >train.sh
echo '(echo 0; cat out/$1/last.pt out/$1/*/model.ckpt 2>&- || true) | sort -n | tail -1' >newest.sh`

// firstAdvice matches a refusal's first step: its label, and its flags or its command.
var firstAdvice = regexp.MustCompile(`(?m)^rc: .*\n +([^:]*): (?:add (--.*)|(.*))`)

// day is the state of TestAResearchersDay.
type day struct {
	colleague
	rand      *rand.Rand
	hasVolume bool
	step      int
	// trained has, for each run, the step of the last training, or 0 if the user has changed the run since.
	trained  map[string]int
	detached string // the last detached training
	refusals int
}

func TestAResearchersDay(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"without a volume", "with an output volume"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
			d := &day{colleague: u, rand: seed.Rand(t, uint64(i)), hasVolume: i == 1, trained: map[string]int{}}
			d.must(dayProject)
			if d.hasVolume {
				d.must("rc volume add out --outputs")
			}
			for d.step = 10; d.step < 10*(*daySteps+1) && !t.Failed(); d.step += 10 {
				d.act()
			}
			t.Logf("%d refusals in %d steps", d.refusals, *daySteps)
			if d.refusals == 0 {
				t.Error("nothing was refused, so no advice was tested")
			}
		})
	}
}

func (d *day) act() {
	run := []string{"base", "large"}[d.rand.IntN(2)]
	train := fmt.Sprintf(" sh train.sh %s %d", run, d.step)
	switch d.rand.IntN(12) {
	case 0:
		d.locally(train)
		d.trained[run] = 0
	case 1:
		d.locally("rm -rf out/" + run)
		d.trained[run] = 0
	case 2:
		d.submit("", train)
		d.trained[run] = d.step
	case 3, 4:
		d.detached = d.submit(" --detach", train)
		d.must("rc wait " + d.detached)
		d.trained[run] = d.step
	case 5:
		d.chain(train)
		d.trained[run] = d.step
	case 6:
		d.independently()
	default:
		if got, _ := strconv.Atoi(d.submit("", " sh newest.sh "+run)); got < d.trained[run] {
			d.c.t.Errorf("step %d evaluates the model of %s from step %d, want %d", d.step, run, got, d.trained[run])
		}
	}
}

func (d *day) locally(script string) {
	d.c.t.Helper()
	d.c.t.Logf("$ %s", script)
	d.must(script)
}

// chain continues the last detached training.
func (d *day) chain(train string) {
	flags := ""
	if d.detached != "" {
		flags = []string{" --from ", " --after "}[d.rand.IntN(2)] + d.detached
	}
	if d.rand.IntN(2) == 0 {
		d.submit(flags, train)
		return
	}
	d.detached = d.submit(" --detach"+flags, train)
	d.must("rc wait " + d.detached)
}

// independently does what must never cause a refusal.
func (d *day) independently() {
	d.submit("", " true")
	d.locally(fmt.Sprintf(`sh train.sh debug-%d %[1]d; echo "# %[1]d" >>train.sh
		rc run --each seed=1,2 sh train.sh sweep %[1]d{seed}
		for seed in 1 2 3; do rc wait $(rc run --detach sh train.sh seed-%[1]d-$seed $((%[1]d + seed))); done`, d.step))
}

// submit runs a job, and returns its output. After a refusal, it follows the first advice, and tries once more.
func (d *day) submit(flags, command string) string {
	t := d.c.t
	before := d.models()
	t.Logf("$ rc run%s%s", flags, command)
	out, err := d.try("rc run" + flags + command)
	if err == nil {
		d.wantNoRollback(before, d.models())
		return out
	}
	t.Log(err)
	advice := firstAdvice.FindStringSubmatch(strings.TrimPrefix(err.Error(), "exit status 2: "))
	if advice == nil {
		t.Fatalf("step %d has no advice", d.step)
	}
	d.refusals++
	label, moreFlags, script := advice[1], advice[2], advice[3]
	t.Log(d.must("exec 2>&1; " + script))
	after := d.models()
	for name, step := range before {
		if !d.isKept(after, name, step) {
			t.Errorf("step %d: the advice lost %s from step %d", d.step, name, step)
		}
	}
	if !d.hasVolume || !strings.Contains(label, "even if that is older") {
		d.wantNoRollback(before, after)
	}
	return d.must("rc run" + flags + " " + moreFlags + command)
}

// isKept reports whether a version of a model is in place, or somewhere below .rc.
func (d *day) isKept(models map[string]int, name string, step int) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(models)), func(other string) bool {
		return models[other] == step && strings.HasSuffix(other, name[strings.LastIndex(name, "out/"):])
	})
}

func (d *day) wantNoRollback(before, after map[string]int) {
	for name, step := range before {
		if strings.HasPrefix(name, "out/") && after[name] < step {
			d.c.t.Errorf("step %d: %s went back from step %d to %d", d.step, name, step, after[name])
		}
	}
}

// models returns the step that wrote each model in the project, including those that rc has set aside.
func (d *day) models() map[string]int {
	steps := map[string]int{}
	err := fs.WalkDir(os.DirFS(d.home), ".", func(name string, _ fs.DirEntry, err error) error {
		if extension := filepath.Ext(name); err != nil || (extension != ".pt" && extension != ".ckpt") {
			return err
		}
		text, err := os.ReadFile(filepath.Join(d.home, name))
		if err == nil {
			steps[name], err = strconv.Atoi(strings.TrimSpace(string(text)))
		}
		return err
	})
	if err != nil {
		d.c.t.Fatal(err)
	}
	return steps
}
