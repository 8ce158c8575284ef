package mirror

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"rcd/internal/files/worktree"
)

// These limits, in bytes, bound how much source code each submission searches. Every file counts as
// at least minSource.
const (
	minSource  = 4 << 10
	maxSource  = 512 << 10
	maxSources = 16 << 20
)

const (
	// families matches variables that libraries read, so they need not appear in the project's
	// code.
	families = `ACCELERATE_* CLEARML_* COMET_* CUBLAS_* CUDA_LAUNCH_BLOCKING HF_* HYDRA_* JAX_* KERAS_* MLFLOW_* NCCL_* NEPTUNE_*
		OMP_* PL_* PYTHONBREAKPOINT PYTHONHASHSEED PYTHONWARNINGS PYTORCH_* TF_* TOKENIZERS_* TORCH* TQDM_* TRANSFORMERS_* TRITON_* VLLM_*
		WANDB_* XLA_*`
	// ofTheMachine matches variables that describe the local login, terminal or installation. Jobs
	// should not inherit them.
	ofTheMachine = `_* *PATH *_HOME *_PROXY *_VISIBLE_DEVICES *APPDATA *PAGER *FLAGS *_CA_BUNDLE BASH* BROWSER CC CI CLICOLOR COLOR* COLUMNS
		COMPUTERNAME COMSPEC CONDA* CXX DBUS_* DESKTOP_* *DISPLAY EDITOR GIT_* HOME HOMEBREW_* HOMEDRIVE HOST HOSTNAME HOSTTYPE ITERM_* KITTY_*
		LANG LANGUAGE LC_* LESS* LINES LOGNAME LS*COLORS MAIL MAMBA_* NUMBER_OF_PROCESSORS OLDPWD OS PATHEXT PIP_* PROCESSOR_* PROGRAMFILES* PS1 PWD
		PYENV_* PYTHONSTARTUP PYTHONUNBUFFERED RC_* SHELL SHLVL SSH_* SSL_* STY SUDO_* SYSTEMROOT TEMP TERM TERM_* TERMINFO* TMP TMPDIR TMUX* TZ USER USERNAME
		USERPROFILE UV UV_* VIRTUAL_ENV* VISUAL VSCODE_* WINDIR WSL* WT_* XAUTHORITY XDG_* ZSH*
		HF_ENDPOINT HF_HUB_DISABLE_* HF_HUB_ENABLE_* HF_HUB_*_TIMEOUT`
)

func among(patterns, name string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // the patterns are valid
		return matches
	})
}

// UnsentVariables returns the sorted names of variables in environ that the project probably reads,
// but that are missing from the job's environment, sent.
func UnsentVariables(tree *worktree.Tree, environ []string, sent map[string]string) (names []string) {
	var open []string
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		switch _, has := sent[name]; {
		case has || name == "" || among(ofTheMachine, strings.ToUpper(name)):
		case among(families, name) && !filepath.IsAbs(value): // an absolute path is only meaningful locally
			names = append(names, name)
		default:
			open = append(open, name)
		}
	}
	if len(open) > 0 {
		names = append(names, searchSources(tree, open)...)
	}
	slices.Sort(names)
	return names
}

// sourcesOf returns the files to search. In a large tree, those nearest to the root take priority.
func sourcesOf(tree *worktree.Tree) (sources []*worktree.Entry) {
	for i := range tree.Entries {
		e := &tree.Entries[i]
		isCode := e.Mode.IsRegular() && !e.Mirrored && readPattern(e.Path) != ""
		if isCode && e.Size <= maxSource {
			sources = append(sources, e)
		}
	}
	slices.SortStableFunc(sources, func(a, b *worktree.Entry) int { return strings.Count(a.Path, "/") - strings.Count(b.Path, "/") })
	left := int64(maxSources)
	for i, e := range sources {
		if left -= max(e.Size, minSource); left < 0 {
			return sources[:i]
		}
	}
	return sources
}

// searchSources returns the variables among names that the code reads. It caches which file versions
// read none of them, and skips those next time.
func searchSources(tree *worktree.Tree, names []string) (found []string) {
	const slot = "variables-1" // increment it when readPattern changes
	key := strings.Join(slices.Sorted(slices.Values(names)), "\x00")
	cached, _ := tree.ReadCache(slot, key)
	skip := map[string]bool{}
	for id := range strings.SplitSeq(string(cached), "\x00") {
		skip[id] = true
	}
	var unrelated []byte
	for _, e := range sourcesOf(tree) {
		id := fmt.Sprintf("%x %x %x %x %s", e.Size, e.Modified, e.Changed, e.Inode, e.Path)
		if !skip[id] {
			code, err := os.ReadFile(filepath.Join(tree.Dir, e.Path)) // the upload reports an error
			before := len(found)
			for _, name := range names {
				if reads(code, readPattern(e.Path), name) {
					found = append(found, name)
				}
			}
			recent := time.Since(time.Unix(0, e.Changed)) < coarseTick // another edit could keep the stamp
			if err != nil || len(found) > before || recent {
				continue
			}
		}
		unrelated = append(append(unrelated, id...), 0)
	}
	if !bytes.Equal(unrelated, cached) {
		tree.WriteCache(slot, key, unrelated)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// reads reports whether code reads the variable name. It applies pattern only near places where
// name is quoted or expanded, because matching all the code could take seconds.
func reads(code []byte, pattern, name string) bool {
	const around = 80
	for from := 1; from < len(code); {
		at := bytes.Index(code[from:], []byte(name))
		if at < 0 {
			break
		}
		before := from + at - 1
		from += at + len(name)
		quoted := strings.IndexByte(`"'`, code[before]) >= 0 && bytes.HasPrefix(code[from:], code[before:before+1])
		if !quoted && strings.IndexByte("${:", code[before]) < 0 {
			continue
		}
		near := code[max(before-around, 0):min(from+around, len(code))]
		if found, _ := regexp.Match(strings.ReplaceAll(pattern, "NAME", regexp.QuoteMeta(name)), near); found { // fails if name is not valid UTF-8
			return true
		}
	}
	return false
}

// readPattern returns a regular expression that matches a read of the variable NAME in a file's
// language, or "" for an unknown language.
func readPattern(file string) string {
	switch path.Ext(file) {
	case ".py", ".jl", ".R", ".c", ".cc", ".cpp", ".cu", ".go", ".rs":
		return `(?i:env)[\w.:]*[\[(,=]\s*["']NAME["']|["']NAME["'] (not )?in (os\.)?environ`
	case ".sh", ".bash", ".sbatch":
		return `\$\{?NAME\b`
	case ".yaml", ".yml":
		return `\$\{(oc\.)?env:NAME\b`
	}
	return ""
}
