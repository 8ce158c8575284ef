package mirror

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
)

// maxCounted limits how many entries are read to measure one path. A dataset can contain millions.
const maxCounted = 50_000

// Left describes an ignored path, which is not uploaded.
type Left struct {
	Path  string `json:"path"` // ends with a slash for a directory
	Bytes int64  `json:"bytes"`
	More  bool   `json:"more,omitempty"` // Bytes is a lower bound; see maxCounted
	Line  string `json:"line"`           // .rcignore line that would upload this path and similar ones
}

// LeftBehind returns a tree's ignored paths, largest first. It omits volumes, and Python byproducts
// such as __pycache__. It also omits Python environments, because they work only on the machine
// that built them.
func LeftBehind(tree *worktree.Tree) (all []Left) {
	for _, name := range tree.Left {
		isByproduct := strings.Contains("/"+name+"/", "/__pycache__/") || path.Base(name) == ".pytest_cache" || path.Ext(name) == ".egg-info"
		if isByproduct || worktree.EnvironmentOf(tree.Dir, name) != "" || onlyVolumes(tree, name) {
			continue
		}
		all = append(all, measure(tree, name))
	}
	shareLines(tree, all)
	slices.SortStableFunc(all, largerFirst)
	return all
}

func largerFirst(a, b Left) int { return cmp.Compare(b.Bytes, a.Bytes) }

// totalByLine adds up the sizes of the paths that share an .rcignore line, and returns the totals,
// largest first.
func totalByLine(all []Left) (totals []Left) {
	index := map[string]int{}
	for _, left := range all {
		at, seen := index[left.Line]
		if !seen {
			at = len(totals)
			index[left.Line] = at
			totals = append(totals, Left{Line: left.Line})
		}
		totals[at].Bytes += left.Bytes
		totals[at].More = totals[at].More || left.More
	}
	slices.SortStableFunc(totals, largerFirst)
	return totals
}

// measure returns the size of a path without its volumes.
func measure(tree *worktree.Tree, name string) Left {
	left, count := Left{Path: name}, 0
	top := filepath.Join(tree.Dir, name)
	// Unreadable entries count as empty.
	_ = filepath.WalkDir(top, func(file string, e fs.DirEntry, err error) error {
		switch count++; {
		case count > maxCounted:
			left.More = true
			return fs.SkipAll
		case err != nil:
		case !e.IsDir():
			if info, err := e.Info(); err == nil {
				left.Bytes += info.Size()
			}
		case tree.InVolume(name + filepath.ToSlash(file[len(top):])):
			return fs.SkipDir
		default:
			left.Path = name + "/"
		}
		return nil
	})
	left.Line = "!" + worktree.Pattern(left.Path)
	return left
}

func (l Left) fits(room int64) bool { return !l.More && l.Bytes <= room }

// onlyVolumes reports whether a path is in a volume, or is a directory with nothing but volumes.
func onlyVolumes(tree *worktree.Tree, name string) bool {
	if !slices.ContainsFunc(tree.Volumes, func(v string) bool { return strings.HasPrefix(v, name+"/") }) {
		return tree.InVolume(name)
	}
	entries, _ := os.ReadDir(filepath.Join(tree.Dir, name)) // unreadable entries are never sent
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !onlyVolumes(tree, name+"/"+e.Name()) })
}

// LeftText formats up to n ignored paths with the .rcignore lines that would include them. It
// returns "" if there are none.
func LeftText(all []Left, n int) string {
	if len(all) == 0 {
		return ""
	}
	all = totalByLine(all)
	var text strings.Builder
	text.WriteString("these ignored paths are not sent; to send one, add its line to .rcignore:\n")
	for _, left := range all[:min(len(all), n)] {
		size := textfmt.Size(left.Bytes)
		if left.More {
			size = ">" + size
		}
		fmt.Fprintf(&text, "%10s  %s\n", size, textfmt.Line(left.Line))
	}
	if len(all) > n {
		fmt.Fprintf(&text, "  and %d more; see: rc run --explain | less\n", len(all)-n)
	}
	return text.String()
}

// AppendStep returns a step that appends lines to a project's .rcignore. For a UTF-16 file, which
// a shell command would corrupt, the step is only advice.
func AppendStep(label, dir string, lines ...string) suggest.Step {
	file := filepath.Join(dir, ".rcignore")
	data, _ := os.ReadFile(file) // the file may not exist
	if textfile.IsUTF16(data) {
		return suggest.Advice(fmt.Sprintf("%s: open %s in an editor, and add the line %s", label, textfmt.ShellWord(argument(file)), strings.Join(lines, " and the line ")))
	}
	if len(data) > 0 && data[len(data)-1] != '\n' {
		lines = append([]string{""}, lines...)
	}
	program := []string{"echo"}
	if len(lines) > 1 || strings.Contains(lines[0], `\`) {
		program = []string{"printf", `%s\n`}
	}
	return suggest.Step{Label: label, Args: append(program, lines...), AppendTo: argument(file)}
}

// argument formats an absolute path for a command, making it relative if it is under the working
// directory.
func argument(name string) string {
	here, _ := os.Getwd() // on error, the path stays absolute
	here, _ = filepath.EvalSymlinks(here)
	if short, inside := localpath.Below(here, name); inside && short != "." && short[0] != '-' {
		name = short
	}
	return filepath.ToSlash(name)
}
