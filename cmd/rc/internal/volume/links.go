package volume

import (
	"context"
	"maps"
	"os"
	"path"
	"slices"

	"rcd/filecopy"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// An upload never follows a link that leads out of the volume. This file tells the user how to
// replace such links on the hosts with copies of their targets. Paths are relative to the volume.

// outsideLinks returns the sorted links that lead out of the upload.
func (u *upload) outsideLinks() (links []string) {
	for name, e := range u.files {
		if e.Target != "" && filecopy.LeadsOut(name, e.Target) {
			links = append(links, name)
		}
	}
	slices.Sort(links)
	return links
}

// warnOfLinks warns that v has received links instead of their targets. v.Dir must be expanded.
func (s *Session) warnOfLinks(v model.Volume, u *upload, links []string) {
	if len(links) == 0 {
		return
	}
	text := suggest.Textf("the volume has %s to outside paths, which jobs may not find, such as %q", textfmt.Count(len(links), "symbolic link"), links[0])
	if worktree.LeadsToCredentials(s.localPath(path.Join(v.Path, links[0]))) {
		text = text.Within("", "; that link leads to credentials, which were not uploaded")
	}
	remove, copies := s.copyTargets(v, u, links)
	if len(remove) > 0 {
		clear := s.volumeCommand("clear", path.Join(v.Path, remove[0]))
		for _, link := range remove[1:] {
			clear = append(clear, s.shown(path.Join(v.Path, link)))
		}
		copies = slices.Insert(copies, 0, append(clear, "--yes"))
	}
	if len(copies) > 0 {
		text = text.Within("", ". rc cp does not exclude credentials, so check the targets").With(suggest.Sequence("Copy the targets instead", copies...))
	}
	s.Warn(text)
}

// copyTargets returns the commands that copy the targets of links to every host of v, and the links
// that must be deleted there first. It omits broken links, and those that lead to credentials.
func (s *Session) copyTargets(v model.Volume, u *upload, links []string) (remove []string, copies [][]string) {
	isFew, wanted := len(links) <= maxNamedPaths, map[string]bool{}
	for _, link := range links {
		local := s.localPath(path.Join(v.Path, link))
		info, err := os.Stat(local)
		if err != nil || worktree.LeadsToCredentials(local) {
			continue
		}
		wanted[link] = true
		if isFew || info.IsDir() { // rc cp itself replaces a link to a file
			remove = append(remove, link)
		}
	}
	// A dataset can consist of links, so name a directory that has nothing else as a whole.
	hasOthers := map[string]bool{}
	for _, name := range slices.AppendSeq(slices.Clone(u.skipped), maps.Keys(u.files)) {
		if !wanted[name] && !u.files[name].Mode.IsDir() {
			for dir := path.Dir(name); !hasOthers[dir]; dir = path.Dir(dir) {
				hasOthers[dir] = true
			}
		}
	}
	sources := map[string][]string{} // by destination
	for _, link := range slices.Sorted(maps.Keys(wanted)) {
		dir, source := path.Dir(link), s.shown(path.Join(v.Path, link))
		for at := link; !isFew && at != "." && !hasOthers[path.Dir(at)]; at = dir {
			dir = path.Dir(at)
			source = s.shown(path.Join(v.Path, dir)) + "/"
		}
		sources[dir] = append(sources[dir], source)
	}
	for _, host := range s.hostsOf(v) {
		for _, dir := range slices.Sorted(maps.Keys(sources)) {
			copies = append(copies, slices.Concat(command("cp", "-L"), slices.Compact(slices.Clone(sources[dir])), []string{host + ":" + path.Join(v.Dir, dir) + "/"}))
		}
	}
	return remove, copies
}

// linksOn divides the outside links of the upload into those that a host has as the same link, and
// the others. Both are empty after an error, because they only decide about advice.
func (y *syncer) linksOn(ctx context.Context, host string) (same, others []string) {
	links := y.local.outsideLinks()
	if len(links) == 0 {
		return nil, nil
	}
	there, err := y.readCopy(ctx, host, y.volume.Dir)
	if err != nil {
		return nil, nil
	}
	for _, link := range links {
		if there.tree[link].Target == y.local.files[link].Target {
			same = append(same, link)
		} else {
			others = append(others, link)
		}
	}
	return same, others
}

// explainLinks reports the outside links after a sync. before are those that the host lacked as
// links: the sync has either uploaded them, or kept the copies of their targets.
func (y *syncer) explainLinks(ctx context.Context, host string, before []string) {
	if len(before) == 0 {
		return
	}
	uploaded, copied := y.linksOn(ctx, host)
	if _, update := y.copyTargets(y.volume.Volume, y.local, copied); len(update) > 0 {
		y.Note(suggest.Textf("keeping the copied targets of %s, such as %q; a sync never follows links, so it does not update these files",
			textfmt.Count(len(copied), "link"), y.shown(path.Join(y.volume.Path, copied[0]))).With(suggest.Sequence("To update them", update...)))
	}
	isOld := func(link string) bool { _, found := slices.BinarySearch(before, link); return !found }
	y.warnOfLinks(y.volume.Volume, y.local, slices.DeleteFunc(uploaded, isOld))
}
