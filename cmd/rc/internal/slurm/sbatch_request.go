package slurm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/envfile"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

const (
	// batchRetries is how often a job returns to the queue after a failure. It is MaxBatchRequeue of Slurm.
	batchRetries = 5
	// maxPayloadBytes is what Linux allows for one variable, whatever the cluster allows.
	maxPayloadBytes = 128<<10 - len(runner.PayloadEnv) - 2
)

// submission is the translation of a script and its options.
type submission struct {
	runner.Batch
	file    string   // of the script; "": stdin or --wrap
	label   string   // what lists show instead of the script
	command []string // that does the same without sbatch

	size   sizeRequest
	shape  jobShape // set by resolve, like terms, after and afterAny
	terms  []string // of the selector
	array  arrayRequest
	limit  time.Duration
	signal signalRequest

	dependency      dependencyRequest
	after, afterAny []string

	retries    int
	sync       string
	setup      string
	rebuild    bool
	results    resultsRequest
	image      string
	mounts     []string
	notify     []string
	notifySelf bool
	notes      []string // for stderr

	ignoreChanges bool

	tempParent  string // see the function tempParent
	privateTemp bool
}

// readSubmission reads the script and all options. What is wrong with options is in s.problems afterwards.
func (c *Call) readSubmission(s *sbatchSettings, options []given, words []string) (r *submission, err error) {
	r = &submission{}
	line := sbatchSettings{subset: s.subset}
	line.add(fromCommandLine, "", options)
	wrap := line.text("wrap")
	switch {
	case line.has("wrap") && len(words) > 0:
		return nil, fmt.Errorf("--wrap cannot be combined with a script or arguments, such as %.40q; put the whole command in quotes", words[0])
	case line.has("wrap"):
		r.Script, r.Name, r.label, r.command = []byte("#!/bin/sh\n"+wrap+"\n"), "wrap", "wrap", []string{"sh", "-c", wrap}
	default:
		if err := r.setScript(c, words); err != nil {
			return nil, err
		}
		s.readDirectives(string(r.Script))
	}
	r.notes = scriptWarnings(string(r.Script), line.has("wrap"))
	s.readVariables(c.Environ)
	s.add(fromCommandLine, "", options)
	return r, r.translate(c, s)
}

// translate sets all but the script. What is wrong with options is in s.problems afterwards.
func (r *submission) translate(c *Call, s *sbatchSettings) error {
	r.Name, r.Output, r.Error = cmp.Or(s.text("job-name"), r.Name), s.text("output"), s.text("error")
	r.OpenMode = parsedSetting(s, "open-mode", parseOpenMode)
	r.limit = parsedSetting(s, "time", parseTimeLimit)
	r.array = parsedSetting(s, "array", parseArray)
	if r.ArrayCount = len(r.array.indexes); r.ArrayCount > 0 {
		r.ArrayMin, r.ArrayMax = slices.Min(r.array.indexes), slices.Max(r.array.indexes)
		r.ArrayStep = firstStep(s.text("array"))
	}
	r.dependency = parsedSetting(s, "dependency", parseDependency)
	r.signal = parsedSetting(s, "signal", parseSignalRequest)
	r.Signal, r.SignalBatch = r.signal.name, r.signal.batch
	r.image, r.mounts = parsedSetting(s, "container-image", parseImage), parsedSetting(s, "container-mounts", parseMounts)
	if r.Container = s.has("container-image"); !r.Container && r.mounts != nil {
		s.reject("container-mounts", errors.New("the job has no container; add --container-image"))
	}
	if last, _ := s.last("requeue", "no-requeue"); last.long != "no-requeue" {
		r.retries = batchRetries
	}
	r.size = readSizeRequest(s)
	r.results = readResultsRequest(s)
	r.ignoreChanges = s.has("ignore-changes")
	r.setSetup(s)
	r.setNotify(s, c.getenv("RC_NOTIFY"))
	r.setEnvironment(s, c.Environ)
	if slices.Contains(s.ignored, "--overcommit") { // or srun would refuse more tasks than the job has CPUs
		r.Env = append(r.Env, []byte("SLURM_OVERCOMMIT=1"))
	}
	if bits, known := config.Umask.Bits(); known {
		r.Umask = &bits
	}
	r.User = cmp.Or(c.getenv("USER"), c.getenv("USERNAME"))
	if u, err := user.Current(); err == nil {
		r.User = u.Username[strings.LastIndexByte(u.Username, '\\')+1:] // without the domain of Windows
	}
	err := r.setDirectory(s)
	r.File = []byte(r.scriptPath())
	return err
}

// firstStep returns the first step in a valid value of --array, or 1. Slurm takes it for that of the whole array.
func firstStep(array string) (step int) {
	_, rest, _ := strings.Cut(array, ":")
	step, _ = strconv.Atoi(rest[:strings.IndexAny(rest+",", ",%]")])
	return max(step, 1)
}

// setScript reads the script that the words after the options name.
func (r *submission) setScript(c *Call, words []string) (err error) {
	r.Name, r.label = "sbatch", "stdin"
	if len(words) > 0 {
		if r.file = words[0]; r.file == "" {
			return errors.New("the script name is empty; specify a file, or omit it to read stdin")
		}
		r.Name, r.label = filepath.Base(r.file), rcJobName(filepath.Base(r.file))
		for _, arg := range words[1:] {
			r.Args = append(r.Args, []byte(arg))
		}
	}
	if r.file == ":" {
		return errors.New("heterogeneous jobs are not supported; submit each part as a separate job")
	}
	if r.Script, r.file, err = c.readScript(r.file); err != nil {
		return err
	}
	first, _, _ := strings.Cut(string(r.Script[len("#!"):]), "\n")
	if len(words) == 0 {
		words = []string{"SCRIPT"}
	}
	r.command = append(strings.Fields(first), words...)
	return nil
}

// rcJobName returns the name in rc of a job with a name in Slurm, which can be any text.
func rcJobName(name string) string {
	runes := []rune(strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, name)))
	return strings.TrimSpace(string(runes[:min(len(runes), model.MaxJobName)]))
}

// setNotify translates --mail-type and --mail-user. own is the name of the submitter in the chat, or "".
func (r *submission) setNotify(s *sbatchSettings, own string) {
	if !parsedSetting(s, "mail-type", parseMailTypes) {
		if s.has("mail-user") && !s.has("mail-type") {
			s.ignore("--mail-user (without --mail-type)")
		}
		return
	}
	for address := range strings.SplitSeq(cmp.Or(s.text("mail-user"), own), ",") {
		if name, _, _ := strings.Cut(strings.TrimSpace(address), "@"); name != "" {
			r.notify = append(r.notify, name)
		}
	}
	r.notifySelf = r.notify == nil
	if len(r.notify) > model.MaxNotify || model.CheckSubmitter(strings.Join(r.notify, "")) != nil {
		s.reject("mail-user", fmt.Errorf("too many names, or a name is too long or not printable; specify at most %d", model.MaxNotify))
	}
}

// setEnvironment stores the variables that --export selects.
func (r *submission) setEnvironment(s *sbatchSettings, environ []string) {
	if runtime.GOOS == "windows" { // these would replace those of the host by paths of Windows
		environ = slices.DeleteFunc(slices.Clone(environ), func(pair string) bool { return strings.Contains(pair, `:\`) })
	}
	env, all, err := runner.Exported(runner.WithoutRanks(runner.WithoutHostDefaults(environ)), s.text("export"))
	if err != nil {
		s.reject("export", err)
	}
	r.ExportNone = !all
	for _, pair := range env {
		if name, _, _ := strings.Cut(pair, "="); !withheldVariable(name) {
			r.Env = append(r.Env, []byte(pair))
		}
	}
	r.tempParent, r.privateTemp = tempParent(environ, r.Env, s.text("export"))
	for _, item := range runner.ExportItems(s.text("export")) {
		if name, _, _ := strings.Cut(item, "="); withheldVariable(name) {
			s.ignore("%s in --export (set it in the script)", name)
		}
	}
}

// withheldVariable reports whether a variable is a credential of the submitter, chooses a cluster, or describes the job
// or the GPUs of the submitter's machine.
func withheldVariable(name string) bool {
	switch prefix, _, _ := strings.Cut(name, "_"); prefix {
	case "RC", "RCD", "SLURMD":
		return prefix != name
	case "SLURM":
		return runner.DescribesJob(name) || name == "SLURM_JWT" || name == "SLURM_CLUSTERS"
	}
	return envfile.SelectsGPUs(name)
}

// setDirectory translates --chdir and --sync.
func (r *submission) setDirectory(s *sbatchSettings) error {
	here, err := os.Getwd()
	if err == nil {
		here, err = filepath.EvalSymlinks(here) // as in Slurm; a link may exist only on this machine
	}
	if err != nil {
		return fmt.Errorf("read the current directory: %w; change to one that exists", err)
	}
	r.SubmitDir = filepath.ToSlash(here)
	r.SubmitHost, _ = os.Hostname() // otherwise the variable is not set
	r.sync = parsedSetting(s, "sync", func(dir string) (string, error) {
		if dir == "" {
			return "", errors.New("the directory is missing; write --sync=. for the current one")
		}
		return dir, job.CheckSync(dir)
	})
	switch r.Dir = path.Clean(filepath.ToSlash(s.text("chdir"))); {
	case path.IsAbs(r.Dir):
		if r.results.needsDirectory() {
			s.reject("chdir", errors.New("results must be in the job directory; remove --chdir, or give a relative path"))
		}
	case !s.has("sync") && r.results.sources == nil && r.results.paths != nil:
		r.Synced = true
		if r.Dir != "." {
			s.reject("chdir", errors.New("the job starts in an empty directory; send your files with --sync"))
		}
		r.notes = append(r.notes, "with --results, the job starts in an empty directory; add --sync=. to send your files")
	case s.has("sync") || r.results.needsDirectory():
		r.Synced = true
		if !filepath.IsLocal(r.Dir) {
			s.reject("chdir", errors.New("the path is outside the --sync directory; use a subdirectory or an absolute path"))
		}
	case !path.IsAbs(r.SubmitDir):
		return fmt.Errorf("no host has the directory %s; send it with --sync=., or choose a directory on the host with --chdir", here)
	default:
		r.Dir = path.Join(r.SubmitDir, r.Dir)
	}
	return nil
}

// resolve completes what depends on the cluster. It adds problems with options to s, and returns other errors.
func (r *submission) resolve(ctx context.Context, s *sbatchSettings, connect func() (job.Cluster, error)) error {
	var all inventory
	if r.size.needsInventory() || slices.ContainsFunc([]string{"partition", "constraint", "nodelist", "exclude"}, func(long string) bool { return s.text(long) != "" }) {
		cluster, err := connect()
		if err == nil {
			all, err = readInventory(ctx, cluster.Client)
		}
		if err != nil {
			return err
		}
	}
	if err := r.results.resolveSources(ctx, connect); errors.Is(err, client.ErrUnreachable) {
		return err
	} else if err != nil {
		s.reject("from", err)
	}
	r.place(s, all)
	if len(r.dependency.ok)+len(r.dependency.any) == 0 {
		return nil
	}
	cluster, err := connect()
	if err != nil {
		return err
	}
	if r.after, err = parentIDs(ctx, cluster.Client, r.dependency.ok); err == nil {
		r.afterAny, err = parentIDs(ctx, cluster.Client, r.dependency.any)
	}
	if errors.Is(err, client.ErrUnreachable) {
		return err
	} else if err != nil {
		s.reject("dependency", err)
	}
	return nil
}

// parentIDs returns the IDs in rc for IDs of Slurm.
func parentIDs(ctx context.Context, api *client.Client, texts []string) (all []string, err error) {
	refs, err := parseJobRefs(texts...)
	if err != nil {
		return nil, err
	}
	for _, ref := range refs {
		ids, err := ref.resolve(ctx, api)
		if err != nil {
			return nil, err
		}
		all = append(all, ids...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// submitOptions returns the job. userPath is the PATH of the submitter.
func (r *submission) submitOptions(userPath string) (client.SubmitOptions, error) {
	where := job.Placement{Select: strings.Join(r.terms, ","), GPUs: r.shape.gpus, NoGPU: r.shape.gpus == 0, Image: r.image}
	if err := where.Complete(); err != nil {
		return client.SubmitOptions{}, err
	}
	o := client.SubmitOptions{
		Name: rcJobName(r.Name), Command: job.BatchCommand(r.label), Env: map[string]string{runner.PayloadEnv: r.Encode()},
		Selector: where.Select, Count: where.Count, NoGPU: where.NoGPU, CPUs: r.shape.cpus, MemoryBytes: r.shape.memory,
		MaxRuntime: r.limit, Retries: r.retries, After: r.after, AfterAny: r.afterAny, Notify: r.notify, Image: r.image, Mounts: r.mounts,
		Results: r.results.paths, NoResults: r.results.none, From: r.results.sources,
	}
	if size := len(o.Env[runner.PayloadEnv]); size > maxPayloadBytes {
		return o, r.tooLarge(size, "a job can store")
	}
	r.addSetup(&o)
	r.addTempDir(&o)
	if r.shape.hosts > 1 {
		o.Hosts = r.shape.hosts
	}
	if r.Signal != "" {
		o.Env[model.GraceSignalEnv] = "USR1@" + model.FormatDuration(r.signal.before)
	} else {
		o.Env[model.StopFileEnv] = "" // requests the file that comes with a grace signal, for the cause of the end
	}
	switch {
	case !r.Container:
		o.Env["PATH"] = pathToRC(userPath)
	case r.Synced:
		o.Entrypoint = new("")
	default:
		o.Entrypoint, o.Cwd = new(""), r.Dir
	}
	return o, nil
}

// pathToRC returns the PATH of the job, in which its host finds rc. The script has another one.
func pathToRC(userPath string) string {
	self, _ := os.Executable()
	dirs := slices.Concat([]string{filepath.Dir(self)}, filepath.SplitList(userPath), strings.Split(runner.DefaultPath, ":"))
	return strings.Join(slices.DeleteFunc(dirs, func(dir string) bool {
		return !path.IsAbs(dir) || model.CheckText(dir) != nil || strings.ContainsAny(dir, ":{") // an array replaces names in braces
	}), ":")
}

// members returns the array, or nil.
func (r *submission) members() *client.ArrayOptions {
	if r.array.indexes == nil {
		return nil
	}
	axis := wire.Axis{Name: runner.TaskAxis}
	for _, i := range r.array.indexes {
		axis.Values = append(axis.Values, strconv.Itoa(i))
	}
	return &client.ArrayOptions{Each: []wire.Axis{axis}, AtOnce: r.array.atOnce}
}

// tooLarge returns the error for a payload of size bytes. It names the largest part.
func (r *submission) tooLarge(size int, limit string) error {
	next := "move the data in the script into a file that it reads"
	script := len((&runner.Batch{Script: r.Script}).Encode())
	if len((&runner.Batch{Args: r.Args}).Encode()) > size/2 {
		next = "pass the arguments in a file"
	} else if script < size/2 && len(r.Env) > 0 {
		largest := slices.MaxFunc(r.Env, func(a, b []byte) int { return cmp.Compare(len(a), len(b)) })
		name, _, _ := strings.Cut(string(largest), "=")
		next = fmt.Sprintf("unset large variables such as %.60s (%s), or choose variables with --export", name, human.BytesText(int64(len(largest))))
	}
	return fmt.Errorf("the script and its environment total %s after compression, which is more than %s; %s", human.BytesText(int64(size)), limit, next)
}

// runLine returns the command of rc that requests the same.
func (r *submission) runLine() string {
	words := []string{"rc", "run", "--detach"}
	flag := func(name, value string) {
		switch {
		case value == "":
		case value[0] == '-' || name == "--grace-signal" || name == "--notify":
			words = append(words, name+"="+textfmt.ShellWord(value))
		default:
			words = append(words, name, textfmt.ShellWord(value))
		}
	}
	number := func(name string, n, least int) {
		if n >= least {
			flag(name, strconv.Itoa(n))
		}
	}
	flag("--name", rcJobName(r.Name))
	number("--hosts", r.shape.hosts, 2)
	number("--gpus", r.shape.gpus, 0)
	flag("--select", strings.Join(r.terms, ","))
	number("--cpus", r.shape.cpus, 1)
	if mib := r.shape.memory >> 20; mib%1024 != 0 {
		flag("--mem", fmt.Sprintf("%dM", mib))
	} else if mib > 0 {
		flag("--mem", fmt.Sprintf("%dG", mib/1024))
	}
	if r.limit > 0 {
		flag("--max-runtime", model.FormatDuration(r.limit))
	}
	if r.Signal != "" {
		flag("--grace-signal", r.Signal+"@"+model.FormatDuration(r.signal.before))
	}
	number("--retries", r.retries, 1)
	if r.array.indexes != nil {
		flag("--each", runner.TaskAxis+"="+indexRanges(r.array.indexes))
		flag("--env", "SLURM_ARRAY_TASK_ID={"+runner.TaskAxis+"}")
	}
	number("--at-once", r.array.atOnce, 1)
	flag("--after", strings.Join(r.after, ","))
	flag("--after-any", strings.Join(r.afterAny, ","))
	flag("--notify", strings.Join(r.notify, ","))
	if r.notifySelf {
		words = append(words, "--notify")
	}
	flag("--image", r.image)
	if r.Container {
		words = append(words, "--entrypoint", "''")
	}
	for _, mount := range r.mounts {
		flag("--mount", mount)
	}
	for _, p := range r.results.paths {
		flag("--results", p)
	}
	flag("--from", strings.Join(r.results.sources, ","))
	if r.results.none {
		words = append(words, "--no-results")
	}
	flag("--setup", r.setup)
	if r.rebuild {
		words = append(words, "--rebuild")
	}
	flag("--sync", r.sync)
	if r.ignoreChanges {
		words = append(words, "--ignore-changes")
	}
	if r.Dir != "." {
		flag("--cwd", r.Dir)
	}
	words = append(words, "--")
	for _, word := range r.command {
		words = append(words, textfmt.ShellWord(word))
	}
	return strings.Join(words, " ")
}

// indexRanges returns ascending numbers as values of --each, such as 0,4-20:2.
func indexRanges(indexes []int) string {
	var items []string
	for len(indexes) > 0 {
		n := 1
		for n < len(indexes) && indexes[n]-indexes[n-1] == indexes[1]-indexes[0] {
			n++
		}
		item := strconv.Itoa(indexes[0])
		switch {
		case n < 3:
			n = 1
		case indexes[1]-indexes[0] == 1:
			item += fmt.Sprintf("-%d", indexes[n-1])
		default:
			item += fmt.Sprintf("-%d:%d", indexes[n-1], indexes[1]-indexes[0])
		}
		items, indexes = append(items, item), indexes[n:]
	}
	return strings.Join(items, ",")
}
