package diagnosis

import (
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/jobenv/script"
	"rcd/model"
	"rcd/wire"
	"rcd/wire/errorlog"
)

// This file blames a failure on a local path in the job's arguments when the error does not mention
// it. A data loader that finds no files typically fails with "num_samples=0" or a division by zero.

// searchedArguments limits the paths that are looked up. A wildcard can match thousands.
const searchedArguments = 200

type argumentPatterns struct {
	output, secret *regexp.Regexp // match the name of an option, in lowercase
	otherCause     *regexp.Regexp // an error that missing data does not explain
	fileName       *regexp.Regexp
	trained        *regexp.Regexp // a logged nonzero loss, which shows that the job found its data
}

var argumentTexts = sync.OnceValue(func() argumentPatterns {
	return argumentPatterns{
		output: errorlog.AnyOf(`(^|[-_.+])(o|out(put)?|save|log(ging|s)?|cache|te?mp|results?|dest|work|export)(dir|path|file)?($|[-_.])`,
			`>$|^hydra\.|^(home|pwd|path|virtual_env|ld_library_path)$`),
		secret: regexp.MustCompile(`credential|secret|passw|token($|[^i])|(api|ssh|private|tls|ssl).?key|key.?file|cert|identity|auth($|[^o])|env.?file|service.?account`),
		otherCause: errorlog.AnyOf(
			`\b(ModuleNotFound|Import|Syntax|Indentation|Tab|Name|Memory|NotImplemented|Connection\w*|Timeout|HTTP|URL|SSL)Error\b`,
			`AttributeError: (module|type object)|TypeError: .*\b(keyword|positional) argument|No module named`,
			`(?i)unrecognized arguments|arguments are required|invalid choice|no such option|(unknown|invalid|unrecognized) (option|flag)|could not override`,
			`(?i)command not found|: not found$|syntax error|unbound variable|permission denied|read-only file system|no space left|quota exceeded`,
			`(?i)out of memory|\b(cuda|cudnn|cublas|nccl)\b|address already in use|size mismatch|shapes cannot be|must match the size|same device|api.key`,
		),
		fileName: regexp.MustCompile(`^[^\s:]*(/[^\s:]*|\w\.[A-Za-z]\w*)$`),
		trained:  regexp.MustCompile(`(?i)loss\W{1,3}\d+\.\d*[1-9]`),
	}
})

// argument is a word of a job's command or environment that may be a path.
type argument struct {
	option string // the flag, key or environment variable whose value is word, in lowercase; or ""
	word   string
	dir    string // where an earlier cd has changed to, or ""
}

// argumentsOf returns the possible paths in a job's command and environment.
func argumentsOf(j *wire.Job) (all []argument) {
	add := func(option, value, dir string) {
		// Hydra writes lists as key=[a,b].
		for _, word := range strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(`,[]'"`, r) }) {
			all = append(all, argument{option: strings.ToLower(option), word: strings.TrimSpace(word), dir: dir})
		}
	}
	addAssignment := func(word, dir string) bool {
		key, value, found := strings.Cut(word, "=")
		if found = found && !strings.ContainsAny(key, "/ "); found {
			add(key, value, dir)
		}
		return found
	}
	for _, call := range script.Calls(j.Command) {
		option := ""
		for _, word := range call.Args {
			switch {
			case addAssignment(word, call.Dir):
				option = ""
			case strings.HasPrefix(word, "-"), strings.HasSuffix(word, ">"):
				option = word
			case path.Base(call.File) != "mkdir" && path.Base(call.File) != "tee":
				add(option, word, call.Dir)
				option = ""
			}
		}
	}
	for _, word := range j.Command { // Calls skips the assignments in "env DATA=path train"
		if strings.HasPrefix(word, "-") {
			break
		}
		addAssignment(word, "")
	}
	for _, name := range slices.Sorted(maps.Keys(j.Env)) {
		add(name, j.Env[name], "")
	}
	return all
}

// path returns the argument as a path, cut off at the directory before the first wildcard or
// variable. A relative result starts at the job's working directory. It returns "" for a relative
// path that stays inside that directory.
func (a argument) path() string {
	word := a.word
	for _, variable := range []string{"$HOME/", "${HOME}/"} {
		if rest, found := strings.CutPrefix(word, variable); found {
			word = "~/" + rest
		}
	}
	if at := strings.IndexAny(word, "*?{$"); at >= 0 {
		word, _ = path.Split(word[:at])
	}
	if word == "" || strings.HasPrefix(word, "~/") {
		return word
	}
	if word = script.Join(a.dir, word); filepath.IsLocal(word) && !strings.HasPrefix(word, "~/") {
		return ""
	}
	return word
}

// outsideArgument finds an input path outside the project, unless the failure has another cause.
func (q *inquiry) outsideArgument() Diagnosis {
	j := q.Job
	programFailed := j.Code == model.EndExited.String() && !j.SetupFailed && !j.ProgramMissing
	if !programFailed || j.Bundle == nil || q.Root == "" || job.OutsideFiles(j.Cwd) {
		return Diagnosis{}
	}
	// If other array members succeeded, the data is not missing.
	if q.Array != nil && q.Array.Succeeded > 0 {
		return Diagnosis{}
	}
	texts, searched := argumentTexts(), 0
	for _, a := range argumentsOf(j) {
		word := a.path()
		if word == "" || texts.output.MatchString(a.option) || texts.secret.MatchString(a.option) {
			continue
		}
		if searched++; searched > searchedArguments {
			break
		}
		p, isOutside := q.outside(word)
		if !isOutside || q.isScratch(p) || q.hostSees(p) {
			continue
		}
		if dir, found := q.volumeFor(p); found && q.mayLack(p) {
			return Diagnosis{Cause: OutsideArgument, Path: word, MountPoint: dir.mountPoint, Source: dir.local, NeedsFlag: q.flagFor(p)}
		}
	}
	return Diagnosis{}
}

// isScratch reports whether p is under /tmp, in a directory that contains neither the project nor
// the user's home. Such a path is scratch space rather than input, and the host has its own /tmp.
func (q *inquiry) isScratch(p outsidePath) bool {
	rest, isTemporary := strings.CutPrefix(p.word, "/tmp/")
	top, _, _ := strings.Cut(rest, "/")
	return isTemporary && !localpath.Within(q.Root, "/tmp/"+top) && !localpath.Within(q.Home, "/tmp/"+top)
}

// hostSees reports whether the job ran on this machine with access to the path.
func (q *inquiry) hostSees(p outsidePath) bool {
	samePath := q.Job.Mirror != nil || path.IsAbs(p.word)
	accessible := q.AsSubmitter || !localpath.Within(p.local, q.Home)
	return q.OnThisMachine && q.Job.Image == "" && samePath && accessible
}

// mayLack reports whether the job's error could be caused by p being absent on the host.
func (q *inquiry) mayLack(p outsidePath) bool {
	texts := argumentTexts()
	if slices.ContainsFunc(q.errors, texts.otherCause.MatchString) || slices.ContainsFunc(q.errors, errorlog.IsCrash) {
		return false
	}
	if slices.ContainsFunc(q.errors, func(line string) bool { return strings.Contains(line, p.word) }) {
		return true
	}
	lacksOtherFile := slices.ContainsFunc(q.errorsWith(missingWords...), func(line string) bool { return q.namesOnlyOtherFiles(line, p) })
	return !lacksOtherFile && !texts.trained.MatchString(q.Log)
}

// namesOnlyOtherFiles reports whether an error line names files, none of which is in p.
func (q *inquiry) namesOnlyOtherFiles(line string, p outsidePath) bool {
	_, message, _ := strings.Cut(line, ": ") // after the name of the program or the exception
	_, words := wordsOf(message)
	files := slices.DeleteFunc(words, func(word string) bool { return !argumentTexts().fileName.MatchString(word) })
	return len(files) > 0 && !slices.ContainsFunc(files, func(word string) bool {
		named, isOutside := q.outside(word)
		inChangedDir := filepath.IsLocal(word) && q.file(filepath.Join(p.local, word)).Exists
		return inChangedDir || (isOutside && localpath.Within(named.local, p.local))
	})
}

// flagFor returns the rc run flag that the job would also need in order to find a volume mounted at
// p, or "" if it needs none.
func (q *inquiry) flagFor(p outsidePath) string {
	mirrorsHome := q.Job.Mirror != nil && q.Job.Mirror.Home != ""
	switch {
	case strings.HasPrefix(p.word, "~/") && !mirrorsHome:
		return "--mirror-home"
	case q.Job.Mirror == nil:
		return "--mirror"
	}
	return ""
}
