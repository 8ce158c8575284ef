package main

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
	if err != nil {
		return a.withResumeAdvice(err)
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
