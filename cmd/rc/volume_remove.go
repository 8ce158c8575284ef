package main

import (
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/volume"
)

type volumeRemoveCmd struct {
	Volume  string `arg:"" help:"Path of a volume in this project, or HOST:DIR from rc volume list --all."`
	Delete  bool   `help:"Permanently delete the volume's files on its hosts."`
	Account string `placeholder:"NAME" help:"Unix account to delete from, if several accounts on the host have the directory."`
	volumeFlags
}

func (v *volumeRemoveCmd) Run(a *app) error {
	location, isLocation := volume.ParseLocation(v.Volume)
	open := a.volumeSession
	switch {
	case v.Volume == "": // probably an unset shell variable
		return &failure.Usage{Text: "the path is empty"}
	case isLocation && !v.Delete:
		return &failure.Usage{Text: "HOST:DIR requires --delete; to forget a volume and keep its files, give its path in the project"}
	case v.Account != "" && !v.Delete:
		return &failure.Usage{Text: "--account requires --delete"}
	case isLocation:
		open = a.volumeSessionWithoutProject
	}
	s, err := open(v.volumeFlags)
	if err != nil {
		return err
	}
	defer s.Cluster.Client.Close()
	var summary string
	switch {
	case isLocation:
		summary, err = s.DeleteLocation(a.ctx, location, v.Account)
	case v.Delete:
		summary, err = s.Delete(a.ctx, v.Volume, v.Account)
	default:
		summary, err = s.Forget(a.ctx, v.Volume)
	}
	if err != nil {
		return err
	}
	return a.done("%s", summary)
}
