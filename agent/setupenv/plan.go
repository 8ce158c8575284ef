package setupenv

import (
	"encoding/json"
	"os"
	"strings"
)

// Verb is the argument of the shim's program that makes it call Main with the following ones.
const Verb = "setup"

// A setup script may contain a password, and every user of a host can read the arguments of a
// process. The plan and the script therefore travel in these environment variables, which their
// readers remove.
const (
	planEnv   = "RC_SETUP_PLAN"
	scriptEnv = "RC_SETUP_SCRIPT"
)

// Plan is what the host passes to Main.
type Plan struct {
	Store string `json:"store" cbor:"1,keyasint"` // the directory of the owner's environments
	Files string `json:"files" cbor:"2,keyasint"` // the directory of the job
	// Text are the commands of the build. With "", the job runs inside another one and uses its
	// environment, if that has one by then.
	Text    string   `json:"text,omitempty" cbor:"3,keyasint,omitempty"`
	Rebuild bool     `json:"rebuild,omitempty" cbor:"4,keyasint,omitempty"`
	Lease   uint64   `json:"lease,omitempty" cbor:"5,keyasint,omitempty"`
	GPU     string   `json:"gpu,omitempty" cbor:"6,keyasint,omitempty"`     // the architectures
	Secrets []string `json:"secrets,omitempty" cbor:"7,keyasint,omitempty"` // their names
	Image   string   `json:"image,omitempty" cbor:"8,keyasint,omitempty"`   // its ID; "": the host
	// Hosts and Rank are those of a job on several hosts, whose programs start together.
	Hosts uint32 `json:"hosts,omitempty" cbor:"9,keyasint,omitempty"`
	Rank  uint32 `json:"rank,omitempty" cbor:"10,keyasint,omitempty"`
	// Fallback is the program to run if the PATH lacks the command; "": none.
	Fallback string `json:"fallback,omitempty" cbor:"11,keyasint,omitempty"`
	// OnePipe makes stderr the pipe of stdout, which the host cannot do for a container.
	OnePipe bool `json:"one_pipe,omitempty" cbor:"12,keyasint,omitempty"`
	// Project identifies that of a job with --mirror, which gets a clone of its environment; "": another job.
	Project string `json:"project,omitempty" cbor:"13,keyasint,omitempty"`
	// Volumes are the mount points in Files, which the setup neither reads nor writes.
	Volumes []string `json:"volumes,omitempty" cbor:"14,keyasint,omitempty"`
	// CUDA is the version that the driver of the job's GPUs supports, and Driver is the driver's
	// version. Both are "" without an NVIDIA GPU.
	CUDA   string `json:"cuda,omitempty" cbor:"15,keyasint,omitempty"`
	Driver string `json:"driver,omitempty" cbor:"16,keyasint,omitempty"`
}

// HasCommands reports whether a text has more than comments. Without commands, the environment of a project
// sees the packages of its host.
func HasCommands(text string) bool {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			return true
		}
	}
	return false
}

// startDir returns the directory of the Python project, in which the text begins with cd, or "".
func (p Plan) startDir() string {
	if quoted, ok := strings.CutPrefix(p.Text, "cd '"); ok {
		dir, _, _ := strings.Cut(quoted, "'")
		return dir
	}
	if words := strings.Fields(p.Text); len(words) > 1 && words[0] == "cd" {
		return strings.TrimSuffix(words[1], ";")
	}
	return ""
}

// Command returns the command line that runs another one in the environment, and adds the plan to
// env, the variables of that process. program is rcd, or the shim alone.
func (p Plan) Command(program string, command []string, env map[string]string) []string {
	text, _ := json.Marshal(p) // it has only texts and numbers
	env[planEnv] = string(text)
	return append([]string{program, "shim", Verb, "$" + planEnv}, command...)
}

// takePlan reads the plan from Main's first argument, or from the variable that the argument names.
func (j *job) takePlan(argument string) error {
	if name, isVariable := strings.CutPrefix(argument, "$"); isVariable {
		argument = os.Getenv(name)
		_ = os.Unsetenv(name) // cannot fail
	}
	return json.Unmarshal([]byte(argument), &j.Plan)
}
