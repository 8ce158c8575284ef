package volume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/filecopy"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// A symlink that leads out of a volume is uploaded as a link, because the hosts may have its target
// too. rc volume sync --dereference uploads the target instead, as ordinary files. Later syncs and
// submissions follow a link where the local manifest has files. A host's files are no sign of
// consent, because jobs can write them.

// followLinks replaces outside links in the upload with their targets, where the user has chosen that.
func (y *syncer) followLinks(ctx context.Context) error {
	if len(y.local.outside) == 0 {
		return nil
	}
	store, err := y.state(ctx)
	if err != nil {
		return err
	}
	copied, isCredential := localchanges.CopiedPaths(store.ManifestFile(y.volume.Dir)), worktree.CredentialFilter()
	isWanted := func(link string) bool { return y.Dereference || copied[link] }
	if err := y.follow(ctx, y.local, "", isWanted, isCredential); err != nil {
		return err
	}
	hasLink, hasFiles := map[string]bool{}, map[string]bool{}
	y.unread, y.omitted = map[string]error{}, filecopy.VolumeTree{}
	for _, host := range y.hostsOf(y.volume.Volume) {
		there, err := y.readCopy(ctx, host, y.volume.Dir)
		y.unread[host] = err
		for name, e := range there.tree {
			hasLink[name], hasFiles[name] = hasLink[name] || e.Target != "", hasFiles[name] || e.Target == ""
		}
	}
	for _, link := range y.local.outside {
		if !hasFiles[link] {
			if !hasLink[link] {
				y.newLinks = append(y.newLinks, link)
			}
			continue
		}
		name := path.Join(y.volume.Path, link)
		_, err := localchanges.StatTarget(y.local.dir, link, isCredential)
		text := suggest.Textf("the volume may have the only copy of %q, and rc cannot follow your link there, because %v", y.shown(name), err)
		if err == nil {
			text = suggest.Textf("the volume has files at %q, where you have a link to %q", y.shown(name), y.local.files[link].Target).
				With(suggest.Sequence("Upload the targets of all outside links", y.commandWith("--dereference")))
		}
		if !y.NoDelete {
			return refusal(text.With(suggest.Sequence("Upload without deleting", y.commandWith("--no-delete")),
				suggest.Sequence("Permanently discard that copy", y.volumeCommand("clear", name))))
		}
		y.Warn(text)
		y.omitted[link] = y.local.files[link]
		if isWanted(link) && errors.Is(err, localchanges.ErrNoTarget) { // follow it again when the target is back
			y.omitted[link] = filecopy.VolumeEntry{Mode: os.ModeDir}
		}
		delete(y.local.files, link)
	}
	return nil
}

// recordedSource returns the source for the local manifest, which also lists the omitted links.
func (y *syncer) recordedSource() *filecopy.VolumeSource {
	source := *y.source
	source.Tree = maps.Clone(source.Tree)
	maps.Copy(source.Tree, y.omitted)
	return &source
}

// follow implements followLinks for u, which has the path at in the volume.
func (y *syncer) follow(ctx context.Context, u *upload, at string, isWanted, isCredential func(string) bool) error {
	links := u.outside
	u.outside = nil
	for _, link := range links {
		name, local := path.Join(at, link), filepath.Join(u.dir, link)
		info, err := localchanges.StatTarget(y.local.dir, name, isCredential)
		if err != nil || !isWanted(name) {
			u.outside = append(u.outside, link)
			continue
		}
		u.files[link] = filecopy.VolumeEntry{Mode: info.Mode(), Size: info.Size(), Modified: info.ModTime().UnixNano(), Followed: true}
		u.followed = append(u.followed, link)
		if !info.IsDir() {
			target, _ := filepath.EvalSymlinks(local) // StatTarget has resolved it
			if worktree.UsuallySecret(link) || worktree.UsuallySecret(filepath.ToSlash(target)) {
				u.warnings = append(u.warnings, fmt.Sprintf("sending %q, which may contain secrets; to exclude it, remove the link %q", target, name))
			}
			continue
		}
		behind, err := y.listDir(ctx, local)
		if err == nil {
			err = y.follow(ctx, behind, name, isWanted, isCredential)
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
	top, isCredential := s.localPath(mountPoint), worktree.CredentialFilter()
	if isCredential(filepath.Join(top, links[0])) {
		text = text.Within("", "; that link leads to credentials, which were not uploaded")
	}
	canFollow := func(link string) bool {
		_, err := localchanges.StatTarget(top, link, isCredential)
		return err == nil
	}
	switch {
	case !slices.ContainsFunc(links, canFollow):
	case canSync:
		text = text.With(suggest.Sequence("Upload the targets instead", s.volumeCommand("sync", mountPoint, "--dereference")))
	default:
		text = text.Within("", "; keep inputs in a data volume, where rc can upload the targets")
	}
	s.Warn(text)
}
