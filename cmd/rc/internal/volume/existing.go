package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"rcd/filecopy"
	"rcd/internal/textfmt"
)

// rc volume add never writes to an existing volume. This file tells the user what that leaves out.

func (a *adder) explainExisting(ctx context.Context, host string, status filecopy.VolumeStatus) {
	isLocal := a.isLocalDirectory(status)
	note := fmt.Sprintf("the directory already exists on %s, so nothing was copied", host)
	if isLocal {
		a.Warn(fmt.Sprintf("the volume is %q itself, not a copy: deleting files there, including with git clean, deletes them for good", a.shown(a.entry.Path)))
	} else if _, err := os.Stat(a.local); errors.Is(err, fs.ErrNotExist) {
		a.Note(note)
	} else {
		a.Note(note + ". To overwrite its files with yours: " + a.copyCommand(a.shown(a.entry.Path), host))
	}
	if err := errors.Join(a.warnOfPreviousCopy(ctx, host), a.warnOfOmissions(ctx, host)); err != nil && ctx.Err() == nil {
		a.Warn("cannot check whether the volume lacks any files: " + err.Error())
	}
}

// isLocalDirectory reports whether the host sees the local directory, on this machine or over NFS.
func (a *adder) isLocalDirectory(status filecopy.VolumeStatus) bool {
	local, err := os.Stat(a.local)
	if err != nil {
		return false
	}
	atHostPath, err := os.Stat(status.Path)
	return err == nil && os.SameFile(local, atHostPath) && local.ModTime().UnixNano() == status.Modified
}

// lacking returns the files of wanted that are missing or older in the volume on a host, and the
// modification time of the volume's newest file.
func (a *adder) lacking(ctx context.Context, host string, wanted filecopy.VolumeTree) (names []string, newest int64, _ error) {
	if len(wanted) == 0 {
		return nil, 0, nil
	}
	there := filecopy.VolumeTree{}
	if _, err := a.inspect(ctx, host, a.dir, filecopy.VolumeQuery{Tree: there}); err != nil {
		return nil, 0, err
	}
	for _, e := range there {
		if e.IsFile() {
			newest = max(newest, e.Modified)
		}
	}
	return notIn(there, wanted), newest, nil
}

// notIn returns the sorted files and links of wanted for which have lacks the same or a newer version.
func notIn(have, wanted filecopy.VolumeTree) (names []string) {
	for name, e := range wanted {
		got, found := have[name]
		if current := found && (sameVersion(got, e) || got.Modified > e.Modified); !current && !e.Mode.IsDir() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// sameVersion compares sizes and times, like rc cp. Windows stores times less precisely.
func sameVersion(a, b filecopy.VolumeEntry) bool {
	if !a.IsFile() || !b.IsFile() {
		return a.Mode.IsDir() == b.Mode.IsDir() && a.Target == b.Target
	}
	return a.Size == b.Size && time.Duration(a.Modified-b.Modified).Abs() < time.Microsecond
}

func (a *adder) warnOfOmissions(ctx context.Context, host string) error {
	seed, err := a.contents()
	if err != nil {
		return err
	}
	names, newest, err := a.lacking(ctx, host, seed.tree)
	byJob := map[*jobResults][]string{}
	for _, name := range names {
		j := seed.results[name].job
		byJob[j] = append(byJob[j], name)
	}
	if local := byJob[nil]; len(local) > 0 {
		a.Warn(fmt.Sprintf("jobs will not see %s, missing or older in the volume, such as %q. Upload that one: %s", textfmt.Count(len(local), "local file"), local[0],
			command("cp", a.shown(path.Join(a.entry.Path, local[0])), host+":"+path.Join(a.dir, local[0]))))
	}
	for _, s := range slices.Backward(seed.sources()) {
		names := byJob[s.job]
		isAhead := slices.ContainsFunc(names, func(name string) bool { return seed.tree[name].Modified >= newest })
		if !isAhead && len(names) > 0 { // copying them all could replace a later checkpoint
			a.Warn(fmt.Sprintf("the volume lacks older results of %s, such as %q. List them: rc files %[1]s", s.job.id, names[0]))
		} else if isAhead {
			a.Warn(fmt.Sprintf("the volume lacks results of %s, such as %q. To overwrite its files with them: %s", s.job.id, names[0], a.copyCommand(s.job.copySource, host)))
		}
	}
	return err
}

// warnOfPreviousCopy compares a newly registered location with the one that jobs have used so far.
func (a *adder) warnOfPreviousCopy(ctx context.Context, host string) error {
	if a.listed == nil {
		return nil
	}
	dir, err := a.dirOf(ctx, *a.listed)
	if err != nil || dir == a.dir && a.listed.IsOn(host) {
		return err
	}
	previous, tree := a.hostsOf(*a.listed)[0], filecopy.VolumeTree{}
	status, err := a.inspect(ctx, previous, dir, filecopy.VolumeQuery{Tree: tree})
	if err != nil || !status.Added {
		return err
	}
	names, _, err := a.lacking(ctx, host, tree)
	if len(names) > 0 {
		a.Warn(fmt.Sprintf("the previous copy has newer or additional files, such as %q. Copy them: %s", names[0], a.copyCommand(previous+":"+dir, host)))
	}
	return err
}
