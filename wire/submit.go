package wire

import (
	"fmt"
	"slices"
	"strings"

	"rcd/model"
)

// SubmitRequest is the body of POST /v1/jobs.
type SubmitRequest struct {
	// DeviceID contains one device ID, or several IDs on one host separated by commas. If Hold is
	// set, DeviceID selects which of that reservation's devices the job uses.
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
	// Name is shown in job lists, and can be used to filter them. It has up to 64 characters, and
	// need not be unique.
	Name string `json:"name,omitempty"`
	// Secrets names up to 64 variables in Env whose values are secret. The values never appear in
	// responses, and are replaced by asterisks in stored logs. Each value must be at least 8 bytes
	// long, and must not appear in any other field.
	Secrets []string `json:"secrets,omitempty"`
	// After lists the full IDs of jobs and arrays that must succeed before this job starts. If one
	// does not succeed, this job ends with the code dependency_failed, even if the failure is
	// already known at submission. Dependencies in AfterAny may end with any result, unless they
	// are cancelled before they start. The two lists can have at most 100 entries in total.
	After    []string `json:"after,omitempty"`
	AfterAny []string `json:"after_any,omitempty"` // see After
	// Count is the number of devices on each host, for use with a selector. Zero means one.
	Count int `json:"count,omitempty"`
	// Hosts is the number of hosts on which the command runs, for use with a selector. Zero means
	// one. The response describes the part of the job on the first host (rank 0).
	Hosts int `json:"hosts,omitempty"`
	// Retries is how many times the job may return to the queue after its host or device fails.
	Retries int `json:"retries,omitempty"`
	// Requeue returns the job to the end of the queue when it reaches its time limit, up to 100
	// times.
	Requeue bool `json:"requeue,omitempty"`
	// Preemptible restricts the job to devices that no regular (non-preemptible) job can use right
	// now. The job is stopped and returns to the queue when a regular job needs them.
	Preemptible bool `json:"preemptible,omitempty"`
	// KeepSeconds is how long the devices stay reserved for the submitter if the program fails, for
	// example for debugging. The reservation appears as a hold. Zero releases the devices
	// immediately.
	KeepSeconds int64 `json:"keep_seconds,omitempty"`
	// Hold names one of the submitter's active holds (interactive GPU reservations). The job runs
	// on its devices, so Hold replaces the selector.
	Hold string `json:"hold,omitempty"`
	// Job names one of the submitter's running jobs to run inside. The new job starts immediately
	// with the same devices, environment, directory and user, and ends no later than the outer job.
	//
	// For a file transfer (Kind "copy"), Job is the job whose files are transferred, and may have
	// ended. The transfer runs on that job's host, as its user and in its working directory. If
	// DeviceID is given instead, the transfer runs as the user that jobs on that device run as. A
	// file transfer has Stdio "pipe", uses no device and is never queued.
	Job string `json:"job,omitempty"`
	// Files gives the job its own directory, in which it starts unless Cwd is set. Once the job is
	// assigned to a host, upload its files with a file transfer job, and then send POST
	// /v1/jobs/{id}/files to start it. Send heartbeats until then, because the job is cancelled
	// after 10 minutes without one. The job stays on that host, and ends if the host is lost. The
	// host deletes the directory some days after the job ends.
	Files bool `json:"files,omitempty"`
	// Bundle identifies files that the submitter has stored with POST /v1/bundles. On each of its
	// hosts, the job starts in its own directory with these files, and Cwd can be relative to that
	// directory. Bundle cannot be combined with Files.
	Bundle *Bundle `json:"bundle,omitempty"`
	// Mirror describes the submitter's local project. The job gets the same project path and time
	// zone as on the submitter's machine, if its host supports that.
	Mirror *model.Mirror `json:"mirror,omitempty"`
	// Volumes are host directories that are mounted into the job's project. They require Bundle or
	// Files. The job runs only on hosts that have all of them.
	Volumes model.Volumes `json:"volumes,omitempty"`
	// VolumeSubdir is the subdirectory of an array member, such as a-12/j-13. It is mounted in
	// place of the root of each output volume (a volume whose small files rc downloads
	// automatically). The members of a new array each get their own subdirectory instead.
	VolumeSubdir string `json:"volume_subdir,omitempty"`
	// Setup is a script for sh -e that builds the job's environment. It runs in a copy of the files
	// in Bundle. A host reuses the environment until the script, or a file that the build read,
	// changes. The script can be up to 16 KiB, and all users can read it. CRLF is converted to LF,
	// and leading and trailing white space is removed.
	Setup string `json:"setup,omitempty"`
	// Rebuild runs Setup even if the host already has a matching environment. It is not allowed for
	// services.
	Rebuild bool `json:"rebuild,omitempty"`
	// Results limits the job's results (the files that it creates or changes) to these paths in its
	// directory. Setting it also makes the controllers store the results when the job ends for
	// good. With NoResults, results are never stored, even when the job returns to the queue.
	Results   []string `json:"results,omitempty"`
	NoResults bool     `json:"no_results,omitempty"` // see Results
	// From lists the full IDs of jobs and arrays whose result files this job starts with. They must
	// have the same owner as this job. Each is implicitly added to After, unless it is in AfterAny.
	// An entry ID:PATH selects only that path of the results, unless the ID is also listed without
	// a path. If Results or From is set, a job without Files or Bundle gets an empty directory.
	From []string `json:"from,omitempty"`
	// Resume is the full ID of a job that has ended. The new job starts with that job's result
	// files, which then count as its own results.
	Resume string `json:"resume,omitempty"`
	// ResumeSaved uses the version from the resumed job's last rc save instead of its latest
	// results. It requires Resume.
	ResumeSaved bool `json:"resume_saved,omitempty"`
	// SessionSeconds ends the job if its client sends no heartbeat for this long.
	SessionSeconds int64 `json:"session_seconds,omitempty"`
	// Notify lists up to 10 people to notify when the job starts after waiting in the queue, when
	// it ends, and before a hold or an idle job ends. The job_started, job_ended, hold_ending and
	// job_idle webhooks mention these people.
	Notify []string `json:"notify,omitempty"`
	// ClientCwd is the client's working directory, and ClientVenv is its active virtual
	// environment. A host that runs jobs under the submitter's own Unix account uses each path if
	// it exists there, unless the request sets Cwd or PATH, respectively. A retry of the request
	// may have different values.
	ClientCwd  string `json:"client_cwd,omitempty"`
	ClientVenv string `json:"client_venv,omitempty"`
	// Image is the container image in which the command runs. Select a device that has the
	// container label. For a hold, Image is the default for the jobs inside it. If Command is
	// empty, the image's default command runs. Cwd can be a directory in the image. Prefix it with
	// "image:" to use the image's directory even if the same path exists on the host.
	Image string `json:"image,omitempty"`
	// Mounts lists host directories to mount at the same path in the container, as DIR or DIR:ro.
	// The home and working directories are always mounted.
	Mounts []string `json:"mounts,omitempty"`
	// Entrypoint is a program that replaces the image's entrypoint. An empty string removes the
	// entrypoint.
	Entrypoint *string `json:"entrypoint,omitempty"`
	// Pull is when the host downloads the image: always, missing or never. By default, if it is missing or outdated.
	Pull string `json:"pull,omitempty"`
	// NoGPU runs the job in a CPU slot (a host's capacity for one CPU-only job), where it sees no
	// GPU. Selector is then optional, and chooses the host by its labels.
	NoGPU bool `json:"no_gpu,omitempty"`
	// MemoryBytes and CPUs restrict the job to hosts that have at least this much memory and this
	// many CPUs in total. MemoryBytes is also a hard limit on the job's memory use.
	MemoryBytes int64 `json:"memory_bytes,omitempty"`
	CPUs        int   `json:"cpus,omitempty"`
	// VRAMBytes is the most GPU memory that the job needs on each device. A job that takes one device
	// can then share a GPU: it gets the smallest free part or whole GPU that is large enough, and is
	// killed if it outgrows a part.
	VRAMBytes int64 `json:"vram_bytes,omitempty"`
}

// MaxAmount limits counts in requests, such as Count and Retries, so that a model.JobSpec can
// represent them. The replicated state machine enforces the real limits.
const MaxAmount = 10_000

// Spec converts the request to a model.JobSpec, which shares the request's slices and maps. It
// rejects only values that a JobSpec cannot represent, so call Validate on the result. Its errors
// have the same form as those of Validate.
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
		VRAMBytes:    in.VRAMBytes,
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

// pinned sorts a comma-separated list of device IDs and removes duplicates, as model.JobSpec
// requires.
func pinned(text string) string {
	if !strings.Contains(text, ",") {
		return text
	}
	ids := strings.Split(text, ",")
	slices.Sort(ids)
	return strings.Join(slices.Compact(ids), ",")
}

// HeaderPrivateGroup, if 1, sets model.JobSpec.PrivateGroup. It accompanies HeaderUmask, and has no
// effect below feature level 12.
const HeaderPrivateGroup = "Rc-Private-Group"
