package main

import (
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/project"
	"rcd/model"
	"rcd/wire"
)

// setupFlags are the flags of rc run and rc again for the environment that a host builds.
type setupFlags struct {
	Setup   string `placeholder:"COMMANDS" help:"Build the job's environment with these commands, cached on each host."`
	Rebuild bool   `help:"Rebuild the --setup environment even if it is cached on the host."`

	LocalPackages bool `negatable:"" help:"Install the packages of your local Python environment before --setup."`
}

// checkSetup refuses a set-up that the submit would refuse, so that no upload precedes the error, and
// --explain has it too. The values of the array must have been read.
func (v *runCmd) checkSetup() error {
	switch v.Setup = model.CleanSetup(v.Setup); {
	case v.LocalPackages && v.Sync == "":
		return &failure.Usage{Text: "--local-packages requires a copy of your files; run rc init, or add --sync DIR"}
	case v.Setup == "" && v.Rebuild:
		return &failure.Usage{Text: "--rebuild requires a setup command; add --setup, or remove --rebuild"}
	case v.Setup != "" && v.Sync == "":
		return &failure.Usage{Text: "--setup runs in a copy of your files, and the job has none; run rc init, or add --sync DIR"}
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

// adviseSetup warns those who have corrected the set-up in the file of the project, and expect --sync to use it.
func (v *againCmd) adviseSetup(a *app, earlier *wire.Job) {
	if v.Sync == "" || earlier.Setup == "" || a.given("setup") {
		return
	}
	dir, _ := filepath.Abs(v.Sync) // without a directory, there is no file
	defaults := project.Request{Dir: dir, Without: slices.DeleteFunc(project.Keys(), func(key string) bool { return key == "sync" || key == "setup" })}
	_, _, _ = defaults.Apply(a.conf) // rc run reports an invalid file
	if now := model.CleanSetup(defaults.Setup); now != "" && now != earlier.Setup {
		a.logf("warning: the job keeps its earlier setup; for the one in %s, use rc run", project.FileName)
	}
}
