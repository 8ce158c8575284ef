package main

import (
	"rcd/cmd/rc/internal/failure"
	"rcd/model"
)

// setupFlags are the flags of rc run and rc again for the environment that a host builds.
type setupFlags struct {
	Setup   string `placeholder:"COMMANDS" help:"Build an environment with these commands, once on each host, and run the job in it."`
	Rebuild bool   `help:"Build the environment of --setup even if the host has one that fits."`
}

// checkSetup refuses a set-up that the submit would refuse, so that no upload precedes the error, and
// --explain has it too. The values of the array must have been read.
func (v *runCmd) checkSetup() error {
	switch v.Setup = model.CleanSetup(v.Setup); {
	case v.Setup == "" && v.Rebuild:
		return &failure.Usage{Text: "--rebuild requires a set-up; add --setup, or remove --rebuild"}
	case v.Setup != "" && v.Sync == "":
		return &failure.Usage{Text: "--setup runs in a copy of your files, and the job has none; add --sync ."}
	case v.each == nil:
		return nil
	}
	var axes []model.Axis
	for _, axis := range v.each.Axes {
		axes = append(axes, model.Axis{Name: axis.Name})
	}
	if err := model.CheckSetupOfArray(v.Setup, axes); err != nil {
		return &failure.Usage{Text: err.Error()}
	}
	return nil
}
