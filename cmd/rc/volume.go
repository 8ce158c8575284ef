package main

import (
	"errors"
	"fmt"
	"os"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/project"
	"rcd/cmd/rc/internal/volume"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/model"
)

type volumeCmd struct {
	List   volumeListCmd   `cmd:"" default:"withargs" help:"List this project's volumes, with their hosts and sizes."`
	Add    volumeAddCmd    `cmd:"" help:"Store a directory on a host and mount it into jobs."`
	Sync   volumeSyncCmd   `cmd:"" help:"Apply local changes to a data volume, or restore a checkpoint."`
	Move   volumeMoveCmd   `cmd:"" help:"Move volumes to another host."`
	Clear  volumeClearCmd  `cmd:"" help:"Delete paths in a volume, or empty the volume."`
	Remove volumeRemoveCmd `cmd:"" help:"Forget where a volume is stored, or delete it."`
}

// volumeFlags are the flags of the commands that change a volume.
type volumeFlags struct {
	Profile string `placeholder:"NAME" help:"Use the volume defined in this .rc.yaml profile."`
	Yes     bool   `help:"Do not ask for confirmation."`
	resultFlag
}

// volumeSession opens the project in the current directory. The caller closes the session's client.
func (a *app) volumeSession(flags volumeFlags) (*volume.Session, error) {
	here, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	file, err := project.OpenVolumeFile(here, flags.Profile)
	if err != nil {
		return nil, err
	}
	s, err := a.volumeSessionWithoutProject(flags)
	if err == nil {
		s.File = file
	}
	return s, err
}

// volumeSessionWithoutProject is volumeSession for commands that work in any directory.
func (a *app) volumeSessionWithoutProject(flags volumeFlags) (*volume.Session, error) {
	s := &volume.Session{Profile: flags.Profile}
	c, err := a.clientAs(a.conf.Submitter)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if s.Submitter, err = a.conf.Owner(a.ctx, c, a.conf.Submitter); err != nil {
		return nil, err
	}
	owner, err := a.clientAs(s.Submitter) // with a shared token, listing results requires the name
	if err != nil {
		return nil, err
	}
	s.Cluster = a.cluster(owner)
	s.Note = a.say
	s.Warn = func(m suggest.Message) {
		a.say(m.Within("warning: ", ""))
		if a.outcome != nil {
			a.outcome.warn(m)
		}
	}
	s.Confirm = func(action string) error {
		if flags.Yes {
			return nil
		}
		if !term.CanAsk() || a.outcome != nil {
			return &failure.Usage{Text: "this would " + action + "; add --yes to confirm"}
		}
		yes, err := term.Confirm(a.ctx, human.Clean("This will "+action+". Continue?"))
		if err == nil && !yes {
			return errors.New("canceled; nothing was changed")
		}
		return err
	}
	return s, nil
}

type volumeAddCmd struct {
	Path      *string  `arg:"" optional:"" help:"Project path where jobs see the volume, such as data or out. Default: every volume in .rc.yaml."`
	On        []string `placeholder:"HOST" help:"Host that stores the volume. Multiple hosts require --ro or --dir."`
	Dir       string   `placeholder:"DIR" help:"Use this existing directory on the host, and copy nothing."`
	Attach    string   `placeholder:"HOST:DIR" help:"Share this existing volume of another checkout, and copy nothing."`
	Shared    bool     `xor:"entry" help:"Write the host and directory into .rc.yaml, so that all of your checkouts use one volume."`
	Convert   bool     `xor:"entry" help:"Remove the host and directory from .rc.yaml, and keep the volume for this checkout."`
	Ro        bool     `xor:"mode" help:"Mount the volume read-only."`
	Rw        bool     `xor:"mode" help:"Mount the volume read-write, without downloading its files. This is the default for a new volume."`
	Outputs   bool     `xor:"mode" help:"Create an output volume: rc downloads small files after each run, and each array member uses its own subdirectory."`
	From      string   `placeholder:"JOB" help:"If file versions conflict, fill the volume from this job's results, including files inherited from earlier jobs."`
	NoResults bool     `help:"Copy only local files into the volume, skipping job results that were not downloaded."`
	Quiet     bool     `short:"q" help:"Hide transfer progress."`
	volumeFlags
}

func (v *volumeAddCmd) check(a *app) error {
	isEmpty := func(flag, value string) bool { return a.given(flag) && value == "" }
	switch {
	case v.Path != nil && *v.Path == "", isEmpty("dir", v.Dir), isEmpty("attach", v.Attach):
		return &failure.Usage{Text: "the path is empty"}
	case v.From != "" && (v.NoResults || v.Dir != ""):
		return &failure.Usage{Text: "--from cannot be combined with --no-results or --dir"}
	case v.Attach != "" && (v.On != nil || v.Dir+v.From != ""):
		return &failure.Usage{Text: "--attach cannot be combined with --on, --dir or --from"}
	case v.Path == nil && (v.Dir+v.Attach+v.From != "" || v.Ro || v.Rw || v.Outputs):
		return &failure.Usage{Text: "--dir, --attach, --from and the modes apply to one volume; name its path"}
	}
	return nil
}

func (v *volumeAddCmd) Run(a *app) error {
	if err := v.check(a); err != nil {
		return err
	}
	show := newMeter(a, v.Quiet || a.outcome != nil)
	defer show.close()
	s, err := a.volumeSession(v.volumeFlags)
	if err != nil {
		return err
	}
	defer s.Cluster.Client.Close()
	s.Progress = show.update
	o := volume.AddOptions{On: v.On, Dir: v.Dir, Attach: v.Attach, Shared: v.Shared, Convert: v.Convert, Writable: v.Rw, From: v.From, NoResults: v.NoResults}
	if v.Ro {
		o.Mode = model.VolumeReadOnly
	} else if v.Outputs {
		o.Mode = model.VolumeOutputs
	}
	add := s.AddAll
	if v.Path != nil {
		add, o.Path = s.Add, *v.Path
	}
	summary, err := add(a.ctx, o)
	show.close()
	if err != nil {
		return a.withResumeAdvice(err)
	}
	return a.done("%s", summary)
}

// withResumeAdvice says how to continue a volume transfer that was interrupted or lost its connection.
func (a *app) withResumeAdvice(err error) error {
	const resume = "To resume, run the same command again"
	_, begun := errors.AsType[*client.CopyError](err)
	_, explained := errors.AsType[*filecopy.RemoteError](err)
	switch {
	case a.interrupted():
		return a.endInterruptedWith("interrupted", suggest.Text(resume))
	case begun && !explained:
		return fmt.Errorf("%w. %s", err, resume)
	}
	return err
}

type volumeListCmd struct {
	All bool `help:"List your volumes of all projects on all hosts. Administrators see every user's."`
	format
}

func (v *volumeListCmd) Run(a *app) error {
	if v.All {
		return v.listAll(a)
	}
	s, err := a.volumeSession(volumeFlags{})
	if err != nil {
		return err
	}
	defer s.Cluster.Client.Close()
	rows, err := s.List(a.ctx)
	if err != nil {
		return err
	}
	if err := volume.Listing().Print(a.stdout, v.Output, rows, nil); err != nil || table.IsData(v.Output) {
		return err
	}
	if len(rows) == 0 {
		a.say(suggest.Text("this project has no volumes").With(suggest.RC("See", "volume", "add", "--help")))
	}
	said := map[string]bool{"": true}
	for _, row := range rows {
		if text := row.Message.String(); !said[text] {
			said[text] = true
			a.say(row.Message)
		}
	}
	return nil
}

type volumeClearCmd struct {
	Paths []string `arg:"" name:"path" sep:"none" help:"Volumes to empty, or paths inside volumes to delete, e.g. out/run7."`
	On    string   `placeholder:"HOST" help:"Delete the old copy on a host that the volume no longer uses."`
	volumeFlags
}

func (v *volumeClearCmd) Run(a *app) error {
	if a.given("on") && v.On == "" {
		return &failure.Usage{Text: "the host is empty"}
	}
	s, err := a.volumeSession(v.volumeFlags)
	if err != nil {
		return err
	}
	defer s.Cluster.Client.Close()
	summary, err := s.Clear(a.ctx, v.Paths, v.On)
	if err != nil {
		if summary != "" {
			a.logf("%s", summary)
		}
		return err
	}
	return a.done("%s", summary)
}
