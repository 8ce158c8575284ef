package volume

import (
	"context"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/filecopy"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// A symlink that leads out of a volume is uploaded as a link, because the hosts may have its target
// too. rc volume sync --dereference uploads the target instead, as ordinary files. That choice needs
// no record: later syncs follow a link where a host has files, and submissions where the manifest does.

// followLinks replaces outside links in the upload with their targets, where the user has chosen that.
func (y *syncer) followLinks(ctx context.Context) error {
	if len(y.local.outside) == 0 {
		return nil
	}
	hasLink, hasFiles := map[string]bool{}, map[string]bool{}
	for _, host := range y.hostsOf(y.volume.Volume) {
		there, _ := y.readCopy(ctx, host, y.volume.Dir) // planning reports the error
		for name, e := range there.tree {
			hasLink[name], hasFiles[name] = hasLink[name] || e.Target != "", hasFiles[name] || e.Target == ""
		}
	}
	isCredential := worktree.CredentialFilter()
	err := y.follow(ctx, y.local, "", nil, func(link string) bool {
		return (y.Dereference || hasFiles[link]) && !isCredential(filepath.Join(y.local.dir, link))
	})
	if err != nil {
		return err
	}
	for _, link := range y.local.outside {
		switch name := path.Join(y.volume.Path, link); {
		case hasFiles[link] && !y.NoDelete:
			return refusal(suggest.Textf("cannot follow the link %q, so the volume may have the only copy of its target", y.shown(name)).
				With(suggest.Sequence("Upload without deleting", y.commandWith("--no-delete")),
					suggest.Sequence("Permanently discard that copy", y.volumeCommand("clear", name))))
		case hasFiles[link]:
			y.lostLinks = append(y.lostLinks, link)
			delete(y.local.files, link)
		case !hasLink[link]:
			y.newLinks = append(y.newLinks, link)
		}
	}
	return nil
}

// recordedSource returns the source for the local manifest. It lists each lost link as an empty
// directory, so that submissions notice when the target is back.
func (y *syncer) recordedSource() *filecopy.VolumeSource {
	source := *y.source
	source.Tree = maps.Clone(source.Tree)
	for _, link := range y.lostLinks {
		source.Tree[link] = filecopy.VolumeEntry{Mode: os.ModeDir}
	}
	return &source
}

// follow implements followLinks for u, which has the path at in the volume, and was reached from the
// directories in above. It leaves a link that is broken or would lead to a loop.
func (s *Session) follow(ctx context.Context, u *upload, at string, above []string, isWanted func(link string) bool) error {
	links := u.outside
	u.outside, above = nil, append(slices.Clip(above), u.dir)
	for _, link := range links {
		local := filepath.Join(u.dir, link)
		target, _ := filepath.EvalSymlinks(local) // Stat reports the error
		info, err := os.Stat(local)
		isData := err == nil && (info.IsDir() || info.Mode().IsRegular())
		isLoop := isData && slices.ContainsFunc(above, func(dir string) bool { return localpath.Within(dir, target) })
		if !isData || isLoop || !isWanted(path.Join(at, link)) {
			u.outside = append(u.outside, link)
			continue
		}
		u.files[link] = filecopy.VolumeEntry{Mode: info.Mode(), Size: info.Size(), Modified: info.ModTime().UnixNano(), Followed: true}
		u.followed = append(u.followed, link)
		if !info.IsDir() {
			continue
		}
		behind, err := s.listDir(ctx, local)
		if err == nil {
			err = s.follow(ctx, behind, path.Join(at, link), above, isWanted)
		}
		if err != nil {
			return err
		}
		u.include(link, behind)
	}
	slices.Sort(u.outside)
	slices.Sort(u.followed)
	return context.Cause(ctx)
}

// include adds the contents of the directory behind a link.
func (u *upload) include(link string, behind *upload) {
	for name, e := range behind.files {
		u.files[path.Join(link, name)] = e
	}
	for _, name := range behind.outside {
		u.outside = append(u.outside, path.Join(link, name))
	}
	for _, name := range behind.followed {
		u.followed = append(u.followed, path.Join(link, name))
	}
	u.warnings = append(u.warnings, behind.warnings...)
}

// warnOfLinks warns that the volume at a mount point has received links instead of their targets.
func (s *Session) warnOfLinks(mountPoint string, links []string, canSync bool) {
	if len(links) == 0 {
		return
	}
	text := suggest.Textf("the volume has %s to outside paths, which jobs may not find, such as %q", textfmt.Count(len(links), "symbolic link"), links[0])
	isCredential := worktree.LeadsToCredentials(s.localPath(path.Join(mountPoint, links[0])))
	if isCredential {
		text = text.Within("", "; that link leads to credentials, which were not uploaded")
	}
	switch {
	case isCredential && len(links) == 1:
	case canSync:
		text = text.With(suggest.Sequence("Upload the targets instead", s.volumeCommand("sync", mountPoint, "--dereference")))
	default:
		text = text.Within("", "; keep inputs in a data volume, where rc can upload the targets")
	}
	s.Warn(text)
}
