package job

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/jobenv/script"
	"rcd/internal/text/textfmt"
)

// maxScripts limits the files that are read for one call in the command of an array.
const maxScripts = 100

// warnOfScripts reports the local scripts of a job that its host would misread. With CRLF, a shell
// ignores set -e, so such a job can even succeed.
func (r *Tracker) warnOfScripts(o client.SubmitOptions) {
	command := o.Command
	if r.again != nil && len(r.again.Changes.Command) > 0 {
		command = r.again.Changes.Command
	}
	if o.Entrypoint != nil && *o.Entrypoint != "" {
		command = append([]string{*o.Entrypoint}, command...)
	}
	dir := o.Cwd
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(r.Files, dir)
	}
	var stdin *os.File
	if r.Stdio == StdioStdin || r.Stdio == StdioPipe {
		stdin = os.Stdin
	}
	var reported []string
	check := func(command []string, dir string, stdin *os.File) {
		for _, call := range script.Calls(command) {
			for _, call.File = range r.withValues(call.File) {
				if text := scriptWarning(call, dir, stdin); text != "" && !slices.Contains(reported, text) {
					reported = append(reported, text)
					r.emit(Warning{Text: text})
				}
			}
		}
	}
	check(command, dir, stdin)
	if r.Mirror && o.Image == "" {
		if text := containerWarning(command, dir, localpath.Real(r.Files)); text != "" {
			r.emit(Warning{Text: text})
		}
	}
	if o.Setup != "" && r.Files != "" {
		check([]string{"sh", "-c", o.Setup}, r.Files, nil)
	}
}

// withValues returns what a word becomes in the jobs of an array, up to maxScripts words.
func (r *Tracker) withValues(word string) []string {
	words := []string{word}
	if r.Members == nil {
		return words
	}
	for _, axis := range r.Members.Each {
		place := "{" + axis.Name + "}"
		if !strings.Contains(word, place) {
			continue
		}
		var next []string
		for _, partial := range words {
			for _, value := range axis.Values[:min(len(axis.Values), maxScripts-len(next))] {
				next = append(next, strings.ReplaceAll(partial, place, value))
			}
		}
		words = next
	}
	return words
}

// scriptWarning returns the warning about the file of a call, or "".
func scriptWarning(call script.Call, dir string, stdin *os.File) string {
	if !call.ByShell && !strings.Contains(call.File, "/") {
		return "" // the host finds it in PATH
	}
	text := call.Head(dir, stdin)
	first, _, found := strings.Cut(text, "\n")
	if found && !call.ByShell && !slices.ContainsFunc(strings.Fields(first), script.IsShell) {
		text = first + "\n" // the kernel reads this line; Python and others accept CRLF in the rest
	}
	name, file := call.File, textfmt.ShellWord(call.Path(dir))
	if name == script.Stdin {
		name, file = "the script on stdin", "FILE"
	}
	if problem := script.EncodingProblem(text, file); problem != "" {
		return name + " " + problem
	}
	return ""
}
