package wire

import (
	"fmt"
	"slices"
	"strings"

	"rcd/model"
)

// MaxAmount limits counts in requests, so that a model.JobSpec can represent them. The lease table
// checks the real limits.
const MaxAmount = 10_000

// Spec converts a request to the job that it describes, which shares its slices and maps. It checks
// only what a model.JobSpec cannot represent; call Validate on the result. The error is like one of
// Validate.
func (in SubmitRequest) Spec() (model.JobSpec, error) {
	kind, ok := model.ParseJobKind(in.Kind)
	if !ok {
		return model.JobSpec{}, fmt.Errorf("kind %q is unknown; use job, hold or copy", in.Kind)
	}
	stdio, ok := model.ParseStdio(in.Stdio)
	if !ok {
		return model.JobSpec{}, fmt.Errorf("stdio %q is unknown; leave it out, or use stdin, tty or pipe", in.Stdio)
	}
	if err := model.CheckPriority(in.Priority); err != nil {
		return model.JobSpec{}, err
	}
	hold, ok := model.ParseJobID(in.Hold)
	if !ok && in.Hold != "" {
		return model.JobSpec{}, fmt.Errorf("no such hold %q; use the complete ID of your hold, as printed by rc jobs", in.Hold)
	}
	of, ok := model.ParseJobID(in.Job)
	if !ok && in.Job != "" {
		return model.JobSpec{}, fmt.Errorf("no such job %q; use the complete ID, as printed by rc jobs", in.Job)
	}
	for name, n := range map[string]int{"count": in.Count, "hosts": in.Hosts, "retries": in.Retries, "cpus": in.CPUs} {
		if n < 0 || n > MaxAmount {
			return model.JobSpec{}, fmt.Errorf("%s is %d; use 0 to %d", name, n, MaxAmount)
		}
	}
	after, err := model.ParseDependencies(in.After, in.AfterAny)
	if err != nil {
		return model.JobSpec{}, err
	}
	entrypoint := ""
	if in.Entrypoint != nil {
		entrypoint = *in.Entrypoint
	}
	return model.JobSpec{
		After:        after,
		Kind:         kind,
		Pinned:       pinned(in.DeviceID),
		Selector:     in.Selector,
		Command:      in.Command,
		Cwd:          in.Cwd,
		Env:          in.Env,
		Submitter:    in.Submitter,
		ClientKey:    in.IdempotencyKey,
		Priority:     int8(in.Priority),
		MaxRuntimeS:  in.MaxRuntimeSeconds,
		IdleTimeoutS: in.IdleTimeoutSeconds,
		Stdio:        stdio,
		Note:         in.Reason,
		NoWait:       in.NoWait,
		Hold:         hold,
		SessionS:     in.SessionSeconds,
		ClientCwd:    in.ClientCwd,
		ClientVenv:   in.ClientVenv,
		Count:        uint32(in.Count),
		Hosts:        uint32(in.Hosts),
		Retries:      uint32(in.Retries),
		Of:           of,
		Files:        in.Files,
		Bundle:       (*model.Bundle)(in.Bundle),
		Image:        in.Image,
		Mounts:       in.Mounts,
		Entrypoint:   entrypoint,
		NoEntrypoint: in.Entrypoint != nil && entrypoint == "",
		Pull:         model.Pull(in.Pull),
		NoGPU:        in.NoGPU,
		MemoryBytes:  in.MemoryBytes,
		CPUs:         uint32(in.CPUs),
		Notify:       in.Notify,
		Name:         in.Name,
	}, nil
}

// pinned returns the device IDs of a request sorted and without duplicates, as in model.JobSpec.
func pinned(text string) string {
	if !strings.Contains(text, ",") {
		return text
	}
	ids := strings.Split(text, ",")
	slices.Sort(ids)
	return strings.Join(slices.Compact(ids), ",")
}
