package slurm

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/foreign"
	"rcd/model"
	"rcd/wire"
)

// runQuery runs a command that needs no cluster.
func runQuery(t *testing.T, line string, environ ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs strings.Builder
	words := strings.Split(line, " ")
	c := &Call{Name: words[0], Args: words[1:], Environ: environ, Stdout: &out, Stderr: &errs, Context: "none"}
	c.Environ = append(c.Environ, "RC_CONFIG="+filepath.Join(t.TempDir(), "config.yaml"))
	code = c.Run(t.Context(), nil)
	return out.String(), errs.String(), code
}

func TestEachEndOfAJobHasAStateAndAnExitCode(t *testing.T) {
	const none = -2
	for _, c := range []struct {
		end    model.EndKind
		exit   int
		origin model.Origin
		want   string
	}{
		{model.EndExited, 0, model.OriginJob, "CD 0:0"},
		{model.EndExited, 200, model.OriginJob, "F 200:0"},
		{model.EndExited, 1, model.OriginDevice, "NF 1:0"},
		{model.EndSignaled, 137, model.OriginJob, "F 0:9"},
		{model.EndOutOfMemory, 137, model.OriginHost, "F 0:9"},
		{model.EndStartFailed, -1, model.OriginJob, "F 1:0"},
		{model.EndTimedOut, 143, model.OriginAgent, "TO 0:15"},
		{model.EndTimedOut, 0, model.OriginAgent, "TO 0:0"},
		{model.EndKilled, 143, model.OriginUser, "CA 0:15"},
		{model.EndKilled, 0, model.OriginHost, "NF 1:0"},
		{model.EndCancelled, none, model.OriginUser, "CA 0:0"},
		{model.EndDependency, none, model.OriginJob, "CA 0:0"},
		{model.EndPreempted, 137, model.OriginAgent, "CA 0:9"},
		{model.EndHostLost, none, model.OriginHost, "NF 1:0"},
		{model.EndSupervisorDied, none, model.OriginAgent, "NF 1:0"},
	} {
		j := &wire.Job{State: c.end.State(new(int32(c.exit))).String(), Code: c.end.String(), Origin: c.origin.String()}
		if c.exit != none {
			j.ExitCode = &c.exit
		}
		if r := recordOf(j, false); r.state.short()+" "+r.exitCode != c.want {
			t.Errorf("%s with %d by %s: %s %s, want %s", c.end, c.exit, c.origin, r.state.short(), r.exitCode, c.want)
		}
	}
}

var queryNow = time.Date(2030, 1, 2, 12, 0, 0, 0, time.Local)

// queryRecords returns a running job on two hosts, a pending one, and an array with a failed member.
func queryRecords() []jobRecord {
	started := queryNow.Add(-26*time.Hour - 3*time.Second)
	first := wire.Job{ID: "j-1", Name: "pretraining", Submitter: "ann@laptop", State: "running", DeviceID: "b:gpu0,b:gpu1", Hosts: 2, StartedAt: &started}
	records := []jobRecord{
		recordOfView(&wire.JobView{Job: first, Ranks: []wire.Job{first, {DeviceID: "a:gpu0"}}}),
		recordOf(&wire.Job{
			ID: "j-3", Command: []string{"/bin/ü\n"}, Submitter: "bob", State: "queued", Gates: []string{"after"},
			DeviceID: "a:gpu0", StartedAt: &started, Selector: "vram,partition in (a,b),host=a",
		}, false),
	}
	for i, task := range []uint64{0, 7, 2, 3, 4} {
		j := &wire.Job{ID: model.JobID(uint64(4 + i)), Name: "sweep", Submitter: "bob", State: "queued"}
		if i == 0 {
			j.State, j.Code, j.ExitCode, j.DeviceID = "failed", "exited", new(3), "a:gpu1"
			j.StartedAt, j.FinishedAt = &started, new(started.Add(65*time.Second))
		}
		r := recordOf(j, true)
		r.array, r.task, r.atOnce = 4, task, 2
		records = append(records, r)
	}
	return foldPending(records)
}

func TestSqueueHasTheColumnsOfSlurm(t *testing.T) {
	for format, want := range map[string]string{
		squeueDefaultFormat: `
             JOBID PARTITION     NAME     USER ST       TIME  NODES NODELIST(REASON)
                 1   default pretrain ann@lapt  R 1-02:00:03      2 b,a
                 3       a,b       ü       bob PD       0:00      1 (Dependency)
               4_0   default    sweep      bob  F       1:05      1 (NonZeroExitCode)
       4_[2-4,7%2]   default    sweep      bob PD       0:00      1 (Resources)
`,
		"<%3T|%6N|%A %F %K>%%": `
<STA|NODELI|JOBID ARRAY_JOB_ID ARRAY_TASK_ID>%
<RUN|b,a   |1 1 N/A>%
<PEN|      |3 3 N/A>%
<FAI|a     |4 4 0>%
<PEN|      |4 4 2-4,7%2>%
`,
	} {
		columns, err := parseSqueueFormat(format)
		var out strings.Builder
		if err == nil {
			err = printSqueue(&out, columns, true, queryRecords(), queryNow)
		}
		if err != nil || "\n"+out.String() != want {
			t.Errorf("%s: %v\n%s", format, err, &out)
		}
	}
}

func TestSacctHasTheColumnsOfSlurm(t *testing.T) {
	for _, c := range []struct {
		format string
		table  sacctTable
		want   []string
	}{
		{"JobID,State,NodeList", sacctTable{header: true, parsable: true, delimiter: "|"}, []string{
			"JobID|State|NodeList", "1|RUNNING|b,a", "3|PENDING|None assigned", "4_0|FAILED|a", "4_[2-4,7%2]|PENDING|None assigned",
		}},
		{"exit,ELAPSED", sacctTable{parsable: true, closed: true, delimiter: ";"}, []string{
			"0:0;1-02:00:03;", "0:0;00:00:00;", "3:0;00:01:05;", "0:0;00:00:00;",
		}},
		{"jobid,jobname,state%-7", sacctTable{header: true}, []string{
			"JobID           JobName State   ", "------------ ---------- ------- ", "1            pretraini+ RUNNING ",
			"3                    ü  PENDING ", "4_0               sweep FAILED  ", "4_[2-4,7%2]       sweep PENDING ",
		}},
	} {
		var out strings.Builder
		var err error
		if c.table.columns, err = parseSacctFormat(c.format); err == nil {
			err = c.table.print(&out, queryRecords(), queryNow)
		}
		if err != nil || out.String() != strings.Join(c.want, "\n")+"\n" {
			t.Errorf("%s: %v\n%s", c.format, err, &out)
		}
	}
}

func TestJobIDsNameJobsAndMembers(t *testing.T) {
	refs, err := parseJobRefs("12,12_3", "7_[1-3,9%2],8_*")
	if got := fmt.Sprint(refs); err != nil || got != "[{12 12 []} {12_3 12 [{3 3}]} {7_[1-3,9%2] 7 [{1 3} {9 9}]} {8_* 8 []}]" {
		t.Errorf("%s, %v", got, err)
	}
	for _, bad := range []string{"", "0", "x", "-1", "j-1", "1_", "1_[]", "1_[2", "1_[3-2]", "1.0", "1+0"} {
		if _, err := parseJobRefs(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func TestYourLoginNameSelectsOnlyYourOwnJobs(t *testing.T) {
	c := &Call{Environ: []string{"USER=ubuntu"}}
	for users, want := range map[string]string{"ubuntu": "ann", "bob": "bob bob@far", "ubuntu,bob@far": "ann bob@far"} {
		var s jobSelection
		if err := s.add(c, given{"user", users, true}); err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc([]string{"ann", "ubuntu", "ubuntu@far", "bob", "bob@far", "bobby"}, func(name string) bool { return !s.hasUser(name, "ann") })
		if strings.Join(got, " ") != want {
			t.Errorf("-u %s selects %q, want %s", users, got, want)
		}
	}
}

func TestAPartitionSelectsTheJobsThatSbatchHasPutThere(t *testing.T) {
	slot := deviceLabels{"host": "a", model.SlotLabel: "true"}
	for want, devices := range map[string]inventory{
		"0 1 2 3 4": {{"host": "a"}, slot},
		"1 2 4":     {{"host": "a", "partition": "Big"}, slot},
		"1 2":       {{"host": "a", model.SlotLabel: "true", "partition": "Big"}},
	} {
		var got []string
		for i, selector := range []string{"vram", "partition=Big,vram", "partition in (small,Big)", "partition=bigger", "host=a"} {
			if r := recordOf(&wire.Job{Selector: selector}, false); partitionFilter([]string{"big"}, devices)(&r) {
				got = append(got, fmt.Sprint(i))
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%v: %s, want %s", devices, got, want)
		}
	}
}

func TestQueriesRefuseBadInputBeforeTheyConnect(t *testing.T) {
	for line, want := range map[string]string{
		"squeue -o %.9q":       `the field "%.9q" is not supported; use %i`,
		"squeue -o %all":       `"%all"`,
		"squeue -o %i%":        `"%"`,
		"squeue -t R,nosuch":   `invalid job state "nosuch"`,
		"squeue --start":       "--start is not supported; rc ps",
		"squeue 12":            "specify jobs with -j",
		"sacct -o MaxRSS":      "rc describe",
		"sacct -o State%x":     "invalid width",
		"sacct -S yesterday":   "invalid --starttime",
		"sacct -E 2026-01-01":  "only the value now",
		"sacct -M other":       "only the value all",
		"scancel":              "no job given",
		"scancel -Q":           "no job given",
		"scancel ":             `invalid job id ""`,
		"scancel -u ":          "--user has an empty value",
		"scancel 12.0":         "steps have no IDs",
		"scancel 12 -s USR1":   "--signal is not supported",
		"scontrol show step 1": `"show step" is not supported; use squeue -j`,
		"scontrol requeuehold": "cannot be held",
		"scontrol show":        "only show job, show hostnames and requeue",
		"scontrol show hostn":  "the host list is empty",
		"scontrol requeue":     "no job given",
		"sinfo -N":             "use rc devices",
	} {
		name, _, _ := strings.Cut(line, " ")
		if stdout, stderr, code := runQuery(t, line); code != 1 || stdout != "" || !strings.HasPrefix(stderr, name+": error: ") || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %q, %q; want %q", line, code, stdout, stderr, want)
		}
	}
	for _, name := range absentNames {
		if c, ok := Find([]string{"/bin/" + name}); !ok || foreign.Command("", c.Name) == "" {
			t.Errorf("%s has no advice", name)
		}
	}
}

func TestNoOptionOfAQueryIsDroppedSilently(t *testing.T) {
	for _, s := range []subset{squeueSubset(), sacctSubset(), scancelSubset(), scontrolSubset()} {
		for _, r := range s.rules {
			line := s.name + " --" + r.long
			if r.argument == needsValue {
				line += "=1"
			}
			stdout, stderr, _ := runQuery(t, line) // an option that a command does not handle panics
			if named := strings.Contains(stderr, "ignored: --"+r.long) || strings.Contains(stderr, "--"+r.long+" is not supported; "); named == (r.treatment == translated) {
				t.Errorf("%s: %q", line, stderr)
			}
			for line := range strings.SplitSeq(stdout, "\n") {
				if len(line) > 80 {
					t.Errorf("%s prints the long line %q", s.name, line)
				}
			}
		}
	}
}

func TestLinksLeadToThePathOfRcThatAnUpgradeKeeps(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	stable := filepath.Join(dir, programFile("rc"))
	if err := os.Symlink(self, stable); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	if _, _, err := Install(dir, self, dir); err != nil {
		t.Fatal(err)
	}
	if target, err := os.Readlink(filepath.Join(dir, programFile("squeue"))); err != nil || target != stable {
		t.Errorf("the link leads to %q, %v; want %q", target, err, stable)
	}
}

func TestAFailedInstallLeavesNothing(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "new", "bin")
	link := filepath.Join(dir, "sbatch")
	if createLinks(dir, []string{link, link}, "rc") == nil {
		t.Fatal("a link was replaced")
	}
	if left, err := os.ReadDir(root); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
}
