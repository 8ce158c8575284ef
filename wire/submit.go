package wire

import (
	"fmt"
	"slices"
	"strings"

	"rcd/model"
)

// SubmitRequest is the body of POST /v1/jobs.
type SubmitRequest struct {
	// DeviceID contains one device ID, or several of one host separated by commas. With Hold, the job
	// uses only these devices of the hold.
	DeviceID           string            `json:"device_id,omitempty"`
	Selector           string            `json:"selector,omitempty"`
	Command            []string          `json:"command,omitempty"`
	Cwd                string            `json:"cwd,omitempty"`
	Env                map[string]string `json:"env,omitempty"`
	Submitter          string            `json:"submitter"`
	IdempotencyKey     string            `json:"idempotency_key,omitempty"`
	Priority           int               `json:"priority,omitempty"`
	MaxRuntimeSeconds  int64             `json:"max_runtime_seconds,omitempty"`
	IdleTimeoutSeconds int64             `json:"idle_timeout_seconds,omitempty"`
	NoWait             bool              `json:"no_wait,omitempty"`
	Kind               string            `json:"kind,omitempty"`
	Reason             string            `json:"reason,omitempty"`
	Stdio              string            `json:"stdio,omitempty"`
	// Name is shown in lists, and filters them. It has up to 64 characters, and need not be unique.
	Name string `json:"name,omitempty"`
	// Secrets are the names of up to 64 variables in Env. No response contains their values, and stored output has
	// asterisks in their place. A value has at least 8 bytes, and must not be part of another field.
	Secrets []string `json:"secrets,omitempty"`
	// After are the complete IDs of jobs and arrays that must succeed before the job starts. If one does not,
	// the job ends with the code dependency_failed, also if that is known at the submit. Those in AfterAny
	// can have any result, unless they are cancelled before their start. Together at most 100.
	After    []string `json:"after,omitempty"`
	AfterAny []string `json:"after_any,omitempty"` // see After
	// Count is the number of devices on each host, with a selector; 0: one.
	Count int `json:"count,omitempty"`
	// Hosts is the number of hosts on which the command runs, with a selector; 0: one. The response is
	// the job of rank 0.
	Hosts int `json:"hosts,omitempty"`
	// Retries is how often the job returns to the queue after a failure of its host or device.
	Retries int `json:"retries,omitempty"`
	// Requeue: the job returns to the end of the queue when it reaches its time limit, at most 100 times.
	Requeue bool `json:"requeue,omitempty"`
	// Preemptible: the job uses only devices that no ordinary job can use now, and returns to the queue when
	// one needs them.
	Preemptible bool `json:"preemptible,omitempty"`
	// KeepSeconds is how long the devices become a hold of the submitter if the program fails; 0: they do not.
	KeepSeconds int64 `json:"keep_seconds,omitempty"`
	// Hold is a running hold of the submitter in which the job runs. It replaces the selector.
	Hold string `json:"hold,omitempty"`
	// Job is a running job of the submitter. This job runs inside it: it starts at once on the same
	// devices, with the same environment, directory and user, and ends with it at the latest.
	//
	// For a copy (Kind), Job is the job whose files it transfers, which may have ended. The copy
	// runs on the host of the job, as its user and in its working directory. With DeviceID instead, the
	// copy runs as the user of the jobs on that device. A copy has Stdio pipe, uses no device and is
	// never queued.
	Job string `json:"job,omitempty"`
	// Files: the job gets a directory of its own, in which it starts unless Cwd is set. When it is
	// assigned, copy files there with a copy of this job, then send POST /v1/jobs/{id}/files. It starts
	// after that. Until then, send heartbeats; without one for 10 minutes, the job is cancelled. It stays on
	// the host; if the host is lost, the job ends. Its host removes the directory some days after the end of the job.
	Files bool `json:"files,omitempty"`
	// Bundle names files that the submitter has stored with POST /v1/bundles. The job starts in a directory of
	// its own with these files, on each of its hosts, and Cwd can be relative to it. It excludes Files.
	Bundle *Bundle `json:"bundle,omitempty"`
	// Mirror gives the job the path and the time zone that Bundle has on the submitter's machine, if its host can.
	Mirror *model.Mirror `json:"mirror,omitempty"`
	// Volumes are host directories that are mounted into the job's project. They require Bundle or
	// Files. The job runs only on hosts that have all of them.
	Volumes model.Volumes `json:"volumes,omitempty"`
	// VolumeSubdir selects an array member's subdirectory of the output volumes, such as a-12/j-13.
	// The members of a new array get their own instead.
	VolumeSubdir string `json:"volume_subdir,omitempty"`
	// Setup are commands for sh -e that build the environment in which the job runs, in a copy of the files of Bundle.
	// A host reuses the environment until the text, or a file that the build has read, changes. The text has at most
	// 16 KiB, and all users can read it. CRLF becomes LF, and white space around it is removed.
	Setup string `json:"setup,omitempty"`
	// Rebuild builds the environment of Setup even if the host has one that fits. A service cannot have it.
	Rebuild bool `json:"rebuild,omitempty"`
	// Results narrows the results of the job to these paths of its directory, and stores them also at its final
	// end. NoResults never stores them, not even when the job returns to the queue.
	Results   []string `json:"results,omitempty"`
	NoResults bool     `json:"no_results,omitempty"` // see Results
	// From are the complete IDs of jobs and arrays of the same owner with whose results the job starts. Each is
	// also in After, unless AfterAny has it. Results and From give a job without files an empty directory.
	// ID:PATH brings only that path of the results, unless the ID is also there without a path.
	From []string `json:"from,omitempty"`
	// Resume is the complete ID of a job that has ended. Its results become those of this job.
	Resume string `json:"resume,omitempty"`
	// ResumeSaved takes the version of that job's last rc save instead of its last results. It needs Resume.
	ResumeSaved bool `json:"resume_saved,omitempty"`
	// SessionSeconds ends the job after this time without a heartbeat.
	SessionSeconds int64 `json:"session_seconds,omitempty"`
	// Notify are up to 10 people to notify when the job has started after a time in the queue, when it has
	// ended, and before a hold or an idle job ends. The webhooks job_started, job_ended, hold_ending and
	// job_idle mention them.
	Notify []string `json:"notify,omitempty"`
	// ClientCwd is the working directory of the client, and ClientVenv its active virtual
	// environment. A host that runs jobs as their submitter uses them if it has them, and Cwd and
	// PATH are not set. They may differ in a repeated request.
	ClientCwd  string `json:"client_cwd,omitempty"`
	ClientVenv string `json:"client_venv,omitempty"`
	// Image is the container image in which the command runs. Select a device with the label container. For
	// a hold, it is the default of the jobs inside. Without Command, the image runs its default. Cwd can be a
	// directory of the image; with the prefix "image:", also if the host has the same path.
	Image string `json:"image,omitempty"`
	// Mounts are directories of the device host that the container has at the same path, as DIR or
	// DIR:ro. It always has the home and the working directory.
	Mounts []string `json:"mounts,omitempty"`
	// Entrypoint is a program that replaces the entrypoint of the image; "" removes that.
	Entrypoint *string `json:"entrypoint,omitempty"`
	// Pull is when the host downloads the image: always, missing or never. The default is missing.
	Pull string `json:"pull,omitempty"`
	// NoGPU runs the job in a slot of a host, where it sees no GPU. Selector is then optional, and chooses
	// the host by its labels.
	NoGPU bool `json:"no_gpu,omitempty"`
	// MemoryBytes and CPUs choose hosts that have this much in total. MemoryBytes is also a hard limit for
	// the job.
	MemoryBytes int64 `json:"memory_bytes,omitempty"`
	CPUs        int   `json:"cpus,omitempty"`
}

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
	from, fromPaths, err := model.ParseSourcePaths(in.From)
	if err != nil {
		return model.JobSpec{}, err
	}
	resume, ok := model.ParseJobID(in.Resume)
	if !ok && in.Resume != "" {
		return model.JobSpec{}, fmt.Errorf("cannot resume %.40q; use the complete ID of a job, as printed by rc jobs", in.Resume)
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
		Secrets:      slices.Compact(slices.Sorted(slices.Values(in.Secrets))),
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
		Requeue:      in.Requeue,
		Preemptible:  in.Preemptible,
		KeepS:        in.KeepSeconds,
		Results:      in.Results,
		NoResults:    in.NoResults,
		From:         from,
		Resume:       resume,
		FromPaths:    fromPaths,
		ResumeSaved:  in.ResumeSaved,
		Setup:        model.CleanSetup(in.Setup),
		Rebuild:      in.Rebuild,
		Mirror:       in.Mirror,
		Volumes:      in.Volumes,
		VolumeSubdir: in.VolumeSubdir,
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
