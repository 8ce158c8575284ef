package main

import (
	"errors"
	"fmt"

	"rcd/client"
	"rcd/filecopy"
)

type volumeMoveCmd struct {
	Host  string   `arg:"" help:"Host that will store the volumes."`
	Paths []string `arg:"" optional:"" name:"path" help:"Volumes to move. By default, all volumes of this checkout are moved."`
	Quiet bool     `short:"q" help:"Hide transfer progress."`
	volumeFlags
}

func (v *volumeMoveCmd) Run(a *app) error {
	show := newMeter(a, v.Quiet || a.outcome != nil)
	defer show.close()
	s, err := a.volumeSession(v.volumeFlags)
	if err != nil {
		return err
	}
	defer s.Cluster.Client.Close()
	s.Progress = show.update
	moved, err := s.Move(a.ctx, v.Host, v.Paths)
	show.close()
	const resume = "To resume, run the same command again"
	_, begun := errors.AsType[*client.CopyError](err)
	_, explained := errors.AsType[*filecopy.RemoteError](err)
	switch {
	case err != nil && a.interrupted():
		return a.endInterrupted("interrupted", resume)
	case begun && !explained:
		return fmt.Errorf("%w. %s", err, resume)
	case err != nil:
		return err
	}
	if a.outcome != nil {
		a.outcome.moved = moved
	}
	for _, m := range moved {
		if err := a.done("volume %s is at %s", m.Path, m.Location()); err != nil {
			return err
		}
	}
	return nil
}
