package diff

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/pack"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Request names what to compare.
type Request struct {
	// Old and New are IDs of jobs or arrays. Without New, the code of Old is compared with a local directory.
	Old, New string
	// Here is the current directory. ProjectSync returns the directory that .rc.yaml would send from there, or "".
	Here        string
	ProjectSync func() string
	// Submitter names the owner, for tokens that have no name; "" is that of the configuration.
	Submitter string
	Progress  func(filecopy.Progress)
}

// Report has the differences. Its lists are never nil.
type Report struct {
	Old   Side   `json:"old"`
	New   Side   `json:"new"`
	Files []File `json:"files"` // sorted by path
	// Options, Variables and Card are sorted by name, and empty if New is a directory.
	Options   []Change `json:"options"`
	Variables []Change `json:"variables"`
	Card      []Change `json:"card"`
	// Incomplete: the code of a job is not stored, so Files is empty although it may differ.
	Incomplete bool `json:"incomplete"`
	// Notes describe what was not compared, and why.
	Notes []string `json:"notes"`

	hasCode, hasCard bool // they were compared
}

// Side is a job, an array or a local directory.
type Side struct {
	ID        string `json:"id,omitempty"`
	State     string `json:"state,omitempty"`
	Directory string `json:"directory,omitempty"` // absolute
	// Commit and Modified are as in wire.Bundle.
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"`
}

// Differs reports whether the report has a difference. That of the commits alone is none, because work that was
// committed after a submit is still the same code.
func (r *Report) Differs() bool {
	return len(r.Files)+len(r.Options)+len(r.Variables)+len(r.Card) > 0
}

func (r *Report) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// subject is what is known of a Side.
type subject struct {
	Side
	job     *wire.Job          // of an array, its first member; nil for a directory
	array   *wire.ArrayMembers // nil for the others
	devices []string           // on which it has started
	code    *resultfs.Source   // nil if it has no bundle
}

// Compare returns the differences. Code that is no longer stored is no error: the report has a note, and the rest.
func Compare(ctx context.Context, cluster job.Cluster, q Request) (*Report, error) {
	submitter, err := cluster.Config.Owner(ctx, cluster.Client, cmp.Or(q.Submitter, cluster.Config.Submitter))
	if err != nil {
		return nil, err
	}
	if cluster.Client, err = cluster.Config.NewClient(client.Options{Submitter: submitter}); err != nil {
		return nil, err
	}
	defer cluster.Client.Close()
	c := &comparison{Request: q, cluster: cluster, owner: submitter, report: newReport()}
	if c.old, err = c.submitted(ctx, q.Old); err != nil {
		return nil, err
	}
	if q.New == "" {
		c.new, err = c.local(ctx)
	} else {
		c.new, err = c.submitted(ctx, q.New)
	}
	if err != nil {
		return nil, err
	}
	c.report.Old, c.report.New = c.old.Side, c.new.Side
	if err := c.compareCode(ctx); err != nil || c.new.job == nil {
		return c.report, err
	}
	devices, err := cluster.Client.Devices(ctx)
	if err == nil {
		c.compareSettings(devices)
	}
	return c.report, err
}

func newReport() *Report {
	return &Report{Files: []File{}, Options: []Change{}, Variables: []Change{}, Card: []Change{}, Notes: []string{}}
}

// comparison is one call of Compare.
type comparison struct {
	Request
	cluster  job.Cluster // its client sends owner
	owner    string
	old, new *subject
	report   *Report
}

// submitted reads a job or an array of the user.
func (c *comparison) submitted(ctx context.Context, id string) (s *subject, err error) {
	if describe.IsArrayID(id) {
		s, err = c.readArray(ctx, id)
	} else {
		s, err = c.readJob(ctx, id)
	}
	switch {
	case errors.Is(err, client.ErrNotFound) && !describe.IsArrayID(id) && !describe.JobID.MatchString(id):
		return nil, failure.NotFound(fmt.Sprintf("no such job %.100q; rc diff compares whole jobs, so give IDs such as j-12, and no paths", id))
	case err != nil:
		return nil, err
	case s.job.Kind == model.KindCopy.String():
		return nil, failure.Misuse(suggest.Text(s.ID + " is a file transfer and has no code").With(suggest.RC("List the jobs", "jobs")))
	}
	if err := c.checkOwner(ctx, s); err != nil {
		return nil, err
	}
	if b := s.job.Bundle; b != nil {
		s.Commit, s.Modified = b.Commit, b.Modified
		s.code = &resultfs.Source{Bundle: b.ID, Fetch: func(ctx context.Context, sum string) ([]byte, error) {
			return c.cluster.Client.BundleObject(ctx, s.job.ID, sum)
		}}
	}
	return s, nil
}

func (c *comparison) readJob(ctx context.Context, id string) (*subject, error) {
	view, err := c.cluster.ResolveJob(ctx, id)
	if err != nil {
		return nil, err
	}
	s := &subject{Side: Side{ID: view.Job.ID, State: view.Job.StateWord()}, job: &view.Job}
	for _, rank := range append(view.Ranks, view.Job) {
		if rank.StartedAt != nil { // before that, a job has the device that it requests
			s.addDevices(rank.DeviceID)
		}
	}
	return s, nil
}

func (c *comparison) readArray(ctx context.Context, id string) (*subject, error) {
	list, err := c.cluster.Client.ArrayMembers(ctx, id, client.MembersOptions{})
	if err != nil {
		return nil, err
	}
	if len(list.Members) == 0 {
		return nil, client.ErrNotFound
	}
	s := &subject{Side: Side{ID: id, State: string(list.Array.State)}, array: list}
	for _, m := range list.Members {
		if m.StartedAt != nil {
			s.addDevices(m.DeviceID)
		}
	}
	s.job, err = c.cluster.Client.Job(ctx, list.Members[0].JobID)
	return s, err
}

// checkOwner refuses the job of another user. The controllers withhold its files, variables and
// setup script, so a comparison would be wrong.
func (c *comparison) checkOwner(ctx context.Context, s *subject) error {
	sameName := c.owner == "" || c.owner == s.job.Submitter
	withheld := len(s.job.EnvNames) > 0 || s.job.Setup == wire.PrivateSetup
	if sameName && !withheld {
		return nil
	}
	next := "use the token that submitted it"
	if name, err := c.cluster.Config.Owner(ctx, c.cluster.Client, ""); !sameName && err == nil && name == "" {
		next = "use --as " + textfmt.ShellWord(s.job.Submitter)
	}
	return failure.Forbidden(fmt.Sprintf("%s belongs to %s, and only its owner can compare it; if that is you, %s", s.ID, s.job.Submitter, next))
}

// local reads what --sync would send now.
func (c *comparison) local(ctx context.Context) (*subject, error) {
	if c.old.code == nil && !c.old.job.Files {
		return nil, failure.NotFound(fmt.Sprintf("%s was submitted without --sync, so it has no code to compare with this directory; for its options, name a second job", c.old.ID))
	}
	dir, err := c.directory(job.PlaceOf(c.old.job).Dir)
	if err != nil {
		return nil, err
	}
	if c.old.code == nil {
		return &subject{Side: Side{Directory: dir}}, nil
	}
	old := c.old.job
	localPackages := c.cluster.UsedLocalPackages(ctx, old)
	options := pack.Options{
		IndexDir: pack.UserIndexDir(),
		List: func(ctx context.Context, dir string) (*worktree.Tree, error) {
			tree, _, err := job.ListWithPackages(dir, old, localPackages, func() (*worktree.Tree, error) {
				return worktree.ListExcept(ctx, dir, nil, volumeentry.MountPoints(old.Volumes))
			})
			return tree, err
		},
		Check: func(_, bytes int64) error { return c.checkSize(ctx, dir, bytes) },
		Progress: func(done, total int64) {
			c.Progress(filecopy.Progress{Step: "reading", Done: done, Sent: done, Total: total})
		},
	}
	tree, err := pack.Tree(ctx, dir, options)
	if err != nil {
		return nil, err
	}
	return &subject{Side: Side{Directory: dir, Commit: tree.Commit, Modified: tree.Modified}, code: sourceOf(tree)}, nil
}

func sourceOf(tree *pack.Snapshot) *resultfs.Source {
	return &resultfs.Source{Bundle: tree.ID.String(), Fetch: func(ctx context.Context, name string) ([]byte, error) {
		sum, err := bundle.ParseSum(name)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		return tree.Object(sum)
	}}
}

// directory returns the local directory to compare. submitted is that of the job's --sync, or "".
func (c *comparison) directory(submitted string) (string, error) {
	here, err := filepath.EvalSymlinks(c.Here)
	if err != nil {
		return "", err
	}
	if submitted != "" && localpath.Within(here, submitted) {
		return submitted, nil
	}
	dir := cmp.Or(c.ProjectSync(), here)
	if submitted != "" && submitted != dir {
		c.report.note("%s was submitted from another directory: %s", c.old.ID, submitted)
	}
	return dir, nil
}

// checkSize refuses a directory that no job can have had, such as a home directory, before its files are read.
func (c *comparison) checkSize(ctx context.Context, dir string, bytes int64) error {
	if bytes <= c.old.job.Bundle.Bytes {
		return nil
	}
	if s, err := c.cluster.Client.Settings(ctx); err == nil { // else it only takes longer
		if limit := s.Settings["max_bundle_bytes"]; limit > 0 && bytes > limit {
			return failure.Misuse(suggest.Textf("%s has %s of files, more than the cluster stores for a job; change to your project",
				dir, human.BytesText(bytes)).With(suggest.RC("Or see how to exclude large files", "run", "--explain")))
		}
	}
	return nil
}

// compareCode sets the files of the report, or a note about why it has none.
func (c *comparison) compareCode(ctx context.Context) error {
	r := c.report
	for _, s := range []*subject{c.old, c.new} {
		switch {
		case s.code != nil, s.job == nil:
		case s.job.Files:
			r.Incomplete = true
			r.note("the code of %s was copied to its host, and the cluster has not stored it", s.ID)
		default:
			r.note("%s was submitted without --sync, so the cluster does not know its code", s.ID)
		}
	}
	if c.old.code == nil || c.new.code == nil {
		return nil
	}
	if c.old.code.Bundle == c.new.code.Bundle { // also if it is no longer stored
		r.hasCode = true
		return nil
	}
	var versions [2]version
	for i, s := range []*subject{c.old, c.new} {
		files, err := resultfs.Open(ctx, []resultfs.Source{*s.code})
		if errors.Is(err, client.ErrBundleLost) {
			r.Incomplete = true
			r.note("the code of %s is no longer stored; the cluster keeps it for 7 days after its last job, disk space permitting", s.ID)
		} else if err != nil {
			return err
		}
		versions[i] = version{label: cmp.Or(s.ID, "."), Results: files}
	}
	if !r.Incomplete {
		files, err := compareFiles(versions[0], versions[1], c.secrets(), c.Progress)
		if !errors.Is(err, client.ErrBundleLost) {
			r.Files, r.hasCode = files, true
			return err
		}
		r.Incomplete = true
		r.note("some of the code is no longer stored")
	}
	c.adviseGit()
	return nil
}

// adviseGit names the command that shows the committed part of the changes.
func (c *comparison) adviseGit() {
	if c.old.Commit == "" || c.new.Commit == "" {
		return
	}
	command := "git diff " + textfmt.ShellWord(shortCommit(c.old.Commit))
	if c.new.job != nil {
		command += " " + textfmt.ShellWord(shortCommit(c.new.Commit))
	}
	switch {
	case c.new.job != nil && c.old.Commit == c.new.Commit:
	case c.old.Modified || (c.new.Modified && c.new.job != nil):
		c.report.note("to compare only the committed code: %s", command)
	default:
		c.report.note("to compare the code with git: %s", command)
	}
}

// secrets returns the sorted names of the variables of both jobs whose values are not shown.
func (c *comparison) secrets() (names []string) {
	for _, s := range []*subject{c.old, c.new} {
		if s.job != nil {
			names = slices.Concat(names, s.job.Secrets, job.UnmaskedSecrets(s.job.Env, nil))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
