package slurm

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/docs"
	"rcd/model"
)

var update = flag.Bool("update", false, "write the generated pages")

const projectRoot = "../../../.."

func ticked(words []string) string { return "`" + strings.Join(words, "`, `") + "`" }

func longNames(rules []rule) (names []string) {
	for _, r := range rules {
		names = append(names, "--"+r.long)
	}
	return names
}

// tableCell is docs.Cell for a text that has Markdown.
func tableCell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }

// variableNames returns the variables of a script for which all are set.
func variableNames() []string {
	b := &runner.Batch{Name: "a", User: "a", SubmitDir: "/", Tasks: 1, TasksPerNode: 1, CPUsPerTask: 1, GPUsPerTask: 1, GPUsPerNode: "1", ExportNone: true,
		SubmitHost: "a", GPUs: "1", MiBPerNode: 1, TasksPerGPU: 1, MiBPerCPU: 1, MiBPerGPU: 1, CPUsPerGPU: 1, ArrayStep: 1}
	host := map[string]string{"RC_JOB_ID": "j-1", "RC_DEVICE": "a:gpu0", "RC_ATTEMPT": "2", "CUDA_VISIBLE_DEVICES": "0", model.ArrayIDEnv: "a-1", model.EachEnv(runner.TaskAxis): "1"}
	names := slices.AppendSeq([]string{"SLURM_JOB_START_TIME", "SLURM_JOB_END_TIME"}, maps.Keys(b.SlurmVariables(host, []string{"a"})))
	return slices.Sorted(slices.Values(names))
}

// reachedStates returns the states that a job can have, with their short forms.
func reachedStates() (names []string) {
	for _, n := range stateNames[:slices.IndexFunc(stateNames, func(n stateName) bool { return n.long == stateNodeFail })+1] {
		names = append(names, fmt.Sprintf("%s (%s)", n.long, n.short))
	}
	return names
}

// To update the page: scripts/reference.
func TestReferenceOfTheSubset(t *testing.T) {
	const generated = "## Supported commands\n\nThe rest of this page is generated from the code. After a change, run `./scripts/reference`.\n"
	current, err := os.ReadFile(filepath.Join(projectRoot, "docs", "reference", "slurm.md"))
	if err != nil {
		t.Fatal(err)
	}
	written, _, found := strings.Cut(string(current), generated)
	if !found {
		t.Fatalf("docs/reference/slurm.md lacks %q", generated)
	}
	page := written + generated +
		"\nrc supports the six commands below. Multi-node job arrays, `--begin`, MPI and `sacctmgr` are not supported or planned.\n\n" +
		"Every command accepts `--help`, `--usage` and `--version` (`-V`). Except in `squeue`, `-h` also prints the help.\n\n" +
		"The commands report these job states:\n" + strings.Join(reachedStates(), ", ") + ".\n"
	for _, s := range subsets() {
		page += fmt.Sprintf("\n## %s\n\n%s\n\n```text\n%[1]s %[3]s\n```\n", s.name, s.summary, strings.Join(s.usage, "\n"+s.name+" "))
		for _, note := range s.notes {
			page += "\n" + note + "\n"
		}
		page += "\n| Option | Description |\n|---|---|\n"
		for _, r := range s.with(translated) {
			if r.long == "help" || r.long == "usage" || r.long == "version" {
				continue // described once for all commands
			}
			page += fmt.Sprintf("| `%s` | %s |\n", tableCell(r.spelling()), tableCell(r.text))
		}
		if names := longNames(s.with(ignored)); names != nil {
			page += "\n`" + s.name + "` accepts but ignores " + ticked(names) + ".\n"
		}
		page += "\n| Unsupported option | What to do instead |\n|---|---|\n"
		for rest := s.with(refused); len(rest) > 0; {
			text := rest[0].text
			same := slices.DeleteFunc(slices.Clone(rest), func(r rule) bool { return r.text != text })
			page += fmt.Sprintf("| %s | %s |\n", ticked(longNames(same)), tableCell(text))
			rest = slices.DeleteFunc(rest, func(r rule) bool { return r.text == text })
		}
	}
	page += "\n## Environment variables\n\n" +
		"rc sets these environment variables for a batch script and its tasks, where applicable:\n" +
		ticked(variableNames()) + ".\n\n" +
		"Tasks also receive `SLURM_STEP_ID`, `SLURM_STEP_NODELIST`, `SLURM_STEP_NUM_NODES`, `SLURM_STEP_NUM_TASKS`,\n" +
		"`SLURM_STEP_TASKS_PER_NODE`, `SLURM_STEP_GPUS` and `SLURM_GTIDS`. `SLURM_LAUNCH_NODE_IPADDR` and `SLURM_SRUN_COMM_HOST`\n" +
		"contain the address of the host that runs `srun`.\n\n" +
		"- `SLURM_CLUSTER_NAME` is always `rc`.\n" +
		"- `SLURM_JOB_END_TIME` is not updated by `rc extend`. The variable is unset if no controller responds in the job's first\n" +
		"  3 seconds.\n" +
		"- `HOSTNAME` is the name of the machine that runs the script or task.\n" +
		"- If the job runs in a different Unix account, `HOME` and `USER` refer to that account.\n" +
		"- `TMPDIR` is the job's private [temporary directory](variables.md#the-temporary-directory), which `srun` tasks share.\n" +
		"  Your own `TMPDIR` becomes its parent, unless `--export` gives `TMPDIR` a value. The path is the same on all hosts\n" +
		"  that use the same local parent. If the script sets `TMPDIR`, its tasks get that value wherever it is writable.\n\n" +
		"`sbatch` reads options from these environment variables, and ignores other `SBATCH_*` variables with a warning:\n" +
		ticked(slices.Sorted(maps.Keys(sbatchVariables()))) + ".\n\n" +
		"### Distributed training\n\n" +
		"`RC_MASTER_ADDR` and `RC_MASTER_PORT` contain the first host's address and a free port. To avoid port conflicts between\n" +
		"jobs, pass `--master-port=$RC_MASTER_PORT` to `torchrun`.\n\n" +
		"Unlike `rc run`, `sbatch` does not configure `torchrun` through `PET_*` environment variables. However, rc sets\n" +
		"`PET_MASTER_ADDR` or `PET_MASTER_PORT` if the script mentions that variable.\n\n" +
		"As in Slurm, `MASTER_ADDR` and `MASTER_PORT` are unset unless you export them.\n" +
		"As an exception, if the first host's name does not resolve, a\n" +
		"multi-task `srun` sets `MASTER_ADDR` to that host's address so that PyTorch Lightning can connect. submitit's\n" +
		"`TorchDistributedEnvironment` requires a hostname that resolves.\n"
	docs.Check(t, projectRoot, "slurm.md", page, *update)
}
