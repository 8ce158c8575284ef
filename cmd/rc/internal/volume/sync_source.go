package volume

import (
	"context"
	"fmt"
	"os"
	"time"

	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
)

// This file records on this machine what was uploaded, so that rc can detect later local changes
// when the user submits a job.

func (s *Session) hasLocalDir(mountPoint string) bool {
	_, err := os.Lstat(s.localPath(mountPoint))
	return err == nil
}

func (s *Session) sourceID(ctx context.Context, mountPoint string) (string, error) {
	store, err := s.state(ctx)
	if err != nil {
		return "", err
	}
	// Make sure that the checkout has a record, so that its source ID survives a rename. The record
	// may be missing, because using a read-only entry that names its directory in .rc.yaml does not
	// create one.
	_ = store.UpdateCheckout(ctx, s.File.Checkout, func(*volumestate.Checkout) {})
	return store.SourceID(ctx, s.localPath(mountPoint))
}

// sourceOf describes an upload for the manifest. It must be called before any file is sent, so that
// an edit during the upload counts as a change.
func (s *Session) sourceOf(ctx context.Context, mountPoint string, u *upload) (source *filecopy.VolumeSource, err error) {
	source = &filecopy.VolumeSource{Dir: u.dir, Tree: u.files}
	if source.ID, err = s.sourceID(ctx, mountPoint); err != nil || u.dir == "" {
		return source, err
	}
	source.Changed, err = localchanges.ChangeTimes(ctx, u.dir, u.followed...)
	return source, err
}

// seedSource describes the initial upload of a new volume for its manifest. It returns nil for an
// output volume, which has no manifest.
func (a *adder) seedSource(ctx context.Context, planned *seed) (*filecopy.VolumeSource, error) {
	if !a.canSync() {
		return nil, nil
	}
	return a.sourceOf(ctx, a.entry.Path, planned.local)
}

// recordSynced records on this machine that the host's copy of the volume in dir matches source. It
// does nothing if source is nil.
func (s *Session) recordSynced(ctx context.Context, dir, host string, source *filecopy.VolumeSource) error {
	if source == nil {
		return nil
	}
	store, err := s.state(ctx)
	if err != nil {
		return err
	}
	if err := source.WriteManifest(store.ManifestFile(dir)); err != nil {
		return fmt.Errorf("record the uploaded files on this machine: %w; fix that, and run rc volume sync", err)
	}
	if err := store.SetIgnoresChanges(ctx, dir, source.ID, false); err != nil {
		return err
	}
	err = store.UpdateCopies(ctx, dir, func(c *volumestate.Copies) {
		c.MarkCurrent(host)
	})
	if err != nil {
		return err
	}
	slow := time.AfterFunc(2*time.Second, func() { s.Note(suggest.Text("computing checksums, to recognize later edits")) })
	defer slow.Stop()
	// The upload is complete, so an error must not fail it. Without checksums, touch counts as an edit.
	_ = localchanges.Data{Dir: source.Dir, Source: source.ID, Manifest: store.ManifestFile(dir)}.SaveSums(ctx)
	return nil
}

func (s *Session) ignoreChanges(ctx context.Context, volumes []located) error {
	store, err := s.state(ctx)
	if err != nil {
		return err
	}
	for _, v := range volumes {
		source, err := s.sourceID(ctx, v.Path)
		if err != nil {
			return err
		}
		if err := store.SetIgnoresChanges(ctx, v.Dir, source, true); err != nil {
			return err
		}
	}
	return nil
}

// withoutIgnored omits the volumes for which the user has run rc volume sync --ignore-changes.
// Their local directories probably contain only a sample of the data, so they are synced only when
// the user names them.
func (s *Session) withoutIgnored(ctx context.Context, volumes []located) (rest []located, _ error) {
	store, err := s.state(ctx)
	if err != nil {
		return nil, err
	}
	for _, v := range volumes {
		source, err := s.sourceID(ctx, v.Path)
		if err != nil {
			return nil, err
		}
		ignored, err := store.IgnoresChanges(v.Dir, source)
		if err != nil {
			return nil, err
		}
		if ignored {
			s.Note(suggest.Textf("skipped %q because of --ignore-changes; name it to sync it", s.shown(v.Path)))
		} else {
			rest = append(rest, v)
		}
	}
	return rest, nil
}
