package diagnosis

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/jobenv/script"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file suggests rc init or --sync when a job fails and its command refers to a local file that
// was not uploaded.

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
	if j.State != model.JobFailed.String() || j.Bundle != nil || j.Files || job.IsBatch(j) {
		return false
	}
	exitedWithoutSignal := j.Code == model.EndExited.String() && j.Signal == ""
	return j.ProgramMissing || exitedWithoutSignal
}

// notSynced finds a local file that a job without files needed.
func (q *inquiry) notSynced() Diagnosis {
	j, array, files := q.Job, q.Array, q.localFiles()
	if len(files) == 0 {
		return Diagnosis{}
	}
	at := q.reportedMissing(files)
	if at < 0 && (array == nil || array.Succeeded == 0) && !q.mayHaveFiles() {
		// The logs mention no missing file, so guess. Skip absolute paths, which may exist on the
		// host, and directories, which a word such as "train" can match by chance.
		at = slices.IndexFunc(files, func(f localFile) bool { return !f.isDir && !f.absolute })
	}
	switch {
	case at >= 0:
		return Diagnosis{Cause: NotSynced, Advice: q.syncAdvice(files[at])}
	case j.ProgramMissing && q.needsInit() && q.declaresPackages():
		return Diagnosis{Cause: NotSynced, Advice: suggest.Text("this project's files and packages are not on the host; " + initStep)}
	}
	return Diagnosis{}
}

const initStep = "run rc init, then rerun your command"

// needsInit reports whether to suggest rc init for uploading the project. It is false for a
// container job in a project that declares packages, because rc init would also install those
// packages, which the image already has.
func (q *inquiry) needsInit() bool {
	hasOwnPackages := q.Job.Image != "" && q.declaresPackages()
	return !q.HasDefaults && !hasOwnPackages
}

func (q *inquiry) declaresPackages() bool {
	lists := []string{"requirements.txt", "pyproject.toml", "environment.yml", "pixi.toml"}
	return slices.ContainsFunc(lists, func(name string) bool { return q.file(filepath.Join(q.Here, name)).Exists })
}

func (q *inquiry) syncAdvice(file localFile) suggest.Message {
	j, array := q.Job, q.Array
	text := fmt.Sprintf("%q is on this machine, and was not sent to the host", file.relative)
	flags, without := []string{"--sync", "."}, ""
	if job.OutsideFiles(j.Cwd) {
		flags, without = append(flags, "--cwd", "."), " without --cwd"
	}
	switch {
	case localpath.Within(q.Home, q.Here): // never suggest uploading the whole home
		return suggest.Text(text + "; change to a project directory that contains it, " + initStep + without)
	case q.needsInit():
		return suggest.Text(text + "; to send this project with every job, " + initStep + without)
	case file.absolute:
		return suggest.Text(text + "; use " + textfmt.ShellLine(flags) + " and a relative path")
	case j.Service != "":
		return suggest.Text(text + "; set the service with " + textfmt.ShellLine(flags))
	// These jobs cannot be repeated with rc again and their ID alone.
	case j.Hold != "", j.Stdio != "", len(j.Secrets) > 0:
		return suggest.Text(text + "; use rc run with " + textfmt.ShellLine(flags))
	}
	return suggest.Text(text).With(againStep("Send this directory", subjectID(j, array), flags...))
}

// localFiles returns the paths in a job's command that exist under the current directory.
func (q *inquiry) localFiles() (files []localFile) {
	j, here := q.Job, q.Here
	if here == "" {
		return nil
	}
	start := j.Cwd
	if job.OutsideFiles(start) {
		start = ""
	}
	command := j.Command
	if j.Entrypoint != nil && *j.Entrypoint != "" {
		command = append([]string{*j.Entrypoint}, command...)
	}
	for _, call := range script.Calls(command) {
		add := func(word, name string) {
			relative, inside := localpath.Below(here, script.Call{File: name, Dir: call.Dir}.Path(filepath.Join(here, start)))
			if !inside || name == "" || relative == "." {
				return
			}
			if file := q.file(filepath.Join(here, relative)); file.Exists {
				absolute := filepath.IsAbs(word) || filepath.IsAbs(call.Dir)
				files = append(files, localFile{word: word, relative: relative, isDir: file.IsDir, absolute: absolute})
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

// reportedMissing returns the index of a file that the job or its host has reported as missing, or -1.
func (q *inquiry) reportedMissing(files []localFile) int {
	for _, line := range q.errorsWith(missingWords...) {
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
func (q *inquiry) mayHaveFiles() bool {
	switch j := q.Job; {
	case j.ProgramMissing, j.Hold != "", j.Image != "", j.Cwd != "", describe.HasSources(j):
		return true
	case describe.HasDirectory(j):
		return false
	}
	// A host that runs jobs under the submitter's account starts them in rc's working directory.
	return q.AsSubmitter
}
