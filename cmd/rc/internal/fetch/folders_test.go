package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// run is a job that has ended, and whose submit the cluster no longer has.
type run struct {
	*project
	job          wire.Job
	given, wrote map[string]string
	deleted      []string
	failed, lost bool
	plain        bool // without --mirror

	listError  error    // of the cluster, for --force
	warnings   string   // of its submission
	unfetched  []string // the jobs whose results its submission would check
	fromRecord bool     // its last fetch did not use the cluster
}

// contents returns the files and links of the project, without those of rc and git.
func (p *project) contents() map[string]string {
	all := map[string]string{}
	must(p.t, fs.WalkDir(os.DirFS(p.dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || strings.Contains("/"+name, "/.") {
			return err
		}
		if target, err := os.Readlink(filepath.Join(p.dir, name)); err == nil {
			all[name] = "->" + target
			return nil
		}
		text, err := os.ReadFile(filepath.Join(p.dir, name))
		all[name] = string(text)
		return err
	}))
	return all
}

func (p *project) has(want string) {
	p.t.Helper()
	if got := fmt.Sprint(p.contents()); got != "map["+want+"]" {
		p.t.Errorf("the project has\n%s, want\nmap[%s]", got, want)
	}
}

// start submits a job that writes files, each a name and a text. It returns nil if rc refuses it.
func (p *project) start(number int, wrote ...string) *run {
	id := fmt.Sprint("j-", number)
	r := &run{project: p, given: map[string]string{}, wrote: map[string]string{}}
	r.job = wire.Job{ID: id, SubmittedAt: time.Now().Add(time.Duration(number) * time.Second), Bundle: &wire.Bundle{ID: id}}
	for pair := range slices.Chunk(wrote, 2) {
		r.wrote[pair[0]] = pair[1]
	}
	err := mirror.Update(p.t.Context(), p.dir, nil, func(record *mirror.Record) error {
		outgoing := &mirror.Outgoing{Limit: func() int64 { return 1 << 30 }}
		tree, err := outgoing.List(p.t.Context(), record)
		if err != nil {
			return err
		}
		record.Commit(id, tree)
		r.warnings = linesOf(outgoing.Warnings)
		for j, progress := range record.Jobs {
			if progress.NeedsReminder() {
				r.unfetched = append(r.unfetched, j.ID)
			}
		}
		record.Jobs[mirror.JobOf(&r.job)] = mirror.Progress{}
		here := p.contents()
		for _, e := range tree.Entries {
			if text := here[e.Path]; text != "" {
				r.given[e.Path] = text
			}
		}
		return nil
	})
	if errors.As(err, new(*mirror.Refusal)) {
		return nil
	}
	must(p.t, err)
	return r
}

// fetch brings the results. disturb can change the transfer before it begins.
func (r *run) fetch(disturb ...func(*transfer)) *Report {
	root, err := os.OpenRoot(r.dir)
	must(r.t, err)
	defer func() { must(r.t, root.Close()) }()
	f := &Fetcher{id: r.job.ID, job: &r.job, origin: job.Place{Dir: r.dir, Mirror: !r.plain}, ledger: ledger.New()}
	t := &transfer{Fetcher: f, report: &Report{}, ended: true, succeeded: !r.failed, lost: r.lost, listsAll: true, deleted: r.deleted}
	for _, name := range slices.Sorted(maps.Keys(r.wrote)) {
		if dir := path.Dir(name); dir != "." && !slices.ContainsFunc(t.results, func(r *result) bool { return r.name == dir }) {
			t.add(files.File{JobID: f.id, Path: dir, Mode: fs.ModeDir | 0o755}, true)
		}
		_, target, _ := strings.Cut(r.wrote[name], "->")
		t.add(files.File{JobID: f.id, Path: name, Mode: 0o644, Bytes: int64(len(r.wrote[name])), Modified: r.job.SubmittedAt, Target: target}, true)
	}
	t.to = newDestination(r.t.Context(), root, f.ledger)
	t.to.Submit, t.to.sent = f.id, func() *resultfs.Results { return nil }
	t.copy = func(_ context.Context, wanted []*result) {
		for _, each := range wanted {
			staged := t.stage.Of(f.id, each.Path)
			if each.Target == "" {
				r.write(staged, r.wrote[each.Path])
				must(r.t, root.Chtimes(staged, time.Time{}, r.job.SubmittedAt))
			}
		}
	}
	for _, change := range disturb {
		change(t)
	}
	if t.resolvesConflicts() {
		must(r.t, t.listForced(func() error { return r.listError }))
	}
	must(r.t, t.bring(r.t.Context()))
	r.fromRecord = t.fromRecord
	return t.report
}

// cutOff lets only the first file arrive.
func cutOff(t *transfer) {
	whole := t.copy
	t.copy = func(ctx context.Context, wanted []*result) {
		whole(ctx, wanted[:min(len(wanted), 1)])
		t.failed = errors.New("cut off")
	}
}

func tooLarge(t *transfer) { t.Limit = 8 }

func forced(t *transfer) { t.Force = true }

// only requests one path.
func only(name string) func(*transfer) {
	return func(t *transfer) {
		all := t.results
		t.results, t.Paths, t.scope = nil, []string{name}, []string{name}
		for _, r := range all {
			t.add(r.File, slashpath.WithinAny(r.Path, t.scope))
		}
	}
}

// read returns the text of a file in a directory of the project, or "".
func (p *project) read(dir, name string) string {
	text, _ := os.ReadFile(filepath.Join(p.dir, dir, name))
	return string(text)
}

func newMirror(t *testing.T) *project {
	p := newProject(t)
	p.write(".gitignore", "out/\n*.db*\n")
	return p
}

func TestAPostponedFolderWaitsBesideTheOldOne(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/config", "1", "out/old", "1", "out/weights", "1").fetch()
	r := p.start(2, "log", "2", "out/config", "2", "out/weights", "222222222")
	r.deleted = []string{"out/old"}
	r.fetch(tooLarge)
	p.has("j-2/out/config:2 log:2 out/config:1 out/old:1 out/weights:1")
	if p.start(3) != nil {
		t.Error("a job gets the old checkpoint")
	}
	r.fetch()
	p.has("log:2 out/config:2 out/weights:222222222")
	if _, err := os.Stat(filepath.Join(p.dir, "j-2")); err == nil || len(p.start(3).given) != 3 {
		t.Error("j-2/ remains, or the next job lacks outputs")
	}
}

func TestALinkAloneDivertsNothing(t *testing.T) {
	p := newMirror(t)
	first, second := p.start(1, "out/a", "1", "out/latest", "->a"), p.start(2, "out/b", "2", "out/latest", "->b")
	first.fetch()
	second.fetch()
	p.has("out/a:1 out/b:2 out/latest:->a out/latest.j-2:->b")
	p.start(3, "out/latest", "->c").fetch()
	p.has("out/a:1 out/b:2 out/latest:->c out/latest.j-2:->b")
}

func TestAJournalStaysWithItsDatabase(t *testing.T) {
	for plain, want := range map[bool]string{
		true:  "study.db:mine study.j-1.db:job study.j-1.db-wal:job",
		false: "j-1/study.db:job j-1/study.db-wal:job study.db:mine",
	} {
		p := newMirror(t)
		p.write("study.db", "mine")
		r := p.start(1, "study.db", "job", "study.db-wal", "job")
		r.plain = plain
		r.fetch()
		if again := r.fetch(); again.Unchanged != 2 {
			t.Errorf("the second fetch has %+v", again.Fetched)
		}
		p.has(want)
	}
}

func TestADiskWithoutExactTimesAndModesKeepsWhatWasFetched(t *testing.T) {
	r := newMirror(t).start(1, "out/run", "1")
	finer := func(t *transfer) {
		t.results[1].Modified, t.results[1].Mode = r.job.SubmittedAt.Add(time.Millisecond), 0o755
	}
	r.fetch(finer)
	if again := r.fetch(finer); again.Unchanged != 1 {
		t.Errorf("the second fetch has %+v", again.Fetched)
	}
}

func TestAChainOfPostponedJobsNeverGoesBack(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/weights", "1").fetch()
	second := p.start(2, "out/weights", "222222222")
	third := &run{project: p, job: wire.Job{ID: "j-3", SubmittedAt: time.Now().Add(time.Minute)}, wrote: map[string]string{"out/weights": "333333333"}}
	fromSecond := func(t *transfer) { t.sources = []string{"j-2:out"} }
	second.fetch(tooLarge)
	third.fetch(fromSecond, tooLarge)
	second.fetch(cutOff)
	third.fetch(fromSecond)
	p.has("out/weights:333333333")
	if p.start(4) == nil {
		t.Error("the next job waits for an older state")
	}
}

func TestALostJobDeletesOnlyTheJournalOfItsDatabase(t *testing.T) {
	p := newMirror(t)
	p.start(1, "log", "1", "study.db", "1", "study.db-wal", "1").fetch()
	r := p.start(2, "study.db", "2")
	r.lost, r.deleted = true, []string{"log", "study.db-wal"}
	r.fetch()
	p.has("log:1 study.db:2")
}

func TestTheAdviceToDeleteExcludesTheUsersFiles(t *testing.T) {
	p := newMirror(t)
	p.write("out/raw/images/mine", "1")
	p.start(1, "out/raw/images/cache", "111111111").fetch(tooLarge)
	t.Chdir(p.dir)
	err := mirror.View(p.dir, func(record *mirror.Record) error {
		_, err := (&mirror.Outgoing{Sources: []string{"j-0:out/other"}, Limit: func() int64 { return 1 << 30 }}).Select(t.Context(), record)
		return err
	})
	if !strings.HasSuffix(fmt.Sprint(err), "rm -r out/.rc-unfetched") {
		t.Errorf("got %v, want only the mark deleted", err)
	}
}

func TestAFetchIsSuggestedOnlyIfTheResultsCanBeUploaded(t *testing.T) {
	for name, c := range map[string]struct {
		file        string
		size        int
		deleted     []string
		plain, want bool
	}{
		"too large":          {file: "out/old", size: 1100},
		"without --mirror":   {file: "out/old", size: 1100, plain: true},
		"too large together": {file: "out/new", size: 600},
		"overwritten":        {file: "out/old", size: 700, want: true},
		"rotated":            {file: "out/new", size: 600, deleted: []string{"out/old"}, want: true},
	} {
		p := newMirror(t)
		p.start(1, "out/old", strings.Repeat("1", 600)).fetch()
		r := p.start(2, c.file, strings.Repeat("2", c.size))
		r.deleted, r.plain = c.deleted, c.plain
		r.fetch(tooLarge)
		submit := func() error {
			return mirror.View(p.dir, func(record *mirror.Record) error {
				_, err := (&mirror.Outgoing{Limit: func() int64 { return 1000 }}).Select(t.Context(), record)
				return err
			})
		}
		if err := submit(); err == nil || strings.Contains(err.Error(), "rc fetch j-2") != c.want {
			t.Errorf("%s: got %v, want a refusal that suggests a fetch: %v", name, err, c.want)
		}
		r.fetch()
		if err := submit(); (err == nil) != c.want {
			t.Errorf("%s: got %v after the fetch, want success: %v", name, err, c.want)
		}
	}
}

func TestAFileDeletedAfterAnEarlyFetchIsStillAChange(t *testing.T) {
	p := newMirror(t)
	r := p.start(1, "out/lock", "1", "out/model", "1")
	r.fetch(func(t *transfer) { t.ended = false })
	r.fetch(only("out/model"))
	changes := map[string]time.Time{"out/model": r.job.SubmittedAt, "out/absent": {}}
	must(t, mirror.View(p.dir, func(record *mirror.Record) error {
		record.DropFetched(mirror.JobOf(&r.job), changes)
		return nil
	}))
	if _, found := changes["out/lock"]; !found || len(changes) != 1 {
		t.Errorf("got %v, want only out/lock", changes)
	}
}

func TestASmallLimitAppliesToTheOutputs(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/model", strings.Repeat("1", 2000)).fetch()
	err := mirror.View(p.dir, func(record *mirror.Record) error {
		_, err := (&mirror.Outgoing{Limit: func() int64 { return 1000 }}).List(t.Context(), record)
		return err
	})
	if !strings.Contains(fmt.Sprint(err), "the files exceed the limit") {
		t.Errorf("got %v, want a refusal", err)
	}
}

// linesOf returns messages as they are printed, one per line.
func linesOf(messages []suggest.Message) string {
	var lines []string
	for _, m := range messages {
		lines = append(lines, m.Line())
	}
	return strings.Join(lines, "\n")
}
