package fetch

import (
	"io/fs"
	"maps"
	"path"
	"slices"

	"rcd/internal/files/checkpoint"
	"rcd/internal/text/suggest"
)

// File names do not always show which files form a checkpoint: best.pt and last.pt can share a
// config.json, and a directory can contain one model or many. This file warns if a fetch by name
// has replaced files that other downloads may depend on.

// warnOfMixtures warns about local checkpoints that may now mix files from two runs. Call it after
// install, while t.saved still describes the earlier downloads.
func (t *volumeTransfer) warnOfMixtures() {
	// hasNewSettings has a key for each directory in which checkpoint files were replaced. The
	// value is true if the replaced files include something other than weights, such as
	// config.json.
	hasNewSettings := map[string]bool{}
	units := map[string]bool{}
	weightsDir := map[string]string{} // the key in t.saved.weights, by local path
	for dir, saved := range t.saved.weights {
		for _, c := range saved {
			weightsDir[c.path] = dir
		}
	}
	for _, name := range t.replaced {
		dir := path.Dir(name)
		isWeights := weightsDir[name] == dir
		if !t.isIndependent(name) {
			hasNewSettings[dir] = hasNewSettings[dir] || !isWeights
			units[localCopy{Record: t.ledger.Get(t.to.Absolute(name)), name: name}.unit()] = true
		}
	}
	var outdated, orphaned []string
	for dir, newSettings := range hasNewSettings {
		if holder := t.holder(dir); t.saved.units[holder] {
			units[holder] = true
		}
		for _, c := range t.saved.weights[dir] {
			remote, listed := t.listed.files[c.name]
			isCurrent := listed && (t.isNamed(c.name) || c.IsOfVersion(remote.Bytes, remote.Modified))
			switch {
			case isCurrent || !t.to.Exists(c.path):
			case listed && (newSettings || c.isPart()):
				outdated = append(outdated, c.name)
			case newSettings:
				orphaned = append(orphaned, c.path)
			}
		}
	}
	if len(outdated) > 0 {
		slices.Sort(outdated)
		t.warn(suggest.Textf("your copy of %s is outdated, and may not match the new files beside it",
			andMore(t.report.shown(outdated[0]), len(outdated))).With(t.fetchStep("Update it too", outdated...)))
	}
	if len(orphaned) > 0 {
		t.warn(suggest.Textf("your %s may not match the new files beside it; move it elsewhere, with the previous files from the trash, to keep using it",
			andMore(t.report.shown(slices.Min(orphaned)), len(orphaned))))
	}
	for _, unit := range slices.Sorted(maps.Keys(units)) {
		if unit != "" && t.isPartlyListed(unit) {
			t.warn(suggest.Textf("replaced only part of %s, so it may now mix two runs", t.report.shown(unit)).
				With(t.fetchStep("Update the rest", unit)))
		}
	}
}

// isPartlyListed reports whether the local directory unit contains weights, and also contains
// checkpoint files that this fetch has not compared with the volume.
func (t *volumeTransfer) isPartlyListed(unit string) bool {
	hasWeights, hasUnlisted := t.saved.units[unit], false
	// Ignore errors, which at worst suppress the warning.
	_ = fs.WalkDir(t.to.root.FS(), unit, func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || checkpoint.IsReport(name) {
			return nil
		}
		from := t.ledger.Get(t.to.Absolute(name)).Source
		if info, err := e.Info(); err == nil && from.Depth > 0 && !from.Live {
			isCovered := len(t.volume.namesFor(name)) > 0 || t.namedWeights[path.Dir(name)]
			hasUnlisted = hasUnlisted || !isCovered
			hasWeights = hasWeights || checkpoint.IsWeights(name, info.Size())
		}
		return nil
	})
	return hasWeights && hasUnlisted
}

// fetchStep returns the step that fetches project paths by name.
func (t *volumeTransfer) fetchStep(label string, names ...string) suggest.Step {
	args := []string{"fetch", t.id}
	for _, name := range names {
		args = append(args, t.pathArgument(name))
	}
	return suggest.RC(label, args...)
}
