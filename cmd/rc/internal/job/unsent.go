package job

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/overload"
	"rcd/internal/script"
	"rcd/model"
	"rcd/wire"
)

// This file suggests --sync when a job fails and its command refers to a local file that was not
// uploaded.

// errorLines is how many trailing log lines are searched for a missing-file error. torchrun prints
// about 40 lines after the Python error.
const errorLines = 100

// missingWords are the lowercase phrases with which common programs report a missing file. No exit
// code identifies that error.
var missingWords = []string{"no such file", "not found", "cannot open", "can't open", "cannot find", "not exist", "unable to find", "no module named"}

// localFile is a file below the current directory that a command names.
type localFile struct {
	word     string // as written in the command
	relative string // path relative to the current directory
	isDir    bool
	absolute bool // word, or the target of an earlier cd, is an absolute path
}

// FailedWithoutFiles reports whether a job was submitted without files, and its program was missing
// or exited with an error.
func FailedWithoutFiles(j *wire.Job) bool {
	if j.State != model.JobFailed.String() || j.Bundle != nil || j.Files || IsBatch(j) {
		return false
	}
	exitedWithoutSignal := j.Code == model.EndExited.String() && j.Signal == ""
	return j.ProgramMissing || exitedWithoutSignal
}

// SyncHint suggests --sync if a job failed because a local file in its command was not uploaded.
// For other jobs, it may give a hint about ignored files or missing packages. It returns "" if
// there is no hint.
func (c Cluster) SyncHint(ctx context.Context, j *wire.Job) string {
	return c.syncHint(ctx, j, nil)
}

// ArraySyncHint is SyncHint for an array.
func (c Cluster) ArraySyncHint(ctx context.Context, a *wire.Array) string {
	if a.Failed == 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	j := c.firstWith(ctx, a.ID, wire.ArrayFailed)
	if j == nil {
		return ""
	}
	return c.syncHint(ctx, j, a)
}

// ResumeFlag returns " --resume" if an unsuccessful job or array member may have results to resume
// from, and "" otherwise. Callers append it to a suggested rerun command.
func (c Cluster) ResumeFlag(ctx context.Context, id string) string {
	ctx, cancel := overload.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	var jobs []*wire.Job
	if describe.IsArrayID(id) {
		jobs = append(jobs, c.firstWith(ctx, id, wire.ArrayFailed), c.firstWith(ctx, id, wire.ArrayCancelled))
	} else if j, err := c.Client.Job(ctx, id); err == nil {
		jobs = append(jobs, j)
	}
	for _, j := range jobs {
		if j != nil && j.State != model.JobSucceeded.String() && describe.CanResume(j) {
			return " --resume"
		}
	}
	return ""
}

// firstWith returns the first array member with the given outcome. It returns nil if there is none
// or a request fails.
func (c Cluster) firstWith(ctx context.Context, array string, result wire.ArrayState) *wire.Job {
	list, err := c.Client.ArrayMembers(ctx, array, client.MembersOptions{Result: result, Limit: 1})
	if err != nil || len(list.Members) == 0 {
		return nil
	}
	j, err := c.Client.Job(ctx, list.Members[0].JobID)
	if err != nil {
		return nil
	}
	return j
}

// syncHint returns the hint for a job, or for its array if that is not nil.
func (c Cluster) syncHint(ctx context.Context, j *wire.Job, array *wire.Array) string {
	if !FailedWithoutFiles(j) {
		if hint := c.mountHint(ctx, j, array); hint != "" {
			return hint
		}
		if hint := c.ignoredHint(ctx, j); hint != "" {
			return hint
		}
		return c.packageHint(ctx, j)
	}
	files := localFiles(j)
	if len(files) == 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	at := c.reportedMissing(ctx, j, files)
	if at < 0 && (array == nil || array.Succeeded == 0) && !c.mayHaveFiles(ctx, j) {
		// The logs mention no missing file, so guess. Skip absolute paths, which may exist on the
		// host, and directories, which a word such as "train" can match by chance.
		at = slices.IndexFunc(files, func(f localFile) bool { return !f.isDir && !f.absolute })
	}
	lacksProjectFile := at >= 0 && !files[at].absolute
	if (lacksProjectFile || j.ProgramMissing) && needsInit(j) {
		return "this project's files and packages are not on the host; run rc init, then rerun your command"
	}
	if at < 0 {
		return ""
	}
	return syncAdvice(j, array, files[at])
}

// needsInit reports whether --sync alone would not be enough, because the current directory
// declares dependencies but has no .rc.yaml.
func needsInit(j *wire.Job) bool {
	lists := []string{"requirements.txt", "pyproject.toml", "environment.yml", "pixi.toml"}
	return j.Image == "" && j.Hold == "" && !exists(".rc.yaml") && slices.ContainsFunc(lists, exists)
}

func syncAdvice(j *wire.Job, array *wire.Array, file localFile) string {
	text := fmt.Sprintf("%q is on this machine, and was not sent to the host", file.relative)
	flags := "--sync ."
	if outsideFiles(j.Cwd) {
		flags += " --cwd ."
	}
	switch {
	case file.absolute:
		return text + "; use " + flags + " and a relative path"
	case j.Service != "":
		return text + "; set the service with " + flags
	case j.Hold != "", j.Stdio != "", len(j.Secrets) > 0: // rc again would need more than the ID
		return text + "; use rc run with " + flags
	case array != nil:
		return text + ". Send this directory: rc again --failed " + array.ID + " " + flags
	}
	return text + ". Send this directory: rc again " + j.ID + " " + flags
}

// localFiles returns the paths in a job's command that exist under the current directory.
func localFiles(j *wire.Job) (files []localFile) {
	here, err := os.Getwd()
	if err != nil {
		return nil
	}
	start := j.Cwd
	if outsideFiles(start) {
		start = ""
	}
	command := j.Command
	if j.Entrypoint != nil && *j.Entrypoint != "" {
		command = append([]string{*j.Entrypoint}, command...)
	}
	for _, call := range script.Calls(command) {
		add := func(word, name string) {
			relative, err := filepath.Rel(here, script.Call{File: name, Dir: call.Dir}.Path(filepath.Join(here, start)))
			if err != nil || name == "" || relative == "." || !filepath.IsLocal(relative) {
				return
			}
			if info, err := os.Stat(relative); err == nil {
				absolute := filepath.IsAbs(word) || filepath.IsAbs(call.Dir)
				files = append(files, localFile{word: word, relative: filepath.ToSlash(relative), isDir: info.IsDir(), absolute: absolute})
			}
		}
		if call.ByShell || strings.Contains(call.File, "/") { // others are found in PATH
			add(call.File, call.File)
		}
		for i, word := range call.Args {
			if i > 0 && call.Args[i-1] == "-m" { // a Python module
				add(word, strings.ReplaceAll(word, ".", "/")+".py")
			}
			add(word, word)
			if _, value, found := strings.Cut(word, "="); found {
				add(value, value)
			}
		}
	}
	return files
}

// maxErrorBytes limits how much of the logs is searched, because a single progress bar line can
// grow to gigabytes.
const maxErrorBytes = 1 << 20

// shortOutput is a buffer that rejects further writes once it holds maxErrorBytes.
type shortOutput []byte

func (o *shortOutput) Write(p []byte) (int, error) {
	if len(*o) >= maxErrorBytes {
		return 0, io.ErrShortWrite
	}
	*o = append(*o, p...)
	return len(p), nil
}

// missingLines returns the lines that report a missing file; see linesWith.
func (c Cluster) missingLines(ctx context.Context, j *wire.Job) []string {
	return c.linesWith(ctx, j, missingWords)
}

// mentions reports whether a line contains one of the lowercase phrases, ignoring case.
func mentions(line string, phrases ...string) bool {
	lower := strings.ToLower(line)
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(lower, phrase) })
}

// linesWith returns the lines in a job's status message and log tail that contain one of the
// phrases.
func (c Cluster) linesWith(ctx context.Context, j *wire.Job, phrases []string) (lines []string) {
	var output shortOutput
	// Ignore errors: a job with a terminal has no stored logs.
	_ = c.Client.LogsWith(ctx, j.ID, &output, client.LogsOptions{Tail: new(errorLines)})
	for line := range strings.Lines(j.Message + "\n" + string(output)) {
		if mentions(line, phrases...) {
			lines = append(lines, line)
		}
	}
	return lines
}

// reportedMissing returns the index of a file that the job or its host has reported as missing, or -1.
func (c Cluster) reportedMissing(ctx context.Context, j *wire.Job, files []localFile) int {
	for _, line := range c.missingLines(ctx, j) {
		if at := slices.IndexFunc(files, func(f localFile) bool { return namesAsMissing(line, f.word) }); at >= 0 {
			return at
		}
	}
	return -1
}

// namesAsMissing reports whether an error line identifies name as the missing file. A name at the
// start of the line is the running script instead, as in "train.sh: line 3: nvcc: not found".
func namesAsMissing(line, name string) bool {
	if strings.HasPrefix(line, name+":") {
		return false
	}
	line = strings.NewReplacer("'", " ", `"`, " ", ":", " ", "\r", " ", "\n", " ").Replace(line) + " "
	return strings.Contains(line, " "+name+" ") || strings.Contains(line, "/"+name+" ")
}

// mayHaveFiles reports whether a job could have accessed the files without --sync, or failed before
// it needed them.
func (c Cluster) mayHaveFiles(ctx context.Context, j *wire.Job) bool {
	switch {
	case j.ProgramMissing, j.Hold != "", j.Image != "", j.Cwd != "", describe.HasSources(j):
		return true
	case describe.HasDirectory(j):
		return false
	}
	device, err := c.Client.Describe(ctx, j.DeviceID)
	// A host that runs jobs under the submitter's account starts them in rc's working directory.
	return err != nil || device.Account == string(model.AccountSubmitter)
}
