package job

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/internal/jobenv/script"
	"rcd/internal/text/slashpath"
)

// Only a job's own processes see the mount of --mirror. The Docker daemon resolves the project's path on
// the host instead, and rootless Podman needs setuid helpers, which such a job cannot use.

var (
	engineCall = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`\b(docker|nerdctl|podman)([ -]compose)?(?: +container| +-\S+(?: +\S+)??)* +(run|create|up|build)\b(.*)`)
	})
	mountSource = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(` (?:-[dit]*v[ =]*|--volume[ =]+|--mount[ =]\S*?\b(?:source|src)=)([^:,]+)`)
	})
	// plainWords joins continued lines, and removes the quotes of shell words and Python lists.
	plainWords = strings.NewReplacer("\\\n", " ", `",`, " ", `',`, " ", `"`, "", `'`, "", "\t", " ")
)

// containerWarning returns a warning if a command, or a script that it runs, starts a container
// that does not work with --mirror. dir is the command's local working directory, and project is
// the project's absolute path.
func containerWarning(command []string, dir, project string) string {
	// Collect the command and the beginning of each script that it runs, directly or indirectly.
	texts := []string{strings.Join(command, " ")}
	calls := script.Calls(command)
	for i := 0; i < min(len(calls), maxScripts); i++ {
		call := calls[i]
		isPython := strings.HasPrefix(path.Base(call.File), "python")
		if at := slices.IndexFunc(call.Args, func(arg string) bool { return path.Ext(arg) == ".py" }); isPython && at >= 0 {
			call.File = call.Args[at]
		}
		if text := call.Head(dir, nil); !strings.Contains(text, "\x00") && !slices.Contains(texts, text) {
			texts = append(texts, text)
			calls = append(calls, script.Calls([]string{"sh", "-c", text})...)
		}
	}
	for line := range strings.Lines(plainWords.Replace(strings.Join(texts, "\n"))) {
		code, _, _ := strings.Cut(" "+line, " #")
		for _, part := range strings.FieldsFunc(code, func(r rune) bool { return r == ';' || r == '&' }) {
			if problem := engineProblem(part, project); problem != "" {
				return problem + "; let rc start the container with --image IMAGE, or add --no-mirror and use relative paths"
			}
		}
	}
	return ""
}

func engineProblem(line, project string) string {
	m := engineCall().FindStringSubmatch(line)
	if m == nil {
		return ""
	}
	engine, compose, verb, args := m[1], m[2] != "", m[3], m[4]
	mountsProject := slices.ContainsFunc(mountSource().FindAllStringSubmatch(args, -1), func(mount []string) bool {
		source := mount[1]
		relativeOrComputed := strings.ContainsAny(source[:1], ".$`{") && !strings.Contains(source, "HOME")
		return relativeOrComputed || slashpath.WithinRelative(source, project)
	})
	switch {
	case engine == "podman":
		return "rootless Podman cannot start in a job with --mirror"
	case verb != "build" && (compose || mountsProject):
		return engine + " cannot see the job's copy of your project, so a bind mount gets whatever the host has at that path"
	}
	return ""
}
