package fsm

import (
	"slices"
	"strconv"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// maxMembers is the maximum number of controllers, including non-voters.
const maxMembers = 64

// maxMemberText is the maximum length in bytes of the ID, incarnation and build of a controller.
const maxMemberText = 128

// memberPut records a controller and the feature level that it supports.
func (t *txn) memberPut(b *command.MemberPut) outcome {
	if b.ID == "" || len(b.ID) > maxMemberText || len(b.Incarnation) > maxMemberText || len(b.Build) > maxMemberText || b.Supports == 0 {
		return reject(command.BadRequest, "a controller requires an ID, a feature level of at least 1 and names of at most %d bytes", maxMemberText)
	}
	if b.Supports < t.meta.Feature {
		return reject(command.FeatureRefused, "the cluster uses feature level %d and controller %s supports %d; upgrade it", t.meta.Feature, b.ID, b.Supports).
			with(steps.ShowVersions)
	}
	row := model.Member{ID: b.ID, Incarnation: b.Incarnation, Supports: b.Supports, Build: b.Build, SinceMS: t.NowMS()}
	switch old := t.members.get(b.ID); {
	case old == nil && t.members.len() >= maxMembers:
		return reject(command.LimitExceeded, "the cluster already has %d controllers, which is the limit; remove one first", maxMembers)
	case old != nil && old.Incarnation == row.Incarnation && old.Supports == row.Supports && old.Build == row.Build:
		return outcome{}
	}
	t.members.put(row)
	t.emit(command.Event{Kind: command.EventMembers, Reason: b.ID})
	return outcome{}
}

func (t *txn) memberRemove(b *command.MemberRemove) outcome {
	if t.members.remove(b.ID) == nil && !b.Removed {
		return reject(command.NotFound, "no such controller %q", short(b.ID)).with(steps.ShowPeers)
	}
	t.emit(command.Event{Kind: command.EventMembers, Reason: b.ID})
	return outcome{}
}

// featureRaise raises the feature level, if every recorded controller and every controller in the
// Raft configuration supports it. A level is never lowered. No level changes the encoding of rows
// yet, so the digest stays the same.
func (t *txn) featureRaise(b *command.FeatureRaise) outcome {
	switch {
	case b.Level <= t.meta.Feature:
		return reject(command.FeatureRefused, "the cluster already uses feature level %d", t.meta.Feature).with(steps.ShowVersions)
	case t.members.len() == 0:
		return reject(command.FeatureRefused, "no controller has reported its feature level yet; try again later").with(steps.ShowVersions)
	}
	for _, id := range b.Members {
		if t.members.get(id) == nil {
			return reject(command.FeatureRefused, "controller %s has not reported its feature level; start, upgrade or remove it", short(id)).
				with(steps.ShowVersions)
		}
	}
	for _, m := range t.members.scan {
		if m.Supports < b.Level {
			return reject(command.FeatureRefused, "controller %s supports feature level %d, not %d; upgrade or remove it first", m.ID, m.Supports, b.Level).
				with(steps.ShowVersions)
		}
	}
	if b.Level > t.knows {
		t.unknownLevel = b.Level
	}
	before := t.meta.Feature
	t.meta.Feature = b.Level
	t.beginCapacity(before)
	t.beginDefaults(before)
	t.beginPrivateOutput(&t.settings, before)
	t.beginQueueKeys(before)
	t.sched = newScheduler(t.View) // the next pass considers everything
	t.beginPermanent()
	t.reviewAllRetained()
	t.noteGuests()
	t.noteAllCards()
	t.emit(command.Event{Kind: command.EventFeature, Reason: strconv.FormatUint(uint64(b.Level), 10)})
	return outcome{}
}

// beginDefaults switches on the settings that an upgraded cluster lacks, if this one is new: it has left the
// first feature level, and has had no host and no job.
func (t *txn) beginDefaults(before uint32) {
	if before != firstLevel || t.meta.LastJob != 0 || t.agents.len() != 0 {
		return
	}
	if t.meta.Feature >= levelTurns {
		t.settings.FairTurns = true
	}
	if t.meta.Feature >= command.LevelGroups {
		t.settings.SkipFullGPUs, t.settings.SmallestFirst = true, true
	}
	if t.meta.Feature >= levelUnprotected {
		t.settings.PreemptAfterMS = storedZero
	}
}

// levelPrivateOutput is the feature level at which logs become private, also in an upgraded cluster.
const levelPrivateOutput = 11

// beginPrivateOutput enables private_output in settings that come from a feature level at which logs
// were public by default. That happens only once, so an administrator can disable it afterward.
func (v *View) beginPrivateOutput(settings *model.Settings, from uint32) {
	if from < levelPrivateOutput && v.meta.Feature >= levelPrivateOutput {
		settings.PrivateOutput = true
	}
}

// MemberChanges returns the commands that record the controllers in the Raft configuration. Members
// that have not reported to the leader have Supports 0. Once all are recorded and former ones are
// removed, it raises the feature level if every controller supports a higher one.
func (v *View) MemberChanges(members []command.MemberPut) (changes []any) {
	raise := &command.FeatureRaise{}
	for _, m := range members {
		row := v.members.get(m.ID)
		if m.Supports > 0 && (row == nil || row.Incarnation != m.Incarnation || row.Supports != m.Supports || row.Build != m.Build) {
			changes = append(changes, &m)
		}
		if len(raise.Members) == 0 || m.Supports < raise.Level {
			raise.Level = m.Supports
		}
		raise.Members = append(raise.Members, m.ID)
	}
	for _, row := range v.Members() {
		if !slices.Contains(raise.Members, row.ID) {
			changes = append(changes, &command.MemberRemove{ID: row.ID})
		}
	}
	if len(changes) == 0 && raise.Level > v.meta.Feature {
		changes = append(changes, raise)
	}
	return changes
}

// Knows returns the highest feature level that this machine supports.
func (m *Machine) Knows() uint32 { return m.options.Knows }
