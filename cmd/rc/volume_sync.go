package main

import (
	"slices"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/volume"
)

type volumeSyncCmd struct {
	Paths         []string `arg:"" optional:"" name:"path" help:"Data volumes, or paths in one output volume. The default is all of this checkout's data volumes."`
	Force         bool     `xor:"force" help:"Allow deleting most files, overwriting changes by jobs or other checkouts, and changing an output volume that a running job uses."`
	NoDelete      bool     `xor:"delete" help:"Keep the files that are missing locally."`
	Dereference   bool     `short:"L" xor:"links" help:"Upload the targets of symlinks that lead out of a data volume, and keep syncing them."`
	IgnoreChanges bool     `xor:"force,delete,links" help:"Sync nothing, and stop checking for local changes until the next sync."`
	Quiet         bool     `short:"q" help:"Hide transfer progress."`
	volumeFlags
}

func (v *volumeSyncCmd) Run(a *app) error {
	if slices.Contains(v.Paths, "") { // probably an unset shell variable
		return &failure.Usage{Text: "the path is empty"}
	}
	show := newMeter(a, v.Quiet || a.outcome != nil)
	defer show.close()
	s, err := a.volumeSession(v.volumeFlags)
	if err != nil {
		return err
	}
	defer s.Cluster.Client.Close()
	s.Progress = show.update
	summary, synced, err := s.Sync(a.ctx, volume.SyncOptions{Paths: v.Paths, Force: v.Force, NoDelete: v.NoDelete, IgnoreChanges: v.IgnoreChanges, Dereference: v.Dereference})
	show.close()
	if a.outcome != nil {
		a.outcome.synced = synced
	}
	if err != nil {
		return a.withResumeAdvice(err)
	}
	return a.done("%s", summary)
}
