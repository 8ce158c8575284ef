package runner

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"rcd/internal/text/textfmt"
	"rcd/wire"
)

const (
	// PayloadEnv is the variable of a job that contains its batch. Only the owner can read variables.
	PayloadEnv = "RC_BATCH"
	// payloadFormat begins its value. Stored jobs contain it, so fields can only be added.
	payloadFormat = "1:"
	// attachedFormat begins it instead for Batch.Attached, so that an older rc refuses the job.
	attachedFormat = "2:"
	// TaskAxis is the only name of --each in an array of sbatch. Its values are the task IDs.
	TaskAxis = wire.TaskAxis
)

// Batch is what sbatch passes to the program that runs the script. Fields with bytes need not be UTF-8.
type Batch struct {
	Script []byte   `json:"script"`
	Args   [][]byte `json:"args,omitempty"`
	Env    [][]byte `json:"env,omitempty"` // NAME=VALUE, after --export
	// File is the path of the script at the submit, for scontrol; empty: stdin or --wrap. It is relative if the
	// script is among the files of --sync.
	File []byte `json:"file,omitempty"`
	// Attached: the job is that of an srun outside of a job. It has no script and no files. Args are those of its
	// step, with -- before the command. With Terminal, the command runs on the terminal of the job instead.
	Attached bool `json:"attached,omitempty"`
	Terminal bool `json:"terminal,omitempty"`
	// ExportNone: --export has not included ALL, so by default srun passes on only the variables of Env.
	ExportNone bool `json:"export_none,omitempty"`
	// Umask repeats model.JobSpec.Umask, which a job lacks if it was submitted below feature
	// level 11. It applies only in the account named User. nil: the system has none.
	Umask *int `json:"umask,omitempty"`

	Name      string `json:"name"` // as given, also if rc has shortened it
	User      string `json:"user"` // the login name of the submitter, for %u
	SubmitDir string `json:"submit_dir"`
	// SubmitHost is the name of the submitter's machine.
	SubmitHost string `json:"submit_host,omitempty"`
	// Dir is where the script starts. With Synced, it is relative to the directory in which the job starts.
	Dir       string `json:"dir"`
	Synced    bool   `json:"synced,omitempty"`
	Container bool   `json:"container,omitempty"`

	// Output and Error are file patterns; "": the default, and the same file.
	Output   string `json:"output,omitempty"`
	Error    string `json:"error,omitempty"`
	OpenMode string `json:"open_mode,omitempty"` // append, truncate or ""

	// Tasks is the number of tasks on all hosts; 0: none were requested.
	Tasks int `json:"tasks,omitempty"`
	// CPUs is the number that the steps can use on each host, or one for each task if that is more; 0: the share of the
	// job. With Exclusive, they can also use all CPUs of a larger host.
	CPUs      int  `json:"cpus,omitempty"`
	Exclusive bool `json:"exclusive,omitempty"`
	// These are 0 or "" unless their option was given.
	TasksPerNode int    `json:"tasks_per_node,omitempty"`
	CPUsPerTask  int    `json:"cpus_per_task,omitempty"`
	GPUsPerTask  int    `json:"gpus_per_task,omitempty"`
	TasksPerGPU  int    `json:"tasks_per_gpu,omitempty"`
	GPUsPerNode  string `json:"gpus_per_node,omitempty"`
	GPUs         string `json:"gpus,omitempty"`
	Partition    string `json:"partition,omitempty"`
	MiBPerNode   int    `json:"mib_per_node,omitempty"`
	MiBPerCPU    int    `json:"mib_per_cpu,omitempty"`
	MiBPerGPU    int    `json:"mib_per_gpu,omitempty"`
	CPUsPerGPU   int    `json:"cpus_per_gpu,omitempty"`

	// These describe the task IDs of an array.
	ArrayCount int `json:"array_count,omitempty"`
	ArrayMin   int `json:"array_min,omitempty"`
	ArrayMax   int `json:"array_max,omitempty"`
	ArrayStep  int `json:"array_step,omitempty"`

	// Signal is the name of the signal of --signal, such as USR2. The grace signal of the job is then USR1, whatever
	// this is. SignalBatch: the script gets it instead of the tasks.
	Signal      string `json:"signal,omitempty"`
	SignalBatch bool   `json:"signal_batch,omitempty"`
}

// Encode returns the value of PayloadEnv.
func (b *Batch) Encode() string {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.DefaultCompression) // the level is valid
	_ = json.NewEncoder(w).Encode(b)                           // to memory
	_ = w.Close()
	return b.format() + base64.StdEncoding.EncodeToString(packed.Bytes())
}

// CommandOf returns a command that is equivalent to the script of sbatch, or the command of srun, in a
// job's variables. It is for inspection only. It returns nil for other jobs.
func CommandOf(env map[string]string) (command []string) {
	b, err := decodeBatch(env[PayloadEnv])
	if err != nil {
		return nil
	}
	if !b.Attached {
		dir := "."
		if b.Synced {
			dir = b.Dir
		}
		return []string{"sh", "-c", "cd " + textfmt.ShellWord(dir) + "\n" + string(b.Script)}
	}
	for _, word := range b.Args {
		command = append(command, string(word))
	}
	return command[slices.Index(command, "--")+1:]
}

// decodeBatch is the reverse of Encode.
func decodeBatch(text string) (*Batch, error) {
	unknown := fmt.Errorf("%s has no script that this version of rc can read; submit with rc sbatch, and upgrade rc on this host", PayloadEnv)
	if !strings.HasPrefix(text, payloadFormat) && !strings.HasPrefix(text, attachedFormat) {
		return nil, unknown
	}
	format, packed := text[:len(payloadFormat)], text[len(payloadFormat):]
	var b Batch
	if err := json.NewDecoder(flate.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(packed)))).Decode(&b); err != nil {
		return nil, fmt.Errorf("read %s: %w", PayloadEnv, err)
	}
	if format != b.format() {
		return nil, unknown
	}
	return &b, nil
}

func (b *Batch) format() string {
	if b.Attached {
		return attachedFormat
	}
	return payloadFormat
}
