package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/text/yamlconf"
	"rcd/model"
)

// maxEnvBytes limits the names and values of env together. A job also gets them escaped in one variable,
// which Linux limits to 128 KiB.
const maxEnvBytes = 16 << 10

var (
	variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	reference    = regexp.MustCompile(`\$([A-Za-z_]\w*|\{[^}]*\})`)
)

// JobEnv returns Env for a job of an account. path is the value of $PATH. The caller owns the result,
// which is not nil.
func (c *Config) JobEnv(as Account, path string) map[string]string {
	env := map[string]string{}
	for name, value := range c.Env {
		env[name] = expand(value, as, path)
	}
	return env
}

// expand leaves other references as they are: a dollar sign may be a part of a proxy's password.
func expand(value string, as Account, path string) string {
	return reference.ReplaceAllStringFunc(value, func(text string) string {
		switch strings.Trim(text, "${}") {
		case "HOME":
			return cmp.Or(as.Home, "/")
		case "USER":
			if as.Name == "" && as.User != nil {
				return fmt.Sprint(as.User.UID)
			}
			return as.Name
		case "PATH":
			return path
		}
		return text
	})
}

// ofEachJob reports whether a variable identifies a job, its account or its GPUs, or is a setting of rc.
func ofEachJob(name string) bool {
	switch name {
	case "HOME", "USER", "LOGNAME", "TMUX_TMPDIR", "SCREENDIR", "CUDA_DEVICE_ORDER", "GPU_DEVICE_ORDINAL", "PET_NPROC_PER_NODE":
		return true
	}
	switch strings.TrimPrefix(name, "PET_") {
	case "MASTER_ADDR", model.MasterPortEnv, "NNODES", "NODE_RANK":
		return true
	}
	prefix, _, _ := strings.Cut(name, "_")
	reserved := prefix != name && slices.Contains([]string{"RC", "RCD", "SLURM", "SLURMD"}, prefix)
	return reserved || strings.HasSuffix(name, "_VISIBLE_DEVICES")
}

// checkEnv rejects variables that no job may get from its host. Its errors contain no values.
func (f *fileConfig) checkEnv() error {
	size := 0
	for _, name := range slices.Sorted(maps.Keys(f.Env)) {
		if err := checkVariable(name, f.Env[name]); err != nil {
			return keyError{"env." + name, fmt.Errorf("env: %w", err)}
		}
		size += len(name) + len(f.Env[name])
	}
	if size > maxEnvBytes {
		return keyError{"env", fmt.Errorf("env has %d bytes, and the limit is %d; put long values into files", size, maxEnvBytes)}
	}
	return nil
}

func checkVariable(name, value string) error {
	switch {
	case !variableName.MatchString(name):
		return fmt.Errorf("%.40q is not a valid environment variable name; write NAME: VALUE, and put a value with a comma in quotes", strings.SplitAfter(name, "=")[0])
	case ofEachJob(name):
		return fmt.Errorf("%s is reserved for the values that rc sets for each job; remove it", name)
	case strings.ContainsAny(value, "\r\n") || model.CheckText(value) != nil: // no container could start
		return fmt.Errorf("the value of %s has a line break or is not text; write it in one line", name)
	case name == "PATH" && value == "":
		return errors.New("PATH is empty, so jobs would find no program; write a value such as /opt/conda/bin:$PATH")
	}
	return nil
}

// noticeEnv adds a notice for each value that a shell would expand further.
func (f *fileConfig) noticeEnv(d *yamlconf.Document) {
	for _, name := range slices.Sorted(maps.Keys(f.Env)) {
		value := expand(f.Env[name], Account{}, "")
		if reference.MatchString(value) || strings.Contains(value, "$(") || strings.Contains(":"+value, ":~") {
			d.Noticef(d.Line("env."+name), "env: the $ or ~ in %s is passed to jobs literally; only $HOME, $USER and $PATH are expanded", name)
		}
	}
}

// envChanges returns the variables that differ, without values: a proxy's address may have a password.
func envChanges(now, next map[string]string) (all []Change) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(now)), maps.Keys(next))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		from, was := now[name]
		if to, is := next[name]; was != is || from != to {
			all = append(all, Change{Key: "env." + name})
		}
	}
	return all
}
