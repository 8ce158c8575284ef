package admin

import (
	"maps"
	"path"
	"slices"

	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// SaveResultsSteps returns, for each host, the command with which an administrator copies unfetched
// directories, because only their owner can fetch them. The commands follow no symlink, and overwrite
// no file. Further steps name the results that they omit.
func SaveResultsSteps(results []wire.UnfetchedResults) (steps []suggest.Step) {
	paths := map[string][]string{} // by host
	var omitted []string
	for _, r := range results {
		if path.IsAbs(r.Path) {
			paths[r.Host] = append(paths[r.Host], r.Path)
		} else {
			omitted = append(omitted, r.JobID)
		}
	}
	for _, host := range slices.Sorted(maps.Keys(paths)) {
		command, current := "sudo tar --format=pax -cf -", ""
		for _, dir := range slices.Sorted(slices.Values(paths[host])) {
			if parent := path.Dir(dir); parent != current {
				command += " -C " + textfmt.ShellWord(parent)
				current = parent
			}
			command += " " + textfmt.ShellWord(path.Base(dir))
		}
		steps = append(steps, suggest.Advice("Save them (on "+host+", in an empty directory on another disk): "+command+" | tar -xkf -"))
	}
	if len(omitted) > 0 {
		steps = append(steps, suggest.Advice("Only the owner can save the results of "+FirstNames(omitted)+"; see docs/operate/security.md"))
	}
	return steps
}
