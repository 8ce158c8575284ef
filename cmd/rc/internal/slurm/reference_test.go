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
	const generated = "## The subset\n\nThe rest of this page is generated from the code. After a change, run `./scripts/reference`.\n"
	current, err := os.ReadFile(filepath.Join(projectRoot, "docs", "reference", "slurm.md"))
	if err != nil {
		t.Fatal(err)
	}
	written, _, found := strings.Cut(string(current), generated)
	if !found {
		t.Fatalf("docs/reference/slurm.md lacks %q", generated)
	}
	page := written + generated +
		"\nrc offers these parts of six commands. The subset is closed: arrays on several hosts, `--begin`, MPI and `sacctmgr` stay refused.\n" +
		"\nThe states of a job are " + strings.Join(reachedStates(), ", ") + ".\n"
	for _, s := range subsets() {
		page += fmt.Sprintf("\n## %s\n\n```text\n%[1]s %s\n```\n\n%s\n", s.name, strings.Join(s.usage, "\n"+s.name+" "), s.summary)
		for _, note := range s.notes {
			page += "\n" + note + "\n"
		}
		page += "\n| option | effect |\n|---|---|\n"
		for _, r := range s.with(translated) {
			page += fmt.Sprintf("| `%s` | %s |\n", tableCell(r.spelling()), tableCell(r.text))
		}
		if names := longNames(s.with(ignored)); names != nil {
			page += "\nIgnored: " + ticked(names) + ".\n"
		}
		page += "\n| refused | instead |\n|---|---|\n"
		for rest := s.with(refused); len(rest) > 0; {
			text := rest[0].text
			same := slices.DeleteFunc(slices.Clone(rest), func(r rule) bool { return r.text != text })
			page += fmt.Sprintf("| %s | %s |\n", ticked(longNames(same)), tableCell(text))
			rest = slices.DeleteFunc(rest, func(r rule) bool { return r.text == text })
		}
	}
	page += "\n## Variables\n\nA script and its tasks get these, where they apply: " + ticked(variableNames()) + ".\n\n" +
		"Tasks also get `SLURM_STEP_ID`, `SLURM_STEP_NODELIST`, `SLURM_STEP_NUM_NODES`, `SLURM_STEP_NUM_TASKS`, `SLURM_STEP_TASKS_PER_NODE`, " +
		"`SLURM_STEP_GPUS`, `SLURM_GTIDS`, and the address of the host of `srun` in `SLURM_LAUNCH_NODE_IPADDR` and `SLURM_SRUN_COMM_HOST`.\n\n" +
		"`SLURM_CLUSTER_NAME` is always `rc`, and `HOSTNAME` is the name of the machine on which the script or the task runs. `SLURM_JOB_END_TIME` does not follow `rc extend`, " +
		"and is missing if no controller responds in the first 3 seconds of the job.\n\n" +
		"As in Slurm, `MASTER_ADDR` and `MASTER_PORT` are set only if you export them. `RC_MASTER_ADDR` and `RC_MASTER_PORT` have the " +
		"address of the first host and a free port. Unlike `rc run`, `sbatch` sets no `PET_*` variables, so `torchrun` has only the " +
		"options that you give it. To keep two jobs on one host apart, give it `--master-port=$RC_MASTER_PORT`. As an exception, a script gets `PET_MASTER_ADDR` or `PET_MASTER_PORT` if its text has that name.\n\n" +
		"If the host runs jobs as another account, `HOME` and `USER` belong to that account.\n\n" +
		"`TMPDIR` is always a writable directory, for the script and for the tasks on each host. As in Slurm, a missing directory is " +
		"created if its parent exists. If yours is not set or cannot be used, it is the `TMPDIR` of the host or the image, or else `/tmp`. " +
		"Other jobs may use the same directory, so create your own with `mktemp -d`.\n\n" +
		"If the name of the first host does not resolve, `srun` gives several tasks its address in `MASTER_ADDR`, for Lightning. " +
		"`TorchDistributedEnvironment` of submitit needs a name that resolves.\n\n" +
		"`sbatch` reads options from " + ticked(slices.Sorted(maps.Keys(sbatchVariables()))) + ". It names other `SBATCH_*` variables as ignored.\n"
	docs.Check(t, projectRoot, "slurm.md", page, *update)
}
