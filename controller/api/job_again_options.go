package api

import (
	"maps"
	"slices"
	"strings"

	"rcd/model"
	"rcd/model/selector"
	"rcd/wire"
)

// requestOf reconstructs the request that submitted job j, so that the job can be rerun. It omits
// the options that applied only to the original submission: dependencies, deadline, session,
// no_wait, rebuild and idempotency key. It copies any data that submitting the request would
// modify, so the stored job stays intact.
func requestOf(j *model.Job) wire.SubmitRequest {
	in := wire.SubmitRequest{
		Kind: j.Kind.String(), Name: j.Name, Reason: j.Note, Submitter: j.Submitter, Notify: j.Notify,
		Command: j.Command, Env: maps.Clone(j.Env), Secrets: j.Secrets, Cwd: j.Cwd, ClientCwd: j.ClientCwd, ClientVenv: j.ClientVenv,
		Stdio: j.Stdio.String(), Files: j.Files, Image: j.Image, Mounts: j.Mounts, Entrypoint: j.EntrypointOption(), Pull: string(j.Pull),
		DeviceID: j.Pinned, Selector: model.WithoutProtocol(j.Selector), Count: int(j.Count), Hosts: int(j.Hosts),
		NoGPU: j.NoGPU, MemoryBytes: j.MemoryBytes, CPUs: int(j.CPUs), VRAMBytes: j.VRAMBytes,
		Priority: int(j.Priority), Retries: int(j.Retries), IdleTimeoutSeconds: j.IdleTimeoutS,
		Requeue: j.Requeue, Preemptible: j.Preemptible, KeepSeconds: j.KeepS,
		Results: j.Results, NoResults: j.NoResults && len(j.Results) == 0, From: j.NamedSources(), Setup: j.Setup,
		Volumes: j.Volumes, VolumeSubdir: j.VolumeSubdir,
	}
	_, in.AfterAny = model.DependencyIDs(j.From)
	if j.RuntimeRequested { // otherwise the time limit was the default of the job's devices
		in.MaxRuntimeSeconds = j.UncutSpec().MaxRuntimeS
	}
	if j.Bundle != nil {
		in.Bundle, in.Mirror = new(wire.Bundle(*j.Bundle)), j.Mirror
	}
	switch {
	case j.Of != 0:
		in.Job, in.Count = model.JobID(j.Of), 0
	case j.Hold != 0:
		in.Hold, in.Count = model.JobID(j.Hold), 0
	}
	return in
}

// override sets *value to *with, unless with is nil.
func override[T any](value, with *T) {
	if with != nil {
		*value = *with
	}
}

// changed returns the request for a rerun. The argument in is the original job's request, and by
// holds the user's changes to it. It modifies the map in.Env.
func changed(in wire.SubmitRequest, by *wire.AgainRequest) (wire.SubmitRequest, error) {
	if err := place(&in, by); err != nil {
		return in, err
	}
	if by.Image != nil && *by.Image == "" {
		in.Mounts, in.Entrypoint, in.Pull = nil, nil, ""
		if model.InImage(in.Cwd) {
			in.Cwd = ""
		}
	}
	if by.Entrypoint != nil {
		in.Entrypoint = by.Entrypoint
	}
	override(&in.Pull, by.Pull)
	override(&in.Name, by.Name)
	override(&in.Cwd, by.Cwd)
	override(&in.Priority, by.Priority)
	override(&in.MaxRuntimeSeconds, by.MaxRuntimeSeconds)
	override(&in.IdleTimeoutSeconds, by.IdleTimeoutSeconds)
	override(&in.Retries, by.Retries)
	override(&in.Requeue, by.Requeue)
	override(&in.Preemptible, by.Preemptible)
	override(&in.KeepSeconds, by.KeepSeconds)
	override(&in.MemoryBytes, by.MemoryBytes)
	changeVRAM(&in, by)
	override(&in.CPUs, by.CPUs)
	override(&in.Image, by.Image)
	override(&in.Mounts, by.Mounts)
	override(&in.Notify, by.Notify)
	override(&in.Stdio, by.Stdio)
	override(&in.Setup, by.Setup)
	override(&in.Volumes, by.Volumes)
	override(&in.VolumeSubdir, by.VolumeSubdir)
	in.Rebuild = by.Rebuild
	if len(by.Command) > 0 {
		in.Command = by.Command
	}
	changeSecrets(&in, by)
	for _, name := range by.UnsetEnv {
		delete(in.Env, name)
	}
	if in.Env == nil && len(by.Env) > 0 {
		in.Env = map[string]string{}
	}
	maps.Copy(in.Env, by.Env)
	if by.Bundle != nil || by.Files {
		in.Bundle, in.Files, in.ClientCwd = by.Bundle, by.Files, ""
		in.Mirror = nil
	}
	if by.Mirror != nil {
		in.Mirror = by.Mirror
	}
	changeResults(&in, by)
	in.After, in.AfterAny, in.NoWait, in.SessionSeconds = by.After, slices.Concat(by.AfterAny, in.AfterAny), by.NoWait, by.SessionSeconds
	if in.DeviceID == "" && in.Hold+in.Job == "" && (by.Image != nil || moves(by)) {
		in.Selector = forImage(in.Selector, in.Image, by)
	}
	return in, nil
}

// changeVRAM applies a rerun's change of GPU memory. A request with GPU memory needs no selector, so
// a rerun that removes the GPU memory from such a request selects any whole GPU instead.
func changeVRAM(in *wire.SubmitRequest, by *wire.AgainRequest) {
	onlyChoice := in.VRAMBytes != 0 && in.Selector+in.DeviceID+in.Hold+in.Job == ""
	override(&in.VRAMBytes, by.VRAMBytes)
	if onlyChoice && in.VRAMBytes == 0 {
		in.Selector = anyGPU
	}
}

// changeResults applies a rerun's changes (by) to the options for result files. in.From names the
// earlier jobs whose result files the new job starts with, and in.AfterAny lists which of those are
// allowed to have failed. An ID is dropped from in.AfterAny if it is no longer in in.From, or if
// the changes list it as a dependency themselves.
func changeResults(in *wire.SubmitRequest, by *wire.AgainRequest) {
	if by.Results != nil && len(*by.Results) > 0 {
		in.NoResults = false
	}
	if by.NoResults != nil && *by.NoResults {
		in.Results = nil
	}
	override(&in.Results, by.Results)
	override(&in.NoResults, by.NoResults)
	override(&in.From, by.From)
	in.ResumeSaved = by.ResumeSaved
	sources := model.SourceIDs(in.From)
	in.AfterAny = slices.DeleteFunc(in.AfterAny, func(id string) bool {
		return !slices.Contains(sources, id) || slices.Contains(by.After, id) || slices.Contains(by.AfterAny, id)
	})
}

// moves reports whether a resubmission chooses new devices instead of inheriting the original job's
// choice.
func moves(by *wire.AgainRequest) bool {
	return by.DeviceID != "" || by.Selector != "" || by.GPUs != nil || by.Count != 0 || by.Hosts > 1
}

// place applies the changes of a rerun that affect where the job runs: on named devices, on devices
// that match a selector, or inside another job or GPU reservation (hold).
func place(in *wire.SubmitRequest, by *wire.AgainRequest) error {
	selects := by.Selector != "" || by.GPUs != nil || by.Count != 0 || by.Hosts > 1
	switch inside := by.Hold+by.Job != ""; {
	case by.Hosts < 0 || by.Count < 0 || (by.GPUs != nil && *by.GPUs < 0):
		return badRequest("gpus, count and hosts cannot be negative")
	case by.GPUs != nil && by.Count != 0:
		return badRequest("both gpus and count given; use one of them")
	case selects && inside:
		return badRequest("a job inside a hold runs on the devices of the hold; omit selector, gpus, count and hosts")
	case selects && by.DeviceID != "":
		return badRequest("a device cannot be combined with selector, gpus, count or hosts; name all devices, separated by commas")
	case inside || by.DeviceID != "":
		in.Hold, in.Job, in.DeviceID = by.Hold, by.Job, by.DeviceID
		in.Selector, in.Count, in.Hosts, in.NoGPU = "", 0, 0, false
		if inside || model.IsSlot(by.DeviceID) {
			in.VRAMBytes = 0
		}
		if inside {
			in.Priority, in.Retries = 0, 0
			in.Requeue, in.Preemptible, in.KeepSeconds = false, false, 0
		}
		return nil
	}
	if by.Hosts != 0 && (selects || in.Hosts > 1) {
		in.Hosts = by.Hosts
	}
	if selects {
		reselect(in, by)
	}
	return nil
}

// reselect updates the request for a rerun whose changes give a new selector (device filter) or a
// new number of GPUs, devices or hosts.
func reselect(in *wire.SubmitRequest, by *wire.AgainRequest) {
	if in.DeviceID != "" {
		named := strings.Split(in.DeviceID, ",")
		in.NoGPU = model.IsSlot(named[0])
		if len(named) > 1 {
			in.Count = len(named)
		}
		in.Selector = ""
		if by.Selector == "" && !in.NoGPU {
			in.Selector = anyGPU
		}
	}
	in.DeviceID, in.Hold, in.Job = "", "", ""
	gpus := in.Count > 0 && by.Count == 0 && hasTerm(in.Selector, anyGPU) // the original job asked for a number of GPUs
	switch {
	case by.Count != 0:
		in.Count = by.Count
	case by.GPUs != nil && *by.GPUs > 0:
		in.Count, in.NoGPU, gpus = *by.GPUs, false, true
		if hasTerm(in.Selector, "!"+anyGPU) { // the original job excluded GPUs, because the cluster had none
			in.Selector = without(in.Selector, anyGPU)
		}
	case by.GPUs != nil:
		in.Count, in.Hosts, in.NoGPU, gpus = 0, by.Hosts, true, false
		in.Selector, in.VRAMBytes = without(in.Selector, model.GPULabels()...), 0
	}
	if by.Selector != "" {
		in.Selector = by.Selector
	}
	if gpus {
		in.Selector = withKey(in.Selector, anyGPU)
	}
}

// forImage returns the selector (device filter) for a rerun. If the job has a container image, it
// extends the given selector to require a container engine, as rc run does. If the rerun removes
// the image, it drops that requirement.
func forImage(text, image string, by *wire.AgainRequest) string {
	if image != "" {
		return withKey(text, model.ContainerLabel)
	}
	if rest := without(text, model.ContainerLabel); by.Image != nil && by.Selector == "" && rest != "" && hasTerm(text, model.ContainerLabel) {
		return rest
	}
	return text
}

func hasTerm(text, term string) bool { return slices.Contains(strings.Split(text, ","), term) }

// withKey extends the selector text to require that devices have the label key, unless the selector
// already mentions that label. It does not report an invalid selector, which the state machine
// rejects later.
func withKey(text, key string) string {
	if parsed, err := selector.Parse(text); err == nil && slices.Contains(parsed.Keys(), key) {
		return text
	}
	return strings.TrimPrefix(text+","+key, ",")
}

// without returns the selector text without its conditions on the given labels.
func without(text string, keys ...string) string {
	parsed, err := selector.Parse(text)
	if err != nil {
		return text
	}
	return parsed.Without(func(key string) bool { return slices.Contains(keys, key) })
}
