package diagnosis

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/jobenv/script"
	"rcd/internal/text/suggest"
	"rcd/wire/errorlog"
)

// This file blames a missing GPU on a job that set CUDA_VISIBLE_DEVICES itself. Research scripts
// often select a GPU of the machine on which they were written.

const visibleDevices = "CUDA_VISIBLE_DEVICES"

type hiddenGPUPatterns struct {
	noGPU      *regexp.Regexp // an error of a program that sees no GPU
	assignment *regexp.Regexp // in a shell or in Python; its group is the rest of the line
}

var hiddenGPUTexts = sync.OnceValue(func() hiddenGPUPatterns {
	return hiddenGPUPatterns{
		noGPU: errorlog.AnyOf(
			`(?i)\bno (cuda[- ](capable )?|visible |supported |available )?(gpu|cuda device)s?\b`,
			`(?i)\bno cuda-capable device|cuda_?error_?no_?device|found no nvidia driver|cuda\.is_available\(\) is false`,
			`(?i)\b(cuda|gpus?) (is |are )?(not available|unavailable|not found)|invalid cuda .device=`,
		),
		assignment: regexp.MustCompile(`^[^#]*?(?:(?:^|[\s;&|(])` + visibleDevices + `=|environ\[["']` + visibleDevices + `["']\]\s*=\s*)([^=].*|$)`),
	}
})

// hiddenGPU finds the assignment that hid the job's GPUs from a program that reported having none.
func (q *inquiry) hiddenGPU() Diagnosis {
	if len(q.Job.Cards) == 0 || !slices.ContainsFunc(q.errors, hiddenGPUTexts().noGPU.MatchString) {
		return Diagnosis{}
	}
	place := q.findHidingAssignment()
	if place == "" {
		return Diagnosis{}
	}
	return Diagnosis{Cause: HiddenGPU, Advice: suggest.Textf("CUDA found no GPU, and %s sets %s; remove that setting, because rc sets the variable to the job's GPUs", place, visibleDevices)}
}

// findHidingAssignment returns where the job sets the variable, such as "line 3 of train.sh", or "".
// It searches the command, the scripts that the command names, and the scripts that those name.
func (q *inquiry) findHidingAssignment() string {
	gpus := devicesOf(q.Job)
	if value, set := q.Job.Env[visibleDevices]; set && mayHideGPUs(value, gpus) {
		return "--env"
	}
	command := strings.Join(q.Job.Command, " ")
	if hidingLine(command, gpus) > 0 {
		return "the command"
	}
	if q.Root == "" || job.OutsideFiles(q.Job.Cwd) {
		return ""
	}
	read := func(name string) string {
		if !localpath.Within(name, q.Root) {
			return ""
		}
		return q.text(name)
	}
	for file, text := range script.Walk(q.Job.Command, filepath.Join(q.Root, q.Job.Cwd), read) {
		if line := hidingLine(text, gpus); line > 0 {
			name, _ := filepath.Rel(q.Root, file) // it is below Root
			return fmt.Sprintf("line %d of %q", line, filepath.ToSlash(name))
		}
	}
	return ""
}

// hidingLine returns the number of the first line whose assignment may hide all GPUs, or 0.
func hidingLine(text string, gpus int) int {
	for i, line := range strings.Split(text, "\n") {
		if !strings.Contains(line, visibleDevices) {
			continue
		}
		if m := hiddenGPUTexts().assignment.FindStringSubmatch(line); m != nil && mayHideGPUs(m[1], gpus) {
			return i + 1
		}
	}
	return 0
}

// mayHideGPUs reports whether a value of the variable can leave a job with that many GPUs without
// any. value may be quoted, and followed by more code. CUDA stops at the first invalid index, so only
// the first one counts.
func mayHideGPUs(value string, gpus int) bool {
	if strings.Contains(value, visibleDevices) { // derived from the value that rc has set
		return false
	}
	value = strings.TrimLeft(value, `"'`)
	digits := value[:len(value)-len(strings.TrimLeft(value, "0123456789"))]
	first, err := strconv.Atoi(digits)
	return err != nil || first >= gpus
}
