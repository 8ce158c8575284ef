package slurm

import (
	"fmt"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/slurm/layout"
)

// planOf plans a step in a job with three hosts, each with 4 CPUs and 2 GPUs. Words with NAME=VALUE are variables.
func planOf(line string) (layout.Plan, error) {
	table := srunSubset()
	options, words, err := getopt(table.options(), strings.Fields(line), false)
	if err != nil {
		return layout.Plan{}, err
	}
	r, err := readStepRequest(table, options, (&Call{Environ: words}).getenv)
	if err != nil {
		return layout.Plan{}, err
	}
	return r.Shape.Plan(layout.Job{Hosts: []string{"a", "b", "c"}, GPUs: 2, CPUs: 4})
}

func TestTasksAreDistributedAsBySlurm(t *testing.T) {
	for line, want := range map[string]string{
		"":                        "a[0] b[1] c[2]",
		"-n 7":                    "a[0 1 2] b[3 4] c[5 6]",
		"-n 5 -m cyclic:block":    "a[0 3] b[1 4] c[2]",
		"-n 2":                    "a[0] b[1]",
		"-N 2-9":                  "a[0] b[1] c[2]",
		"-N 2 --tasks-per-node 2": "a[0 1] b[2 3]",
		"-n1 -w c":                "c[0]",
		"-N2 -w c":                "a[0] c[1]",
		"-N1 -w c,b":              "b[0]",
		"-x a":                    "b[0] c[1]",
		"-N1 -r1":                 "b[0]",
		"-N1 -n5 -O":              "a[0 1 2 3 4]",

		"-N1 SLURM_NTASKS=3 SLURM_NTASKS_PER_NODE=1":    "a[0 1 2]",
		"SLURM_JOB_NUM_NODES=2 SLURM_NTASKS_PER_NODE=2": "a[0 1] b[2 3]",
		"-N1 --ntasks-per-node=1 SLURM_NTASKS=2":        "a[0 1] and a warning",
		"-N1 -n4 SLURM_CPUS_PER_TASK=4":                 "a[0 1 2 3]",
		"-N1 -n2 SLURM_GPUS_PER_TASK=1":                 "a[0 1]+2",
		"-N1 -n2 --gres=gpu SLURM_GPUS_PER_TASK=1":      "a[0 1]+1",
		"-N2 --gpus=a100:3":                             "a[0]+2 b[1]+1",

		"-n 13":                     "need 5 CPUs",
		"-N1 -n2 -c3":               "need 6 CPUs",
		"-N1 -n513 -O":              "512 tasks",
		"-N1 -n3 --gpus-per-task=1": "need 3 GPUs",
		"-N4":                       "needs 4 hosts",
		"-x a,b,c":                  "can use only 0",
		"-r 3":                      "can use only 0",
		"-w d":                      `"d" is not one of the job's hosts`,
		"-w a -x a":                 "remove it from one",
		"SLURM_NTASKS=many":         "invalid variable SLURM_NTASKS",
		"--mpi=pmix":                "MPI is not supported",
		"--pty":                     "rc exec --tty",
	} {
		p, err := planOf(line)
		if err != nil {
			if strings.Contains(want, "[") || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", line, err, want)
			}
			continue
		}
		var parts []string
		for i, rank := range p.Choose(func(int) layout.Room {
			return layout.Room{CPUs: layout.FirstPositions(4), GPUs: layout.FirstPositions(2)}
		}) {
			part := fmt.Sprintf("%c%v", 'a'+rank, p.Parts[i].Tasks)
			if p.Bound {
				part += fmt.Sprintf("+%d", p.Parts[i].GPUs)
			}
			parts = append(parts, part)
		}
		if p.Warning != "" {
			parts = append(parts, "and a warning")
		}
		if got := strings.Join(parts, " "); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestAStepPrefersIdleHostsAndWaitsForFullOnes(t *testing.T) {
	freeCPUs := []int{1, 0, 4}
	for line, want := range map[string]string{"-n1": "[2]", "-n2": "[0 2]", "-n3": "[]", "-n1 -w b": "[]", "-n1 -w a": "[0]", "-n2 -c2": "[]"} {
		p, err := planOf(line + " --exact --gres=none")
		got := fmt.Sprint(p.Choose(func(rank int) layout.Room { return layout.Room{CPUs: layout.FirstPositions(freeCPUs[rank])} }))
		if err != nil || got != want {
			t.Errorf("%s: got %s, %v, want %s", line, got, err, want)
		}
	}
}

func TestAStepTakesAllOfItsHostUnlessItRequestsAPart(t *testing.T) {
	for line, want := range map[string]string{
		"":                              "4 CPUs, 2 GPUs",
		"--exclusive":                   "1 CPUs, 2 GPUs",
		"-c2 --gres=none":               "2 CPUs, 0 GPUs",
		"-c2 --whole --gpus=1":          "4 CPUs, 1 GPUs",
		"--exact SLURM_GPUS_PER_TASK=1": "1 CPUs, 1 GPUs",
	} {
		p, err := planOf("-n1 " + line)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%d CPUs, %d GPUs", p.Parts[0].CPUs, p.Parts[0].GPUs); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestEachOptionOfSrunIsTranslatedNamedOrRefused(t *testing.T) {
	table, seen := srunSubset(), map[string]bool{}
	for _, rule := range table.rules {
		short := "-" + string(rule.short)
		if seen[rule.long] || (rule.short != 0 && seen[short]) {
			t.Errorf("--%s or its letter is listed twice", rule.long)
		}
		seen[rule.long], seen[short] = true, true
		if rule.long == "help" || rule.long == "usage" || rule.long == "version" {
			continue
		}
		r, err := readStepRequest(table, []given{{rule.long, "1", true}}, new(Call).getenv) // panics without a translation
		notRefused := rule.treatment == refused && (err == nil || rule.text == "")
		notReported := rule.treatment == ignored && len(r.ignored) != 1
		if notRefused || notReported {
			t.Errorf("--%s is dropped", rule.long)
		}
	}
}

func TestSrunNamesATypeOfGPUAsIgnored(t *testing.T) {
	for o, want := range map[given]int{{"gres", "gpu:a100:1", true}: 1, {"gpus-per-task", "a100:1", true}: 1, {"gres", "gpu:1", true}: 0} {
		r, err := readStepRequest(srunSubset(), []given{o}, new(Call).getenv)
		if err != nil || strings.Count(strings.Join(r.ignored, " "), "a100") != want || len(r.ignored) != want {
			t.Errorf("--%s=%s: got %+v, %v", o.long, o.value, r, err)
		}
	}
}

func TestOutsideOfAJobSrunTranslatesOptionsAsSbatchDoes(t *testing.T) {
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME"} { // where a login would be
		t.Setenv(name, t.TempDir())
	}
	for _, c := range []struct {
		line, variables string
		code            int
		want            string
	}{
		{"--test-only --gres=gpu:2 -t 10 --mem 8G python a&b", "", 0, "rc run --name python --gpus 2 --mem 8G --max-runtime 10m --cwd "},
		{"--test-only -t 5 a", "SLURM_GRES=gpu:3 SLURM_TIMELIMIT=9 SBATCH_JOB_NAME=b", 0, "rc run --name a --gpus 3 --max-runtime 5m "},
		{"--test-only -G1 --pty bash", "", 0, "rc run --tty --name bash --gpus 1 "},
		{"--test-only -l -v --mem-bind=local -A lab true", "", 0, "ignored: --verbose, --mem-bind, --account\n"},
		{"--jobid 7 --pty bash -l", "", 1, "rc exec --tty j-7 -- bash -l\n"},
		{"true", "SLURM_JOB_ID=7", 1, "rc exec j-7 -- true\n"},
		{"--begin=now true", "", 1, "submit later"},
		{"--bcast true", "", 1, "--bcast is not supported"},
		{"--mpi=pmix true", "", 1, "MPI is not supported"},
	} {
		var out strings.Builder
		call := &Call{Name: "srun", Args: strings.Fields(c.line), Environ: strings.Fields(c.variables), Stdout: &out, Stderr: &out}
		if code := call.Run(t.Context(), nil); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: exit code %d:\n%swant %d and %s", c.line, code, &out, c.code, c.want)
		}
	}
}

func TestSrunDoesNotPassASecondPartToTheFirstProgram(t *testing.T) {
	if _, stderr, code := runQuery(t, "srun -n1 learner : -n4 actor"); code != 1 || !strings.Contains(stderr, "heterogeneous") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
