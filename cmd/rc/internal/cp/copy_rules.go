package cp

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/filecopy"
	"rcd/internal/files/worktree"
	"rcd/internal/text/textfmt"
)

// keepingRules wraps a download into a project so that it does not overwrite ignore rules or other
// files that control uploads. New files can also change the rules, so it warns if a path is no
// longer ignored afterward. The copy's Guard must already be set.
func keepingRules(run CopyFunc, project string) CopyFunc {
	return func(ctx context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
		guard := &ruleGuard{next: o.Guard}
		o.Guard = guard
		before, listErr := worktree.List(ctx, project)
		id, result, err := run(ctx, o)
		if len(guard.protected) > 0 {
			o.Note(fmt.Sprintf("kept your %s, because the job's version could change which files rc sends; to replace a file, name it as the source", listProtected(guard.protected)))
		}
		if listErr != nil { // the next submission reports it
			return id, result, err
		}
		if name := firstExposed(context.WithoutCancel(ctx), before); name != "" {
			o.Note(fmt.Sprintf("%q is no longer ignored after this copy, so your next job would receive it; review the copied .gitignore and .rcignore files", name))
		}
		return id, result, err
	}
}

// firstExposed returns a path that was omitted from a tree and would now be sent, or "".
func firstExposed(ctx context.Context, before *worktree.Tree) string {
	after, err := worktree.List(ctx, before.Dir)
	if err != nil {
		return ""
	}
	omitted := map[string]bool{}
	for _, name := range slices.Concat(before.Left, before.Private) {
		omitted[name] = true
	}
	for _, e := range after.Entries {
		if omitted[e.Path] {
			return e.Path
		}
	}
	return ""
}

// selectsFiles reports whether a file controls what rc uploads: an ignore file, anything in .git,
// or the mirror record.
func selectsFiles(file string) bool {
	file = "/" + strings.ToLower(filepath.ToSlash(file))
	return worktree.IsRuleFile(filepath.Base(file)) || strings.Contains(file+"/", "/.git/") || strings.HasSuffix(file, "/"+worktree.RecordFile)
}

// ruleGuard wraps a filecopy.Guard to also protect the files that selectsFiles matches.
type ruleGuard struct {
	next filecopy.Guard

	mu        sync.Mutex // guards protected
	protected []string
}

// Protects implements filecopy.Guard.
func (g *ruleGuard) Protects(a filecopy.Arrival) bool {
	return selectsFiles(a.Path) || g.next.Protects(a)
}

// Kept implements filecopy.Guard.
func (g *ruleGuard) Kept(path string) {
	if !selectsFiles(path) {
		g.next.Kept(path)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.protected = append(g.protected, textfmt.ShellWord(path))
}
