package slurm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"rcd/cmd/rc/internal/slurm/runner"
)

// testOnly runs sbatch --test-only on a script, without a cluster. flags are those of the rc run line before --cwd.
func testOnly(t *testing.T, script string, environ []string, args ...string) (flags, stderr string, ok bool) {
	t.Helper()
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME"} { // where a login would be
		t.Setenv(name, t.TempDir())
	}
	var out, messages bytes.Buffer
	c := &Call{Name: "sbatch", Args: append([]string{"--test-only"}, args...), Environ: environ, Stdin: strings.NewReader(script), Stdout: &out, Stderr: &messages}
	ok = c.Run(t.Context(), nil) == 0
	flags, _, _ = strings.Cut(strings.TrimPrefix(out.String(), "rc run --detach "), " --cwd ")
	return flags, messages.String(), ok
}

// translateOn returns what sbatch makes of options in a cluster with some devices: flags of rc run, the number of tasks
// and messages, or the problems.
func translateOn(t *testing.T, all inventory, options string) string {
	t.Helper()
	s := &sbatchSettings{subset: sbatchSubset()}
	parsed, words, err := getopt(s.subset.options(), strings.Fields("--no-requeue --wrap=x "+options), true)
	if err != nil {
		return err.Error()
	}
	r, err := (&Call{}).readSubmission(s, parsed, words)
	if err != nil {
		return err.Error()
	}
	if s.problems == nil {
		r.place(s, all)
	}
	if s.problems != nil {
		return fmt.Sprint("error: ", s.problems)
	}
	text, _, _ := strings.Cut(strings.TrimPrefix(r.runLine(), "rc run --detach --name wrap "), " --cwd ")
	if r.Tasks > 0 {
		text += fmt.Sprintf("; tasks: %d", r.Tasks)
	}
	return strings.Join(slices.Concat([]string{text}, s.ignored, r.notes), "; ")
}

// checkTranslations compares results. A wanted one that begins with "error: " must be a part of the problems.
func checkTranslations(t *testing.T, all inventory, cases [][2]string) {
	t.Helper()
	for _, c := range cases {
		got := translateOn(t, all, c[0])
		part, refused := strings.CutPrefix(c[1], "error: ")
		wrongError := refused && (!strings.HasPrefix(got, "error: ") || !strings.Contains(got, part))
		wrongResult := !refused && got != c[1]
		if wrongError || wrongResult {
			t.Errorf("%s:\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

// hostOf returns a slot and the GPUs of a host. All have the labels of the host.
func hostOf(name string, gpus int, model, vram string, labels ...string) (devices inventory) {
	for i := range gpus + 1 {
		d := deviceLabels{"host": name, "rcd_slot": "true"}
		if i > 0 {
			d = deviceLabels{"host": name, "model": model, "vram": vram, "vendor": "nvidia"}
		}
		for _, label := range labels {
			key, value, _ := strings.Cut(label, "=")
			d[key] = value
		}
		devices = append(devices, d)
	}
	return devices
}

func mixedCluster() inventory {
	return slices.Concat(
		hostOf("a1", 8, "NVIDIA A100-SXM4-80GB", "81920M", "partition=train", "ib=yes"),
		hostOf("a2", 8, "NVIDIA A100-SXM4-80GB", "81920M", "partition=train", "ib=yes"),
		hostOf("b", 4, "NVIDIA A100-PCIE-40GB", "40960M", "partition=train", "ib=no"),
		hostOf("c", 2, "NVIDIA GeForce RTX 3090", "24576M", "partition=Debug", "site=ams"),
		hostOf("d", 1, "NVIDIA A10", "23028M"),
		hostOf("e", 0, "", "", "partition=cpu"))
}

func TestValuesOfSbatchMeanWhatTheyDoInSlurm(t *testing.T) {
	checkTranslations(t, nil, [][2]string{
		{"-t 90", "--gpus 0 --max-runtime 1h30m"},
		{"-t 24:00", "--gpus 0 --max-runtime 24m"},
		{"-t 0:01", "--gpus 0 --max-runtime 1m"},
		{"-t 2:03:00", "--gpus 0 --max-runtime 2h3m"},
		{"-t 0-2", "--gpus 0 --max-runtime 2h"},
		{"-t 0-2:30", "--gpus 0 --max-runtime 2h30m"},
		{"-t 0-2:30:15", "--gpus 0 --max-runtime 2h31m"},
		{"-t 0 --mem=0", "--gpus 0"},
		{"-t unlimited --mem=0G", "--gpus 0"},
		{"-t 2h", "error: invalid time"},
		{"-t 1:2:3:4", "error: invalid time"},
		{"-t 4000000000-0", "error: 10 years"},
		{"--mem=4000", "--gpus 0 --mem 4000M"},
		{"--mem=64gb", "--gpus 0 --mem 64G"},
		{"--mem=1", "--gpus 0 --mem 16M"},
		{"--mem=1.5", "error: invalid size"},
		{"--mem=1G --mem-per-cpu=1G", "error: cannot be combined"},
		{"--signal=USR2@90", "--gpus 0 --grace-signal=USR2@1m30s"},
		{"--signal=b:sigterm", "--gpus 0 --grace-signal=TERM@1m"},
		{"--signal=10@0", "--gpus 0 --grace-signal=USR1@1s"},
		{"--signal=R:USR1", "error: only prefix"},
		{"--signal=NOSUCH@5", "error: unknown signal"},
		{"--requeue", "--gpus 0 --retries 5"},
		{"-a 7,0-2,1,10-21:5%2", "--gpus 0 --each array_task=0-2,7,10-20:5 --env 'SLURM_ARRAY_TASK_ID={array_task}' --at-once 2"},
		{"-a 0", "--gpus 0 --each array_task=0 --env 'SLURM_ARRAY_TASK_ID={array_task}'"},
		{"-a 3-1", "error: invalid indexes"},
		{"-a 1-5:0", "error: invalid indexes"},
		{"-a 0-10000", "error: at most 10000"},
		{"-d afterok:", "error: an ID is missing"},
		{"-d afterok:1?afterok:2", "error: one of several"},
		{"-d singleton", "error: afterany"},
		{"--mail-type=END,FAIL --mail-user=ann@example.org", "--gpus 0 --notify=ann"},
		{"--mail-type=all", "--gpus 0 --notify"},
		{"--mail-type=NONE --mail-user=ann", "--gpus 0"},
		{"--mail-user=ann", "--gpus 0; --mail-user (without --mail-type)"},
		{"--gres=gpu:1,tmp:10G", `error: remove "tmp:10G"`},
		{"--gres=gpu:a:1,gpu:b:1", "error: separate counts per GPU type"},
		{"--container-image=docker://nvcr.io#nvidia/pytorch:24.01 --container-mounts=/a,/b:/b/:ro",
			"--gpus 0 --image nvcr.io/nvidia/pytorch:24.01 --entrypoint '' --mount /a --mount /b:ro"},
		{"--container-image=./x.sqsh", "error: image files are not supported"},
		{"--container-image=x --container-mounts=/a:/b", "error: write /a:/a"},
		{"--container-mounts=/a", "error: add --container-image"},
		{"--sync=. -D ../x", "error: outside the --sync directory"},
	})
	d, err := parseDependency("afterok:1:2_3,afterany:4,5")
	if got := fmt.Sprint(d, err); got != "{[1 2_3] [4 5]} <nil>" {
		t.Errorf("dependencies: %s", got)
	}
}

func TestTasksAndGPUsDecideTheSizeOfAJob(t *testing.T) {
	checkTranslations(t, mixedCluster(), [][2]string{
		{"--gres=gpu", "--gpus 1"},
		{"--gres=gpu:0", "--gpus 0"},
		{"-n 4 -c 2 --mem-per-cpu=1G", "--gpus 0 --cpus 8 --mem 8G; tasks: 4"},
		{"-N 2 --gres=gpu:4", "--hosts 2 --gpus 4"},
		{"-N 2-4 --gpus-per-node=2 --tasks-per-node=2", "--hosts 2 --gpus 2; tasks: 4"},
		{"-N 2 -n 3 -c 4 --gres=gpu:1", "--hosts 2 --gpus 1 --cpus 8; tasks: 3"},
		{"-n 4 --ntasks-per-node=2 --gres=gpu:2", "--hosts 2 --gpus 2; tasks: 4"},
		{"-N 2 --gpus=8 --cpus-per-gpu=2 --mem-per-gpu=1G", "--hosts 2 --gpus 4 --cpus 8 --mem 4G"},
		{"--gpus=8", "--gpus 8"},
		{"--gpus=12", "--hosts 2 --gpus 6; no host has all the GPUs, so the job uses 2 hosts with 6 each; srun starts tasks on them"},
		{"-N 1-4 --gpus=16", "--hosts 2 --gpus 8"},
		{"--gpus=16 -n 1", "--gpus 16; tasks: 1"},
		{"--gpus=8 --gpus-per-node=4", "--hosts 2 --gpus 4"},
		{"--gpus=2 --ntasks-per-gpu=2", "--gpus 2; tasks: 4"},
		{"-n 4 --ntasks-per-gpu=2", "--gpus 2; tasks: 4"},
		{"--gpus=4 --gpus-per-task=2", "--gpus 4; tasks: 2"},
		{"-N 2 --ntasks-per-node=4 --gpus-per-task=1", "--hosts 2 --gpus 4; tasks: 8"},
		{"-N 2 -n 1 --gres=gpu:1", "--gpus 1; tasks: 1; the job has only 1 task, so it uses 1 host instead of 2"},
		{"--gres=gpu:1 --gpus-per-node=2", "--gpus 2; --gres (--gpus-per-node overrides it)"},
		{"--mem-per-gpu=1G", "--gpus 0; --mem-per-gpu (no GPU is requested)"},
		{"-N 2 --gpus=3", "error: divided evenly"},
		{"-N 1 -n 4 --ntasks-per-node=2", "error: do not fit"},
		{"-N 2", "error: without GPUs runs on one host"},
		{"-N 2 --gres=gpu:1 -a 1-2", "error: call sbatch in a loop"},

		{"--exclusive --gres=gpu:3", "--gpus 4 --select host=b"},
		{"--exclusive -N 2", "--hosts 2 --gpus 8"},
		{"--exclusive -p cpu", "--gpus 0 --select partition=cpu; --exclusive (no GPU is requested)"},
		{"--exclusive -N 3", "error: --exclusive needs 3 hosts"},
		{"--exclusive -N 30", "error: the cluster has 5"},
		{"-n 2 --gpus-per-task=1 --gpu-bind=none", "--gpus 2; tasks: 2"},
		{"--gpu-bind=closest", "error: only --gpu-bind=none is supported"},
		{"--exclusive=user", "error: write --exclusive"},
	})
}

func TestTypesAndFeaturesSelectByLabels(t *testing.T) {
	const large, small = "NVIDIA A100-SXM4-80GB", "NVIDIA A100-PCIE-40GB"
	checkTranslations(t, mixedCluster(), [][2]string{
		{"--gres=gpu:A100:2", "--gpus 2 --select 'model in (" + small + "," + large + ")'"},
		{"--gres=gpu:a100_80gb", "--gpus 1 --select 'model=" + large + "'"},
		{"--gpus=nvidia_a100-pcie-40gb:1", "--gpus 1 --select 'model=" + small + "'"},
		{"--gres=gpu:a10:1", "--gpus 1 --select 'model=NVIDIA A10'"},
		{"--gres=gpu:rtx3090:1", "--gpus 1 --select 'model=NVIDIA GeForce RTX 3090'"},
		{"--gres=gpu:3090:1", "--gpus 1 --select 'model=NVIDIA GeForce RTX 3090'"},
		{"--gres=gpu:h100:1", "error: NVIDIA A10, " + small},
		{"-G 1 -C 24gb", "--gpus 1 --select 'vram in (23028M,24576M)'"},
		{"-G 1 -C (a10|3090|h100)&AMS", "--gpus 1 --select 'model in (NVIDIA A10,NVIDIA GeForce RTX 3090),site=ams'"},
		{"-G 1 -C model=a10", "--gpus 1 --select 'model=NVIDIA A10'"},
		{"-G 1 -C ib", "--gpus 1 --select ib=yes"},
		{"-C a10|ams", "--gpus 0 --select 'host in (c,d)'"},
		{"-G 1 -C vram>=40G", "--gpus 1 --select 'vram>=40G'"},
		{"-C a10", "--gpus 0 --select host=d"},
		{"-G 1 -C a10&ib", "error: no GPU matches ib=yes together with model=NVIDIA A10"},
		{"-G 1 -C volta", "error: no device has the feature"},
		{"-G 1 -C [a100*2&a10*1]", "error: counts"},
		{"-G 1 -C a10|a100&ib", "error: nested"},
		{"-G 1 -p debug,train", "--gpus 1 --select 'partition in (Debug,train)'"},
		{"-p gpu", "error: use one of: Debug, cpu, train"},
		{"-G 1 -p cpu", "error: no GPU matches"},
		{"--gres=gpu:1 -w a[1-2]", "--hosts 2 --gpus 1 --select 'host in (a1,a2)'"},
		{"--gres=gpu:1 -N 2 -w b", "error: list all"},
		{"-w z", "error: choose from: a1, a2, b"},
		{"-x a[1-3]", "--gpus 0 --select 'host!=a1,host!=a2'; 1 host in --exclude that the cluster does not have"},
	})
	checkTranslations(t, hostOf("dev", 2, "", "80G", "simulated=true"), [][2]string{
		{"-p gpu --gres=gpu:a100:2 -C ib", "--gpus 2; --partition; the GPU type a100 (the GPUs are simulated); the feature ib (the GPUs are simulated)"},
	})
}

func TestDirectivesEndAtTheFirstCommandAndCanBeOverridden(t *testing.T) {
	const script = `#!/bin/bash
# a comment

#SBATCH -J first --no-req
#SBATCH	--job-name="it's # $HOME"\#2   # the user's name
##SBATCH -t 1
 #SBATCH -t 2
#SBATCH --cpus-per-t 3#comment
#SBATCH --mem 1G -A lab --qos=high
#PBS -l walltime=1
true
#SBATCH -t 3
`
	flags, stderr, _ := testOnly(t, script, nil)
	if want := `--name 'it'\''s # $HOME#2' --gpus 0 --cpus 3 --mem 1G`; flags != want {
		t.Errorf("got %s, want %s\n%s", flags, want, stderr)
	}
	first, _, _ := strings.Cut(stderr, "\n")
	for _, named := range []string{"line 7", "--account", "--qos", "#PBS", "line 12"} {
		if !strings.Contains(first, named) {
			t.Errorf("%q does not name %s", first, named)
		}
	}
	environ := []string{"SBATCH_JOB_NAME=variable", "SBATCH_TIMELIMIT=5", "SBATCH_REQUEUE=1", "SBATCH_WAIT=0", "SBATCH_RESERVATION=x"}
	flags, stderr, _ = testOnly(t, script, environ, "-t", "6", "--mem-per-cpu=2G")
	if want := "--name variable --gpus 0 --cpus 3 --mem 6G --max-runtime 6m --retries 5"; flags != want || !strings.Contains(stderr, "SBATCH_RESERVATION") {
		t.Errorf("got %s, want %s\n%s", flags, want, stderr)
	}
}

func TestAllProblemsOfAScriptAreReportedWithTheirLines(t *testing.T) {
	lines := [][2]string{
		{"--reservation=x", "rc hold"}, {"--nice", "rc change"}, {"--tiem=1", "did you mean --time"}, {"-t $LIMIT", "not expanded"},
		{"hetjob", "heterogeneous"}, {"-J two words", "quotes"}, {`-o "open`, "not closed"}, {"–mem=1G", `\u2013`}, {"--mem", "needs a value"},
	}
	script := "#!/bin/sh\n"
	for _, line := range lines {
		script += "#SBATCH " + line[0] + "\n"
	}
	_, stderr, ok := testOnly(t, script, nil, "--hold")
	messages := strings.Split(strings.TrimSpace(stderr), "\n")
	if ok || len(messages) != len(lines)+1 {
		t.Errorf("accepted: %v\n%s", ok, stderr)
	}
	for i, line := range lines {
		if !slices.ContainsFunc(messages, func(m string) bool {
			return strings.HasPrefix(m, fmt.Sprintf("sbatch: error: line %d: ", i+2)) && strings.Contains(m, line[1])
		}) {
			t.Errorf("no message for %s has %q:\n%s", line[0], line[1], stderr)
		}
	}
}

func TestAScriptThatCannotRunGetsTheCause(t *testing.T) {
	const good = "#!/bin/sh\ntrue\n"
	var wide []byte
	for _, unit := range utf16.Encode([]rune(good)) {
		wide = append(wide, byte(unit), 0)
	}
	var noise string // does not compress
	for i := range 5000 {
		sum := sha256.Sum256(fmt.Append(nil, i))
		noise += hex.EncodeToString(sum[:])
	}
	for _, c := range [][2]string{
		{" \n", "is empty"}, {"true\n", "#!/bin/bash"}, {"\n" + good, "before its #! line"}, {"#!\n", "no interpreter"},
		{"#!/bin/sh\rtrue\r", "(CR)"}, {"#!/bin/sh\n#SBATCH -J caf\xe9\n", "line 2: the byte 0xE9"},
		{"\xff\xfe" + string(wide) + "ls\n", "line 3: the file is UTF-16"},
		{"\xff\xfe" + string(wide) + "pwd\n", "line 3: the file is UTF-16"},
		{"#!/bin/sh\n#SBATCH -J a\r\n", "line 2: found a carriage return"},
		{string(wide), "save it as UTF-8"}, {"\x7fELF\x00", "--wrap"},
		{good + strings.Repeat("\n", maxScriptBytes), "4 MiB"}, {good + noise, "data in the script"},
	} {
		if _, stderr, ok := testOnly(t, c[0], nil); ok || !strings.Contains(stderr, c[1]) {
			t.Errorf("%.30q: accepted: %v, %q lacks %q", c[0], ok, stderr, c[1])
		}
	}
	if _, stderr, ok := testOnly(t, good, []string{"A=1", "BLOB=" + noise}); ok || !strings.Contains(stderr, "BLOB") {
		t.Errorf("a large environment: accepted: %v, %q", ok, stderr)
	}
}

func TestAScriptFromWindowsIsSubmittedLikeTheCleanFile(t *testing.T) {
	const clean = "#!/bin/sh\n#SBATCH -J größe\necho a \\\n  'b\rc'\n"
	const otherBytes = "#SBATCH -t 5 # caf\xe9\ncat <<E\n\uFEFFcaf\xe9 \uFFFD\x1a\nE\n"
	windows := strings.NewReplacer("\n", "\r\n").Replace
	wide, _ := binary.Append(nil, binary.BigEndian, utf16.Encode([]rune("\uFEFF"+windows(clean))))
	for saved, want := range map[string]string{
		"\uFEFF" + clean:                     clean,
		string(wide):                         clean,
		clean + "od -c <<E\na\r\nE\n":        clean + "od -c <<E\na\r\nE\n",
		windows(clean) + "ls\n":              clean + "ls\n",
		clean + otherBytes:                   clean + otherBytes,
		windows(clean + otherBytes):          clean + otherBytes,
		"\uFEFF" + windows(clean+otherBytes): clean + otherBytes,
	} {
		s := &sbatchSettings{subset: sbatchSubset()}
		r, err := (&Call{Stdin: strings.NewReader(saved)}).readSubmission(s, nil, nil)
		if err != nil || s.problems != nil || string(r.Script) != want || r.Name != "größe" {
			t.Errorf("%q: got %+v, %v, %v", saved, r, err, s.problems)
		}
	}
}

func TestAHostListFileIsText(t *testing.T) {
	file := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(file, []byte("\uFEFFb\r\na\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if hosts, err := readHostList(file); err != nil || !slices.Equal(hosts, []string{"a", "b"}) {
		t.Errorf("got %q, %v", hosts, err)
	}
	if err := os.Truncate(file, 100); err != nil {
		t.Fatal(err)
	}
	if hosts, err := readHostList(file); err == nil || !strings.Contains(err.Error(), "line 3") {
		t.Errorf("NUL bytes: got %q, %v", hosts, err)
	}
}

func TestCredentialsAndGPUsOfTheSubmitterAreNotPassedOn(t *testing.T) {
	environ := []string{"A=1", "B=2", "RC=3", "RC_TOKEN=x", "RCD_KEY=x", "SLURM_NTASKS=2", "SLURM_STEP_GPUS=0", "SLURMD_NODENAME=x", "CUDA_VISIBLE_DEVICES=0", "ROCR_VISIBLE_DEVICES=0"}
	for spec, want := range map[string]string{
		"ALL":                "[A=1 B=2 RC=3] []",
		"all,A=4,C='5,6'":    "[A=4 B=2 RC=3 C='5,6'] []",
		"B,MISSING,C=":       "[B=2 C=] []",
		"NONE":               "[] []",
		"A,RC_TOKEN,RCD_X=1": "[A=1] [RC_TOKEN in --export (set it in the script) RCD_X in --export (set it in the script)]",
	} {
		s, r := &sbatchSettings{subset: sbatchSubset()}, &submission{}
		s.add(fromCommandLine, "", []given{{"export", spec, true}})
		r.setEnvironment(s, environ)
		if got := fmt.Sprintf("%s %s", r.Env, s.ignored); got != want || r.ExportNone == strings.HasPrefix(strings.ToUpper(spec), "ALL") {
			t.Errorf("%s: got %s and ExportNone %v, want %s", spec, got, r.ExportNone, want)
		}
	}
	if _, _, err := runner.Exported(environ, "NONE,A"); err == nil {
		t.Error("NONE with a variable was accepted")
	}
}

func TestNoOptionOfSbatchIsSilentlyDropped(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("sub", 0o700); err != nil {
		t.Fatal(err)
	}
	values := map[string]string{
		"open-mode": "append", "sync": "sub", "export": "A=1", "gres": "gpu:2", "dependency": "afterok:1", "signal": "USR1", "mail-type": "ALL",
		"partition": "train", "constraint": "a10", "nodelist": "b", "exclude": "b", "container-mounts": "/a", "container-image": "x",
	}
	result := func(options ...given) string {
		s := &sbatchSettings{subset: sbatchSubset()}
		r, err := (&Call{}).readSubmission(s, append([]given{{"wrap", "x", true}, {"gres", "gpu:1", true}}, options...), nil)
		if err != nil {
			t.Fatal(err)
		}
		r.place(s, mixedCluster())
		return fmt.Sprint(r.Encode(), r.runLine(), r.dependency, s.ignored, s.problems)
	}
	plain := result()
	ofTheCall := []string{"parsable", "wait", "test-only", "help", "usage", "version"}
	for _, r := range sbatchSubset().rules {
		g := given{long: r.long}
		if r.argument == needsValue {
			if g.value, g.hasValue = values[r.long], true; g.value == "" {
				g.value = "2"
			}
		}
		got := result(g)
		switch {
		case r.treatment != translated && !strings.Contains(got, "--"+r.long):
			t.Errorf("--%s is not named", r.long)
		case r.treatment == refused && r.text == "":
			t.Errorf("--%s has no next step", r.long)
		case got == plain && r.long != "requeue" && !slices.Contains(ofTheCall, r.long): // --requeue is the default
			t.Errorf("--%s has no effect", r.long)
		}
	}
}

func TestOnlyVariablesOfSlurmThatDescribeAJobStayBehind(t *testing.T) {
	for _, name := range variableNames() {
		if !withheldVariable(name) {
			t.Errorf("a job would pass its %s to a job that it submits", name)
		}
	}
	for _, name := range []string{"SLURM_TMPDIR", "SLURM_JOB_SCRATCH", "SLURM_OVERLAP", "SLURM"} {
		if withheldVariable(name) {
			t.Errorf("%s stays behind", name)
		}
	}
}

func TestAJobHasTheCPUsOfItsRequestOrOfItsWholeHost(t *testing.T) {
	all := slices.Concat(hostOf("a", 8, "A", "1G", "cpus=64"), hostOf("b", 8, "B", "1G", "cpus=96"))
	for options, want := range map[string]int{
		"--exclusive --gres=gpu:8 -c4":  64,
		"--gres=gpu:2":                  1,
		"--gres=gpu:2 --cpus-per-gpu=3": 6,
		"--exclusive -w b":              96,
	} {
		s := &sbatchSettings{subset: sbatchSubset()}
		parsed, _, err := getopt(s.subset.options(), strings.Fields("--wrap=x "+options), true)
		if err != nil {
			t.Fatal(err)
		}
		r, err := (&Call{}).readSubmission(s, parsed, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.place(s, all)
		if r.CPUs != want {
			t.Errorf("%s: %d CPUs, want %d", options, r.CPUs, want)
		}
	}
}

func TestTheMemoryOfAnExclusiveJobCountsAllItsCPUsAndGPUs(t *testing.T) {
	all := slices.Concat(
		hostOf("a", 8, "A", "1G", "cpus=64", fmt.Sprint("mem_total_bytes=", int64(128<<30+5))),
		hostOf("small", 1, "B", "1G", "cpus=4", fmt.Sprint("mem_total_bytes=", int64(8<<30))))
	checkTranslations(t, all, [][2]string{
		{"--exclusive --gres=gpu:8 -c4 --mem-per-cpu=1G", "--gpus 8 --cpus 4 --mem 64G"},
		{"--exclusive --gres=gpu:8 -c4 --mem-per-cpu=4G", "--gpus 8 --cpus 4 --mem 124G"},
		{"--exclusive --gres=gpu:2 --mem-per-gpu=10G", "--gpus 8 --mem 80G"},
		{"--exclusive --gres=gpu:8 --mem=10G", "--gpus 8 --mem 10G"},
		{"--exclusive --gres=gpu:8", "--gpus 8"},
	})
}

// Scripts often print all SLURM_* variables, and other users can read rc logs. scancel refuses SLURM_CLUSTERS.
func TestTheTokenAndTheClustersOfSlurmStayBehind(t *testing.T) {
	var r submission
	r.setEnvironment(&sbatchSettings{}, []string{"SLURM_JWT=token", "SLURM_CLUSTERS=gpu", "SLURM_SITE=1"})
	if got := string(bytes.Join(r.Env, []byte(" "))); got != "SLURM_SITE=1" {
		t.Errorf("the job gets %s, want only SLURM_SITE", got)
	}
}
