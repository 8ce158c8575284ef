package main

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/textfmt"
)

// placementFlags select one or more devices of one host; by default, any GPU.
type placementFlags struct {
	anyGPU bool // the command line names no device; set by complete

	Select string     `placeholder:"SEL" help:"Select GPUs by label, e.g. vram>=40G,rack=r3."`
	GPUs   gpuCount   `name:"gpus" placeholder:"N" help:"Request N GPUs on one host (filter them with --select), or 0 for a CPU-only job."`
	Count  amount     `placeholder:"N" help:"Request N devices that match --select on one host."`
	VRAM   vramSize   `name:"vram" placeholder:"SIZE" help:"Most GPU memory that the job needs, e.g. 10G. The job may then share a GPU."`
	Mem    memorySize `placeholder:"SIZE" help:"Require this much host memory, e.g. 64G, and kill a command that exceeds it."`
	CPUs   amount     `name:"cpus" placeholder:"N" help:"Require a host with at least N CPUs."`
}

// containerFlags run a command in a container on the device host.
type containerFlags struct {
	Image      string   `placeholder:"IMAGE" help:"Run in this container image, using Docker or Podman on the host."`
	Mount      []string `placeholder:"DIR[:ro]" sep:"none" help:"Mount this host directory into the --image container. Repeatable."`
	Entrypoint *string  `placeholder:"PROGRAM" help:"Override the image's entrypoint; '' removes it."`
	Pull       string   `placeholder:"WHEN" help:"When to pull the image: always, missing or never. By default, if it is missing or outdated."`
}

// withEntrypoint returns a command after the program of --entrypoint, if there is one.
func (v *containerFlags) withEntrypoint(command []string) []string {
	if v.Entrypoint == nil || *v.Entrypoint == "" {
		return command
	}
	return append([]string{*v.Entrypoint}, command...)
}

// hasProgram reports whether a job needs no command.
func (v *containerFlags) hasProgram() bool {
	return v.Entrypoint == nil && v.Image != "" || v.withEntrypoint(nil) != nil
}

// amount is a flag with a number from 1; 0 if it is not given.
type amount int

// Decode reads the number.
func (n *amount) Decode(ctx *kong.DecodeContext) error {
	word, _ := ctx.Scan.Pop().Value.(string)
	number, err := joboption.ParseAmount(strings.TrimPrefix(word, "="))
	*n = amount(number)
	return err
}

// gpuCount is the flag --gpus: a number from 1, noGPUs, or 0 if it is not given.
type gpuCount int

// noGPUs is --gpus 0.
const noGPUs gpuCount = joboption.NoGPUs

// Decode reads the number.
func (n *gpuCount) Decode(ctx *kong.DecodeContext) error {
	word, _ := ctx.Scan.Pop().Value.(string)
	number, err := joboption.ParseGPUs(strings.TrimPrefix(word, "="))
	*n = gpuCount(number)
	return err
}

// memorySize is the flag --mem, in bytes; 0 if it is not given.
type memorySize int64

// Decode reads the size.
func (m *memorySize) Decode(ctx *kong.DecodeContext) error {
	word, _ := ctx.Scan.Pop().Value.(string)
	bytes, err := joboption.ParseMemory(strings.TrimPrefix(word, "="))
	*m = memorySize(bytes)
	return err
}

// vramSize is the flag --vram, in bytes; 0 for a job that takes whole GPUs.
type vramSize int64

// Decode reads the size.
func (m *vramSize) Decode(ctx *kong.DecodeContext) error {
	word, _ := ctx.Scan.Pop().Value.(string)
	bytes, err := joboption.ParseVRAM(strings.TrimPrefix(word, "="))
	*m = vramSize(bytes)
	return err
}

// builtins are commands that only a shell has.
var builtins = []string{"source", ".", "cd", "export", "alias", "eval", "exec", "set", "unset", "ulimit"}

// shellLine returns what is wrong with a command that only a shell can run, or "". Without this check,
// the job would wait for a device and then fail.
func shellLine(command []string) string {
	if len(command) == 0 {
		return ""
	}
	first := command[0]
	switch {
	case isAssignment(first) && len(command) > 1:
		return fmt.Sprintf("%s is not a program; to set a variable, use --env %s before --", textfmt.ShellWord(first), textfmt.ShellWord(first))
	case len(command) == 1 && strings.ContainsFunc(first, unicode.IsSpace):
		return fmt.Sprintf("%s is one word, not a program with arguments; remove the quotes, or for a shell line use: -- sh -c %s", textfmt.ShellWord(first), textfmt.ShellWord(first))
	case slices.Contains(builtins, first):
		return fmt.Sprintf("%s works only in a shell; for a shell line use: -- bash -c %s", first, textfmt.ShellWord(human.WholeCommand(command)+" && …"))
	}
	return ""
}

// complete checks the flags, and sets Select and Count to those of the request.
func (v *placementFlags) complete(device, image string) error {
	p := job.Placement{Device: device, Select: v.Select, GPUs: max(int(v.GPUs), 0), NoGPU: v.GPUs == noGPUs, Count: int(v.Count), VRAM: int64(v.VRAM), Image: image}
	err := p.Complete()
	v.Select, v.Count, v.anyGPU = p.Select, amount(p.Count), p.AnyGPU
	return err
}

// countFlag returns the flag with which the command line gives the number of devices.
func (v *placementFlags) countFlag() string {
	if v.GPUs > 0 {
		return "--gpus"
	}
	return "--count"
}
