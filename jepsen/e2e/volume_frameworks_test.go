package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// printedFact returns the value in a line such as "= loss: 0.5".
func printedFact(t *testing.T, output, name string) string {
	t.Helper()
	found := regexp.MustCompile(`(?m)^= ` + name + `: (.+)`).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("the program printed no %s:\n%s", name, output)
	}
	return found[1]
}

// Each program has three commands. "train WIDTH" starts from scratch and overwrites the previous
// model, "resume" continues from the last checkpoint, and "inspect" loads the model and the metrics.
// The runs differ in width, so a mixture of their files does not load.
func TestAFrameworksCheckpointSurvivesTheNextRunAndCanBeRestored(t *testing.T) {
	for _, f := range []struct {
		name     string
		download string // the arguments of rc fetch
		backup   string // the files from which the program resumes
	}{
		{"trainer", "out/final out/checkpoint-4", "out/checkpoint-4"},
		{"lightning", "out/last.ckpt", "out/last.ckpt out/hparams.yaml"},
	} {
		t.Run(f.name, func(t *testing.T) {
			d := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1}).recipeDesk(t, "twice_"+f.name+".py")
			run := func(script string) string {
				t.Helper()
				t.Log("$", script)
				return d.runRecipe(script)
			}
			backup := t.TempDir()
			run("git init -q; echo /out >.gitignore; rc init; rc volume add out --outputs")
			first := printedFact(t, run("rc run python train.py train 64"), "model")
			run("rc fetch last " + f.download + "; cp -r --parents " + f.backup + " " + backup)

			secondLoss := printedFact(t, run("rc run python train.py train 72"), "loss")
			local := run("python train.py inspect")
			if got := printedFact(t, local, "model"); got != first {
				t.Errorf("after the second run, the download has %s, want %s", got, first)
			}
			if got := printedFact(t, local, "loss"); got != secondLoss {
				t.Errorf("the local metrics have the loss %s, want the second run's %s", got, secondLoss)
			}

			// The user tries the second model, and then returns to the first.
			run("rc fetch last " + f.download)
			if warning := run("rc run true 2>&1"); strings.Contains(warning, "rc volume sync") {
				t.Errorf("rc warns although the user has edited nothing:\n%s", warning)
			}
			refusal := run("cp -r " + backup + "/out .; ! rc run true 2>&1")
			t.Log(refusal)
			command := printedSync.FindString(refusal)
			if command == "" {
				t.Fatal("rc did not say that the job will not see the restored checkpoint")
			}
			run(command + " --yes")
			if got := printedFact(t, run("rc run python train.py resume"), "start"); got != first {
				t.Errorf("the job resumed from %s, want the restored %s", got, first)
			}
		})
	}
}
