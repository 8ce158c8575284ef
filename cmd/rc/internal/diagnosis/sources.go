package diagnosis

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/files"
	"rcd/internal/text/nearest"
	"rcd/internal/text/slashpath"
	"rcd/model"
	"rcd/wire"
)

// This file finds the path of --from that kept a job from starting. The job's message cannot name
// the path, because all users can read it.

const (
	// nearestNames limits the paths that are compared with a missing one.
	nearestNames = 20_000
	// listTimeout limits the listing of all sources. Hosts start a process for each array member.
	listTimeout = 15 * time.Second
)

// missingSourceHint returns a hint about the first path of --from that matches no results, or "".
// Only the job's owner receives these paths, and can list the results.
func (c Finder) missingSourceHint(ctx context.Context, j *wire.Job) string {
	if j.Code != model.EndStartFailed.String() {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	lists := map[string]*files.List{}
	for _, source := range j.FromPaths {
		id, wanted, narrowed := strings.Cut(source, ":")
		if !narrowed {
			continue
		}
		if _, known := lists[id]; !known {
			lists[id] = c.listSource(ctx, id)
		}
		if hint := absentFrom(lists[id], wanted); hint != "" {
			return hint
		}
	}
	return ""
}

// listSource returns the files that --from brings from a job or from the members of an array, or
// nil after an error.
func (c Finder) listSource(ctx context.Context, id string) *files.List {
	source, err := c.JobOrMember(ctx, id)
	if err != nil {
		return nil
	}
	// With a token that has no name, listing files on a host requires the submitter's name.
	owner, err := c.Config.NewClient(client.Options{Submitter: c.Config.Submitter})
	if err != nil {
		return nil
	}
	defer owner.Close()
	list, err := files.Of(ctx, owner, c.Cluster, id, files.Query{Path: ".", Only: source.Results})
	if err != nil {
		return nil
	}
	return list
}

// absentFrom returns a hint if a list, which may be nil, has no file at or below wanted.
func absentFrom(list *files.List, wanted string) string {
	if list == nil {
		return ""
	}
	var names []string
	for _, f := range list.Files {
		if slashpath.WithinRelative(f.Path, wanted) {
			return ""
		}
		names = append(names, f.Path)
	}
	hint := fmt.Sprintf("%q is not among the results of %s", wanted, list.ID)
	if list.Incomplete {
		hint += " that rc could list"
	}
	if name := nearestPath(wanted, names); name != "" {
		hint += fmt.Sprintf("; the nearest path is %q", name)
	}
	return hint
}

// nearestPath suggests one of the named files, or one of their directories, for missing. It prefers
// a likely typo, then the same base name, then the longest common prefix. It returns "" if nothing
// matches.
func nearestPath(missing string, names []string) string {
	similar := candidates(missing, names)
	if name := nearest.Word(missing, similar); name != "" {
		return name
	}
	if i := slices.IndexFunc(similar, func(name string) bool { return path.Base(name) == path.Base(missing) }); i >= 0 {
		return similar[i]
	}
	best, most := "", 0
	for _, name := range similar {
		n := 0
		for n < min(len(name), len(missing)) && name[n] == missing[n] {
			n++
		}
		if n > most {
			best, most = name, n
		}
	}
	return best
}

// candidates returns the files and directories that are no deeper than missing, or share its base
// name.
func candidates(missing string, names []string) (similar []string) {
	seen := map[string]bool{".": true}
	for _, name := range names {
		for ; !seen[name] && len(similar) < nearestNames; name = path.Dir(name) {
			seen[name] = true
			if strings.Count(name, "/") <= strings.Count(missing, "/") || path.Base(name) == path.Base(missing) {
				similar = append(similar, name)
			}
		}
	}
	return similar
}
