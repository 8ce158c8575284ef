package mcp

import (
	"cmp"
	"context"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// AgainArgs are the arguments of the tool again. Those that are missing keep their earlier value.
type AgainArgs struct {
	Job        string            `json:"job" jsonschema:"Full ID of your job or array."`
	Failed     bool              `json:"failed,omitempty" jsonschema:"Arrays: rerun only jobs that did not succeed."`
	Sync       string            `json:"sync,omitempty" jsonschema:"Absolute path of a local directory to upload instead of the original files."`
	Resume     bool              `json:"resume,omitempty" jsonschema:"Start with the files that the earlier job wrote, such as checkpoints."`
	Saved      bool              `json:"saved,omitempty" jsonschema:"With resume: use the last rc save."`
	Command    string            `json:"command,omitempty" jsonschema:"New bash command line."`
	Env        map[string]string `json:"env,omitempty" jsonschema:"Environment variables to add or replace."`
	Name       *string           `json:"name,omitempty" jsonschema:"New name."`
	MaxRuntime string            `json:"max_runtime,omitempty" jsonschema:"New time limit, such as 8h."`
	Device     string            `json:"device,omitempty" jsonschema:"New device."`
	Select     string            `json:"select,omitempty" jsonschema:"New selector, such as vram>=80G."`
	GPUs       *int              `json:"gpus,omitempty" jsonschema:"New GPU count; 0 for none."`
	VRAM       string            `json:"vram,omitempty" jsonschema:"New GPU memory; 0 for a whole GPU."`
	Mem        string            `json:"mem,omitempty" jsonschema:"New memory limit, such as 64G."`
	CPUs       *int              `json:"cpus,omitempty" jsonschema:"New minimum host CPU count."`
	In         string            `json:"in,omitempty" jsonschema:"ID of your hold to run in."`
	AtOnce     *int              `json:"at_once,omitempty" jsonschema:"Arrays: as in run; 0 for no limit."`
	MaxFails   *int              `json:"max_fails,omitempty" jsonschema:"Arrays: as in run; 0 for no limit."`
	After      []string          `json:"after,omitempty" jsonschema:"As in run. Dependencies are not inherited."`
	AfterAny   []string          `json:"after_any,omitempty" jsonschema:"As in run."`
	SetupArgs
	VolumeArgs
	ChangesArgs
	ContainerArgs
	EndArgs
	ResultOptions
	FetchOption
	WaitArgs
	RequestID string `json:"request_id,omitempty" jsonschema:"Idempotency key. Repeating a call with the same key returns the same job."`
}

// changes returns what the arguments change.
func (in AgainArgs) changes() (*job.Again, error) {
	switch isArray := describe.IsArrayID(in.Job); {
	case !isArray && (in.Failed || in.AtOnce != nil || in.MaxFails != nil):
		return nil, &failure.Usage{Text: "failed, at_once and max_fails require the ID of an array, such as a-12"}
	case in.LocalPackages != nil && in.Sync == "":
		return nil, &failure.Usage{Text: "the local packages are part of the job's files; add the argument sync"}
	case isArray && in.In != "":
		return nil, &failure.Usage{Text: "an array cannot run inside a hold; omit the in argument"}
	}
	if err := in.checkFiles(in.Sync); err != nil {
		return nil, err
	}
	c := client.AgainOptions{Name: in.Name, Env: in.Env, DeviceID: in.Device, Selector: in.Select, GPUs: in.GPUs, CPUs: in.CPUs, Resume: in.Resume, ResumeSaved: in.Saved}
	c.Setup, c.Rebuild = in.Setup, in.Rebuild
	if strings.TrimSpace(in.Command) != "" {
		c.Command = []string{"bash", "-c", in.Command}
	}
	limit, err := timeArg("max_runtime", in.MaxRuntime)
	if err := cmp.Or(err, joboption.CheckLimit("max_runtime", limit)); err != nil {
		return nil, err
	}
	if limit != 0 {
		c.MaxRuntime = &limit
	}
	if c, err = in.changeEnd(c); err != nil {
		return nil, err
	}
	if c, err = in.changeResults(c); err != nil {
		return nil, err
	}
	if in.VRAM != "" {
		size, err := vramArg(in.VRAM)
		if err != nil {
			return nil, err
		}
		c.VRAMBytes = &size
	}
	if in.Mem != "" {
		size, err := typed.Size(in.Mem)
		if err != nil {
			return nil, &failure.Usage{Text: "mem: " + err.Error()}
		}
		c.MemoryBytes = &size
	}
	return &job.Again{ID: in.Job, Volumes: in.Volume, InHold: in.In != "", LocalPackages: in.LocalPackages, Changes: in.change(c), Members: client.AgainArrayOptions{Failed: in.Failed, AtOnce: in.AtOnce, MaxFails: in.MaxFails}}, nil
}

// check refuses a job that the tool run would not submit.
func (in AgainArgs) check(earlier *wire.Job) error {
	noTimeLimit := earlier.MaxRuntimeSeconds == 0 && in.MaxRuntime == ""
	selectsDevices := in.Device+in.Select != "" || in.GPUs != nil
	outsideHold := in.In == "" && (earlier.Hold == "" || selectsDevices)
	switch {
	case earlier.Kind != model.KindJob.String(): // the controllers name the reason
	case earlier.Service != "":
		return failure.Misuse(suggest.Textf("job %s belongs to service %s", earlier.ID, earlier.Service).
			With(suggest.RC("To roll the service back, run in a shell", "again", earlier.ID)))
	case earlier.Stdio != "":
		return &failure.Usage{Text: "job " + earlier.ID + " had a terminal or read stdin, and its input is not stored; use the run tool"}
	case noTimeLimit && outsideHold:
		return &failure.Usage{Text: in.Job + ` had no time limit; set a time limit, such as "max_runtime":"1h"`}
	}
	return checkNotInEnv(earlier.Secrets, in.Env)
}

// Again submits a job or an array again, and waits for it for some time.
func (t *Tools) Again(ctx context.Context, in AgainArgs, progress func(string)) (*Answer, error) {
	again, err := in.changes()
	if err != nil {
		return nil, err
	}
	if err := checkCommandTokens(in.Command, in.Env); err != nil {
		return nil, err
	}
	again.Secret = t.secrets.value
	wait, requestID := in.WaitArgs, in.RequestID
	var hold *wire.JobView
	if in.In != "" {
		if hold, err = t.enter(ctx, in.In, wait.duration()); err != nil {
			return nil, err
		}
	}
	in.Wait, in.RequestID = 0, ""
	o, err := t.submit(requestID, in, func(o *order, placed func(string)) error {
		r := t.track(t.ctx, o.messages)
		r.Files, r.After, r.AfterAny, again.Changes.RequestID = in.Sync, in.After, in.AfterAny, o.requestID
		r.IgnoreChanges = in.IgnoreChanges
		if in.Sync != "" {
			again.Mirror = in.Mirror
		}
		earlier, request, err := r.Repeat(again)
		if err != nil {
			return err
		}
		if err := in.check(earlier); err != nil {
			return err
		}
		o.fetches = t.fetchesAgain(in, earlier, r.Mirror)
		if hold != nil {
			r.Enter(hold, &request)
		}
		return o.start(r, request, earlier.Bundle != nil || len(in.After)+len(in.AfterAny)+len(in.From) > 0, placed)
	})
	if err != nil {
		return nil, err
	}
	a, err := t.follow(ctx, o, wait, progress)
	if err == nil {
		a.Message += batchWarning(RunArgs{Command: in.Command, Sync: in.Sync})
	}
	if err == nil && o.fetches {
		t.addFetch(ctx, a, progress)
	}
	return a, err
}
