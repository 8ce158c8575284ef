package fsm

import (
	"cmp"
	"path"
	"slices"

	"rcd/model"
)

// Layers returns the results to copy over the submitted files, in order, when an assigned job
// starts in a new directory. The caller owns the slices.
func (v *View) Layers(j *model.Job) (layers []model.Layer) {
	add := func(source uint64, l model.Layer, inputs []input) {
		l.Source = model.JobID(source)
		l.Parts = partsOf(inputs, func(in input) (model.LayerPart, uint32) { return v.partFor(j, in) })
		if len(l.Parts) > 0 {
			layers = append(layers, l)
		}
	}
	for _, d := range j.From {
		inputs, only := inputsOf(v.RowsRead(j, d), model.PartPaths), j.PathsOf(d)
		if !d.Array {
			add(d.Job, model.Layer{From: d.ID(), Only: only}, inputs)
			continue
		}
		for i, member := range inputs {
			add(member.of.Number, model.Layer{Path: path.Join("from", member.of.ID()), From: d.ID(), Only: only}, inputs[i:i+1])
		}
	}
	// Files that other ranks wrote outside --results are not this rank's results. This rank's own
	// files override them, and each attempt copies them again from the rank that wrote them.
	own, borrowed := model.Layer{Own: true}, model.Layer{From: model.JobID(j.FirstRank())}
	others := slices.DeleteFunc(v.Ranks(j), func(rank *model.Job) bool { return rank.Number == j.Number })
	paths, rest := v.resumedInputs(j)
	resumed := own
	if j.Rank > 0 && narrowsResults(j, paths) { // rank 0 owns files now outside --results
		add(j.Resume, borrowed, paths)
		resumed.Only = j.Results
	}
	add(j.Resume, borrowed, v.resumedRests(others))
	add(j.FirstRank(), borrowed, inputsOf(others, model.PartRest))
	add(j.Resume, own, rest)
	add(j.Resume, resumed, paths)
	add(j.FirstRank(), own, []input{{of: j, part: model.PartRest}})
	add(j.FirstRank(), own, inputsOf(v.Ranks(j), model.PartPaths))
	return layers
}

// narrowsResults reports whether a job restricts its results to different paths than the job it
// resumes.
func narrowsResults(j *model.Job, resumed []input) bool {
	return j.HasRest() && len(resumed) > 0 && !slices.Equal(j.Results, resumed[0].of.Results)
}

// resumedRests returns the files outside --results that the ranks need from the job they resume.
func (v *View) resumedRests(ranks []*model.Job) (all []input) {
	for _, rank := range ranks {
		_, rest := v.resumedInputs(rank)
		all = append(all, rest...)
	}
	return all
}

// ResultsOf returns the stored results of all of a job's ranks. The layer is empty if there are
// none.
func (v *View) ResultsOf(j *model.Job) model.Layer {
	parts := partsOf(inputsOf(v.Ranks(j), model.PartPaths), func(in input) (model.LayerPart, uint32) {
		l := location{version: in.of.WorkState().Stored}
		return partAt(in, l), l.attempt()
	})
	return model.Layer{Source: model.JobID(j.FirstRank()), Own: true, Parts: parts}
}

// partsOf returns the parts of a layer, newest attempt first. find returns a rank's part and the
// attempt that wrote it. A rank whose latest files are missing therefore sorts after the others.
func partsOf(ranks []input, find func(input) (model.LayerPart, uint32)) (parts []model.LayerPart) {
	for _, in := range ranks {
		if part, attempt := find(in); part.Bundle != "" || part.Directory != 0 {
			part.Attempt = attempt
			parts = append(parts, part)
		}
	}
	slices.SortStableFunc(parts, func(a, b model.LayerPart) int { return cmp.Compare(b.Attempt, a.Attempt) })
	return parts
}

func partAt(in input, l location) model.LayerPart {
	part := model.LayerPart{Job: in.of.ID(), Part: in.part}
	if l.version != nil && l.version.Bundle != nil {
		part.Bundle = l.version.Bundle.ID
	}
	if l.run != nil {
		part.Host, part.Directory = l.run.Host, in.of.FirstRank()
		part.Results, part.Lease = in.of.Results, l.run.Lease
	}
	return part
}

// partFor returns where j's host reads an input, and the attempt that wrote that copy.
func (v *View) partFor(j *model.Job, in input) (model.LayerPart, uint32) {
	l := v.obtained(j, in)
	part := partAt(in, l)
	if l.run != nil || !readsLocally(j, in) {
		return part, l.attempt()
	}
	run := in.of.WorkState().Run
	part.Directory, part.Results, part.Lease = in.of.DirectoryNumber(run.Host), in.of.Results, run.Lease
	return part, run.Attempt
}

// readsLocally reports whether a job's host reads an input directly from the source job's local
// directory, even if that directory is not served to other hosts. After a takeover, the directory
// also contains the changes that the owner made during the hold.
func readsLocally(j *model.Job, in input) bool {
	w := in.of.WorkState()
	if w.Run.IsZero() || w.Run.Host != j.Host {
		return false
	}
	if in.saved || in.of.FirstRank() == j.FirstRank() {
		return false
	}
	if in.part == model.PartRest {
		return takesOver(j, in.of) && w.Run.Served && in.of.HasRest()
	}
	if takesOver(j, in.of) {
		return true
	}
	return !w.Current() && !w.Unsaved.Final()
}

// sourceInputs returns the inputs that a job's new directory receives from other jobs.
func (v *View) sourceInputs(j *model.Job) []input {
	paths, rest := v.resumedInputs(j)
	return slices.Concat(v.fromInputs(j), paths, rest)
}

func (v *View) fromInputs(j *model.Job) (all []input) {
	for _, d := range j.From {
		all = append(all, inputsOf(v.RowsRead(j, d), model.PartPaths)...)
	}
	return all
}

// RowsRead returns the ranks or array members of the From entry d whose results reader receives. If
// another entry reruns the array's failed members, they are omitted so that reader does not count
// them twice. The caller owns the slice.
func (v *View) RowsRead(reader *model.Job, d model.Dependency) []*model.Job {
	rows := v.sourceRows(d)
	repairs := func(other model.Dependency) bool { return other.Array && v.repeatsFailed(other.Job, d.Job) }
	if !reader.KeepsAll || !d.Array || !slices.ContainsFunc(reader.From, repairs) {
		return rows
	}
	return slices.DeleteFunc(rows, func(j *model.Job) bool { return j.State != model.JobSucceeded })
}

// repeatsFailed reports whether array reruns the failed members of earlier, directly or through a
// chain of reruns.
func (v *View) repeatsFailed(array, earlier uint64) bool {
	a := v.Array(array)
	if a == nil {
		return false
	}
	r := a.First.Repeats
	if r == nil || !r.Array || r.Number >= array {
		return false
	}
	if r.Number == earlier {
		return r.Failed
	}
	return v.repeatsFailed(r.Number, earlier)
}
