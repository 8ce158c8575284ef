package worktree

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// This file caches the slow steps of AddGit. Which files are edited, and which contents may be sent,
// is never cached.

const (
	// racyWindow is the coarsest timestamp resolution, that of FAT. Git can miss a second edit within it.
	racyWindow = 2 * time.Second
	// maxRechecked limits the bytes of file names on one command line. Windows allows 32 KiB.
	maxRechecked = 16 << 10
)

// cached returns the result of compute, which must depend only on key.
func (g *smallGit) cached(slot, key string, compute func() []byte) []byte {
	if value, found := g.tree.ReadCache(slot, key); found {
		return value
	}
	value := compute()
	if g.err == nil && len(value) > 0 {
		g.tree.WriteCache(slot, key, value)
	}
	return value
}

func (g *smallGit) indexFile() string { return filepath.Join(g.temp, "index") }

// prepareIndex creates an index of HEAD with the current timestamps of all unchanged files, and returns
// the paths of the other files.
func (g *smallGit) prepareIndex() (differs map[string]bool) {
	own := g.own.index
	var ownIndex []byte
	info, err := os.Stat(own)
	hasIndex := err == nil // without one, git reads all files
	if hasIndex {
		ownIndex, err = os.ReadFile(own)
		g.err = cmp.Or(g.err, err)
	}
	// The user's index contributes flags such as skip-worktree.
	key := fmt.Sprintf("%s %x", g.tree.Commit, sha256.Sum256(ownIndex))
	if differs, ok := g.restoreIndex(key); ok {
		return differs
	}
	_ = os.Remove(g.indexFile()) // restoreIndex may have left an outdated one
	if hasIndex {
		g.err = cmp.Or(g.err, os.WriteFile(g.indexFile(), ownIndex, 0o600), os.Chtimes(g.indexFile(), time.Time{}, info.ModTime()))
	}
	g.run("", "read-tree", "--reset", g.tree.Commit)
	g.run("", "update-index", "-q", "--ignore-submodules", "--refresh")
	differs = nameSet(g.diffFiles())
	if g.err != nil || g.isRacy(differs) {
		return differs
	}
	if index, err := os.ReadFile(g.indexFile()); err == nil {
		g.tree.WriteCache("git-index", key, index)
	}
	return differs
}

// isRacy reports whether an unchanged file is so new that an edit could leave its timestamp the same.
func (g *smallGit) isRacy(differs map[string]bool) bool {
	settled := g.tree.At.Add(-racyWindow).UnixNano()
	return slices.ContainsFunc(g.tree.Entries, func(e Entry) bool {
		isRecentFile := e.Mode.IsRegular() && e.Modified > settled
		return isRecentFile && e.Tracked && !differs[join(g.tree.prefix, e.Path)]
	})
}

// restoreIndex restores the cached index and returns the paths of the changed files. It fails if a
// file has new timestamps but the committed contents, because the index then needs a refresh.
func (g *smallGit) restoreIndex(key string) (differs map[string]bool, ok bool) {
	index, found := g.tree.ReadCache("git-index", key)
	if !found || os.WriteFile(g.indexFile(), index, 0o600) != nil {
		return nil, false
	}
	trial := *g // an error only means that the index is rebuilt
	touched := trial.diffFiles()
	if len(touched) > maxRechecked {
		return nil, false
	}
	edited := ""
	if touched != "" {
		// With autoRefreshIndex, git diff compares contents, unlike git diff-files.
		args := []string{"--literal-pathspecs", "-c", "diff.autoRefreshIndex=true", "diff", "--name-only", "-z", "--ignore-submodules", "--"}
		edited = trial.run("", append(args, splitNames(touched)...)...)
	}
	return nameSet(touched), trial.err == nil && edited == touched
}

// diffFiles lists the files whose metadata differs from the index.
func (g *smallGit) diffFiles() string {
	return g.run("", "diff-files", "--name-only", "-z", "--ignore-submodules")
}

// splitNames splits the output of a git command with -z.
func splitNames(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == 0 })
}

func nameSet(list string) map[string]bool {
	set := map[string]bool{}
	for _, name := range splitNames(list) {
		set[name] = true
	}
	return set
}

// addPack adds a pack with the given objects, and its index.
func (g *smallGit) addPack(slot string, objects []string) {
	if len(objects) == 0 {
		return
	}
	list := strings.Join(objects, "\n") + "\n"
	pack := g.cached(slot, list, func() []byte { return []byte(g.run(list, "pack-objects", "--stdout", "-q", "--window=0")) })
	// A pack is named after the checksum at its end, which is as long as an object ID.
	name := fmt.Sprintf("pack-%x", pack[max(len(pack)-len(g.tree.Commit)/2, 0):])
	g.files["objects/pack/"+name+".pack"] = pack
	g.files["objects/pack/"+name+".idx"] = g.cached(slot+"-idx", name, func() []byte {
		file := filepath.Join(g.temp, name)
		g.err = cmp.Or(g.err, os.WriteFile(file+".pack", pack, 0o600))
		g.run("", "index-pack", file+".pack")
		index, err := os.ReadFile(file + ".idx")
		g.err = cmp.Or(g.err, err)
		return index
	})
}
