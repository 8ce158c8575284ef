package diagnosis

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/python"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfile"
	"rcd/model"
	"rcd/wire"
)

// This file collects the facts for Diagnose.

const (
	// timeout limits the requests that collect the facts about a job. It applies again to the
	// requests that are needed to write the hint.
	timeout = 3 * time.Second
	// tailLines is how many trailing log lines are read. Each rank of torchrun prints a traceback
	// after the first error.
	tailLines = 500
	// tailBytes limits how much of them is kept, because a progress bar line can grow to gigabytes.
	tailBytes = 1 << 20
	// searchedJobs limits the failed jobs of an array or a wait whose logs are read.
	searchedJobs = 5
)

// Finder finds the hints for the jobs of a cluster.
type Finder struct {
	job.Cluster
	// HasDefaults is project.HasDefaults; it may be nil.
	HasDefaults func(dir string) bool
}

// FailureHint suggests what to do about jobs that have ended, or returns the zero Message. It
// examines at most searchedJobs jobs. It describes the first one that needs a different GPU, or
// else the first one for which there is any hint.
func (c Finder) FailureHint(ctx context.Context, jobs ...*wire.Job) suggest.Message {
	var all []*report
	for _, j := range jobs[:min(len(jobs), searchedJobs)] {
		r := c.read(ctx, j)
		if advice := c.cardAdvice(ctx, r); advice != nil {
			return withOldPackages(advice.Message(), r)
		}
		all = append(all, r)
	}
	for _, r := range all {
		if hint := c.hint(ctx, r); !hint.IsZero() {
			return hint
		}
	}
	return suggest.Message{}
}

// ArrayFailureHint is FailureHint for an array.
func (c Finder) ArrayFailureHint(ctx context.Context, a *wire.Array) suggest.Message {
	members := c.readMembers(ctx, a)
	if len(members) == 0 {
		return suggest.Message{}
	}
	if advice := c.arrayCardAdvice(ctx, a, members); advice != nil {
		return withOldPackages(advice.Message(), members[0])
	}
	return c.hint(ctx, members[0])
}

// report contains what the cluster knows about a job's failure.
type report struct {
	job   *wire.Job // the job that the hint refers to
	facts Facts     // for a multi-node job, those of the rank that failed first
}

// read fetches the end of a job's logs, if it has failed.
func (c Finder) read(ctx context.Context, j *wire.Job) *report {
	r := &report{job: j, facts: Facts{Job: j}}
	if j.State != model.JobFailed.String() {
		return r
	}
	r.facts.GotLocalPackages = job.GotLocalPackages(j)
	r.facts.DeclinedLocalPackages = job.DeclinedLocalPackages(j)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if j.Hosts > 1 {
		if rank := c.firstFailedRank(ctx, j); rank != nil {
			r.facts.Job = rank
		}
	}
	var end tail
	err := c.Client.LogsWith(ctx, r.facts.Job.ID, &end, client.LogsOptions{Tail: new(tailLines), SeparateStreams: true, SkipRedrawn: true})
	if err == nil || errors.Is(err, client.ErrOutputMissing) { // after other errors, what has arrived may not be the end
		r.facts.Log = string(end)
	}
	return r
}

// tail keeps the last tailBytes that were written.
type tail []byte

func (t *tail) Write(data []byte) (int, error) {
	*t = append(*t, data...)
	*t = (*t)[max(len(*t)-tailBytes, 0):]
	return len(data), nil
}

// readMembers returns reports for the first few failed members of an array; see read.
func (c Finder) readMembers(ctx context.Context, a *wire.Array) (members []*report) {
	if a.Failed == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	list, err := c.Client.ArrayMembers(ctx, a.ID, client.MembersOptions{Result: wire.ArrayFailed, Limit: searchedJobs})
	if err != nil {
		return nil
	}
	for _, m := range list.Members {
		j, err := c.Client.Job(ctx, m.JobID)
		if err != nil {
			break
		}
		r := c.read(ctx, j)
		r.facts.Array = a
		members = append(members, r)
		if len(j.Cards) == 0 { // only GPU advice compares members
			break
		}
	}
	return members
}

// firstFailedRank returns the rank whose failure has ended a job on several hosts, or nil.
func (c Finder) firstFailedRank(ctx context.Context, j *wire.Job) *wire.Job {
	view, err := c.Client.JobView(ctx, j.ID)
	if err != nil {
		return nil
	}
	at := slices.IndexFunc(view.Ranks, func(r wire.Job) bool { return r.State == model.JobFailed.String() && !r.AfterOtherRank })
	if at < 0 {
		return nil
	}
	// Fetch the rank again, because the entries of view.Ranks lack the GPU details in Cards.
	rank, err := c.Client.Job(ctx, view.Ranks[at].ID)
	if err != nil {
		return nil
	}
	return rank
}

// hint adds the local facts to a report, and returns its hint. cardAdvice handles unsuitable GPUs.
func (c Finder) hint(ctx context.Context, r *report) suggest.Message {
	if hint := withOldPackages(suggest.Message{}, r); !hint.IsZero() {
		return hint
	}
	if hint := c.pythonHostHint(ctx, r); !hint.IsZero() {
		return hint
	}
	if hint := c.missingSourceHint(ctx, r.facts.Job); hint != "" {
		return suggest.Text(hint)
	}
	f := r.facts
	failed := f.Job.State == model.JobFailed.String()
	if !failed && installedBy(f.Job.Command) == "" {
		return suggest.Message{}
	}
	place := job.PlaceOf(r.job)
	f.Root, f.Home = place.Dir, job.HomeFor(place.Dir)
	f.Here, _ = os.Getwd() // after an error, no path counts as being below Here
	f.HasDefaults = c.HasDefaults != nil && c.HasDefaults(f.Here)
	f.OnThisMachine = job.IsThisMachine(wire.Host{Name: f.Job.Host()})
	if FailedWithoutFiles(f.Job) || f.OnThisMachine { // saves a request if no rule depends on it
		f.AsSubmitter = c.runsAsSubmitter(ctx, f.Job)
	}
	if !FailedWithoutFiles(f.Job) && ranInDevCluster(f.Job) {
		f.OnThisMachine, f.AsSubmitter = true, true
	}
	tree := sync.OnceValue(func() *worktree.Tree { return listProject(ctx, r.job, place) })
	plan := sync.OnceValue(func() python.PackagePlan { return c.planPackages(r.job, tree()) })
	return c.format(ctx, r, f.Root, diagnoseLocally(f, tree, plan), tree)
}

// planPackages returns what the local environment offers a job like j. tree may be nil.
func (c Finder) planPackages(j *wire.Job, tree *worktree.Tree) python.PackagePlan {
	if tree == nil {
		return python.PackagePlan{}
	}
	_, plan, _ := job.ListWithPackages(tree.Dir, j, false, func() (*worktree.Tree, error) { return tree, nil }) // only the listing can fail
	return plan
}

// diagnoseLocally calls Diagnose, and looks up the paths that it asks for on this machine.
func diagnoseLocally(f Facts, tree func() *worktree.Tree, plan func() python.PackagePlan) Diagnosis {
	f.Files, f.Ignored, f.HasPython = map[string]File{}, map[string]bool{}, map[string]bool{}
	f.Texts, f.Plans, f.Modules = map[string]string{}, map[string]python.PackagePlan{}, map[string]Module{}
	for {
		d, unknown := Diagnose(f)
		if unknown.isEmpty() {
			return d
		}
		for _, name := range unknown.Files {
			f.Files[name] = describeFile(name)
		}
		for _, name := range unknown.Ignored {
			relative, err := filepath.Rel(f.Root, name)
			f.Ignored[name] = err == nil && tree() != nil && mirror.IsLeft(tree(), filepath.ToSlash(relative))
		}
		for _, name := range unknown.Texts {
			f.Texts[name] = readText(name)
		}
		for _, dir := range unknown.HasPython {
			f.HasPython[dir] = containsPython(dir)
		}
		for _, root := range unknown.Plans {
			f.Plans[root] = plan()
		}
		for _, name := range unknown.Modules {
			f.Modules[name] = Module{Packages: packagesWith(plan().Environment, name), Paths: pathsOf(tree(), name)}
		}
	}
}

// readText returns the text of a regular file, or "". Reading a pipe could block.
func readText(name string) string {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	data, _ := textfile.ReadFile(name, textfile.MaxSize) // the hint is less specific without it
	return textfile.Decode(data)
}

func describeFile(name string) File {
	info, err := os.Stat(name)
	if err != nil {
		return File{}
	}
	file := File{Exists: true, IsDir: info.IsDir(), Credential: worktree.LeadsToCredentials(name)}
	if target, err := filepath.EvalSymlinks(name); err == nil && target != name {
		file.Target = target
	}
	return file
}

// ranInDevCluster reports whether a job with files ran under rcd dev on this machine. Its hosts are
// named dev, dev2 and so on, and run jobs under the user's own account.
func ranInDevCluster(j *wire.Job) bool {
	return strings.TrimRight(j.Host(), "0123456789") == "dev" && describeFile(filepath.Dir(j.Directory)).Exists && j.Directory != ""
}

func (c Finder) runsAsSubmitter(ctx context.Context, j *wire.Job) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	device, err := c.Client.Describe(ctx, j.DeviceID)
	return err != nil || device.Account == string(model.AccountSubmitter)
}

// listProject returns the files that a job like j would receive now, or nil after an error.
func listProject(ctx context.Context, j *wire.Job, place job.Place) (tree *worktree.Tree) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := mirror.View(place.Dir, func(record *mirror.Record) (err error) {
		if !place.Mirror || j.Array != "" {
			clear(record.Outputs)
		}
		record.MountPoints = volumeentry.MountPoints(j.Volumes)
		tree, err = record.List(ctx)
		return err
	})
	if err != nil {
		return nil
	}
	return tree
}
