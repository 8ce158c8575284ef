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

	"rcd/internal/worktree"
)

// Limits of the code that is searched at each submit, in bytes. A file counts as at least minSource.
const (
	minSource  = 4 << 10
	maxSource  = 512 << 10
	maxSources = 16 << 20
)

const (
	// families are read by libraries, so the code does not name them.
	families = `ACCELERATE_* CLEARML_* COMET_* CUBLAS_* CUDA_LAUNCH_BLOCKING HF_* HYDRA_* JAX_* KERAS_* MLFLOW_* NCCL_* NEPTUNE_*
		OMP_* PL_* PYTHONBREAKPOINT PYTHONHASHSEED PYTHONWARNINGS PYTORCH_* TF_* TOKENIZERS_* TORCH* TQDM_* TRANSFORMERS_* TRITON_* VLLM_*
		WANDB_* XLA_*`
	// ofTheMachine describe a login, a terminal or an installation. The host has its own, or none.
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

// UnsentVariables returns the sorted names of the variables in environ that the code in a tree would read, and
// that are not among those of its job.
func UnsentVariables(tree *worktree.Tree, environ []string, sent map[string]string) (names []string) {
	var open []string
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		switch _, has := sent[name]; {
		case has || name == "" || among(ofTheMachine, strings.ToUpper(name)):
		case among(families, name) && !filepath.IsAbs(value): // a path is a cache on this machine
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

// reads applies the pattern only around the places at which a name is quoted or expanded. With a short name, a
// search of all code would take seconds.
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
		if found, _ := regexp.Match(strings.ReplaceAll(pattern, "NAME", regexp.QuoteMeta(name)), near); found { // fails for a name that is no text
			return true
		}
	}
	return false
}

// readPattern returns how the language of a file reads the variable NAME, or "".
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
