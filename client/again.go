package client

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"rcd/model"
	"rcd/wire"
)

// AgainOptions are the changes to apply when resubmitting a job. The fields have the same meaning
// as in SubmitOptions; see wire.AgainRequest for details. A nil pointer keeps the earlier job's
// value, and a pointer to a zero value clears it.
type AgainOptions struct {
	Submitter string
	Name, Cwd *string
	Command   []string // empty keeps the earlier command
	// Env is added to the earlier environment, after the variables in UnsetEnv have been removed.
	Env                     map[string]string
	UnsetEnv                []string
	Priority, Retries, CPUs *int
	MaxRuntime, IdleTimeout *time.Duration
	Keep                    *time.Duration
	Requeue, Preemptible    *bool
	MemoryBytes, VRAMBytes  *int64
	Image, Pull, Setup      *string
	Entrypoint              *string // "" means no entrypoint, not the image's default
	Mounts, Notify          *[]string
	// Secrets names more variables to treat as secret, in addition to those of the earlier job. The
	// cluster does not keep the values of the earlier job's secrets, so each must be supplied again
	// in Env or removed with UnsetEnv.
	Secrets []string
	// Stdio must be set if the earlier job had a terminal or read its stdin.
	Stdio *string
	// To replace the earlier job's files, set either Bundle (a project uploaded with StoreBundle)
	// or Files (see SubmitOptions.Files). If neither is set, the new job reuses the earlier files,
	// and Again returns ErrBundleMissing if they are no longer stored.
	Bundle *wire.Bundle
	Mirror *model.Mirror // the --mirror settings for Bundle
	// Volumes replaces all volumes of the earlier job.
	Volumes      *model.Volumes
	VolumeSubdir *string
	Files        bool
	// Setting Results cancels the earlier job's NoResults, and setting NoResults cancels its
	// Results.
	Results, From *[]string
	NoResults     *bool

	// Setting any of these fields changes which devices the job requests. GPUs is the number of
	// GPUs per host; 0 makes it a CPU-only job.
	DeviceID, Selector string
	GPUs               *int
	Count, Hosts       int
	Hold, Job          string

	// These fields are never inherited from the earlier job.
	After, AfterAny       []string
	NoWait, Merge         bool
	Survive               bool
	Screen                model.Screen
	Rebuild               bool
	Session, QueueSession time.Duration
	StartBy               time.Time
	RequestID             string
	// Resume starts the new job with the files that the earlier job created or changed.
	Resume bool
	// ResumeSaved lets Resume use the snapshot of files that the earlier job stored when it last
	// ran the command "rc save".
	ResumeSaved bool
}

// AgainArrayOptions select which members of an array to resubmit, and change the array's limits.
type AgainArrayOptions struct {
	// Failed resubmits only the members that have not succeeded. Each keeps its parameter values
	// and its index in the array.
	Failed bool
	// Each gives new values to the array's parameters with the same names, and adds any new
	// parameters. It cannot be combined with Failed.
	Each             []wire.Axis
	AtOnce, MaxFails *int // nil keeps the earlier limit; 0 means no limit
}

// Again resubmits a job with its files and options, and returns the new job. id must be a full job
// ID. Only the job's owner may call it; admins may not. It retries and fails in the same way as
// Submit.
func (c *Client) Again(ctx context.Context, id string, o AgainOptions) (*wire.Job, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	job, _, err := fetch[wire.Job](ctx, c, c.againCall(jobPath(id, "/again"), o, o.request(c.submitter)))
	return job, err
}

// AgainArray is like Again, but resubmits a job array.
func (c *Client) AgainArray(ctx context.Context, id string, o AgainOptions, a AgainArrayOptions) (*wire.Resubmitted, error) {
	if err := cmp.Or(o.check(), ArrayOptions{Each: a.Each}.check()); err != nil {
		return nil, err
	}
	in := wire.ArrayAgainRequest{Job: o.request(c.submitter), Failed: a.Failed, Each: a.Each, AtOnce: a.AtOnce, MaxFails: a.MaxFails}
	out, _, err := fetch[wire.Resubmitted](ctx, c, c.againCall(arrayPath(id, "/again"), o, in))
	return out, err
}

func (c *Client) againCall(path string, o AgainOptions, in any) *call {
	return &call{
		method: http.MethodPost, path: path, in: in, headers: c.submitHeaders(SubmitOptions{StartBy: o.StartBy, QueueSession: o.QueueSession, Merge: o.Merge, Survive: o.Survive, Screen: o.Screen}),
		requestID: cmp.Or(o.RequestID, NewRequestID()), retryTimeout: c.longRetryTimeout,
	}
}

// check returns an error if any text in o is not valid UTF-8, which JSON would silently change.
func (o AgainOptions) check() error {
	texts := slices.Concat(o.Command, o.UnsetEnv, valueOf(o.Mounts), valueOf(o.Notify), valueOf(o.Results), valueOf(o.From), []string{valueOf(o.Name), valueOf(o.Cwd), valueOf(o.Image)})
	return SubmitOptions{Submitter: o.Submitter, DeviceID: o.DeviceID, Selector: o.Selector, Env: o.Env, Secrets: o.Secrets, Entrypoint: o.Entrypoint, Setup: valueOf(o.Setup), Screen: o.Screen, Command: texts,
		Volumes: valueOf(o.Volumes), VolumeSubdir: valueOf(o.VolumeSubdir)}.check()
}

func valueOf[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// request builds the request body. submitter is the default for o.Submitter.
func (o AgainOptions) request(submitter string) wire.AgainRequest {
	// A nil list would be sent as JSON null, which would keep the earlier job's volumes.
	if o.Volumes != nil && *o.Volumes == nil {
		o.Volumes = &model.Volumes{}
	}
	inSeconds := func(d *time.Duration) *int64 {
		if d == nil {
			return nil
		}
		return new(seconds(*d))
	}
	// list turns a pointer to a nil slice into a pointer to an empty one. A nil slice would be sent
	// as JSON null, which would keep the earlier job's value.
	list := func(p *[]string) *[]string {
		if p == nil {
			return nil
		}
		return new(append([]string{}, *p...))
	}
	return wire.AgainRequest{
		Submitter: cmp.Or(o.Submitter, submitter), Name: o.Name, Command: o.Command, Cwd: o.Cwd, Env: o.Env, UnsetEnv: o.UnsetEnv,
		Priority: o.Priority, MaxRuntimeSeconds: inSeconds(o.MaxRuntime), IdleTimeoutSeconds: inSeconds(o.IdleTimeout), Retries: o.Retries,
		MemoryBytes: o.MemoryBytes, VRAMBytes: o.VRAMBytes, CPUs: o.CPUs, Image: o.Image, Mounts: list(o.Mounts), Notify: list(o.Notify), Stdio: o.Stdio,
		Bundle: o.Bundle, Files: o.Files, DeviceID: o.DeviceID, Selector: o.Selector, GPUs: o.GPUs, Count: o.Count, Hosts: o.Hosts,
		Entrypoint: o.Entrypoint, Pull: o.Pull, Requeue: o.Requeue, Preemptible: o.Preemptible, KeepSeconds: inSeconds(o.Keep),
		Hold: o.Hold, Job: o.Job, After: o.After, AfterAny: o.AfterAny, NoWait: o.NoWait, SessionSeconds: seconds(o.Session),
		Results: list(o.Results), NoResults: o.NoResults, From: list(o.From), Secrets: o.Secrets, Resume: o.Resume, ResumeSaved: o.ResumeSaved,
		Setup: o.Setup, Rebuild: o.Rebuild, Mirror: o.Mirror,
		Volumes: o.Volumes, VolumeSubdir: o.VolumeSubdir,
	}
}
