package agent

import (
	"time"

	"rcd/agent/config"
	"rcd/internal/clock"
	"rcd/model"
)

// fullEvery is the pause between two checks of a full disk, each of which lists the directories of jobs.
const fullEvery = 3 * time.Second

// A check of a low disk reads the records of all directories. watchRoom therefore pauses for
// roomPauseFactor times the duration of a check, up to maxRoomPause, and uses about 5% of a core.
const (
	roomPauseFactor = 20
	maxRoomPause    = 10 * time.Second
)

// roomPause returns the pause after a check that took the given time.
func roomPause(least, took time.Duration) time.Duration {
	return max(least, min(roomPauseFactor*took, maxRoomPause))
}

// watchRoom reports to the leader while the host has no room for the files of any job, until the agent stops.
// It checks only the disk, so a job that is too large excludes the host for no other job. It also reports
// the users that the host pauses.
func (a *agent) watchRoom() {
	roots, full := a.usedRoots(), map[string]bool{}
	for pause := time.Duration(0); clock.Sleep(a.ctx, pause) == nil; {
		var lack *model.Inability
		pause = guardEvery
		began := time.Now()
		for _, root := range roots {
			if full[root] = a.files.Full(a.ctx, root, full[root]); full[root] && lack == nil {
				lack = &model.Inability{Detail: "no room on the disk of " + root, Remedy: "free space or inodes on that disk"}
				pause = fullEvery
			}
		}
		if a.reportPausedUsers() {
			pause = fullEvery
		}
		pause = roomPause(pause, time.Since(began))
		a.refillBallast()
		a.diskFull.Store(lack != nil)
		a.reportInability(model.AbilityFiles, lack)
	}
}

// usedRoots returns the directories in which the jobs of this host need room.
func (a *agent) usedRoots() []string {
	roots := a.files.Roots()
	for runAs, as := range a.accounts {
		if as.User != nil || runAs == config.RunAsSubmitter {
			return roots[:]
		}
	}
	return roots[:1]
}

// reportInability publishes why the host lacks an ability; nil: it has the ability.
func (a *agent) reportInability(ability model.Ability, lack *model.Inability) {
	if a.ctx.Err() != nil { // checks that were cut short show nothing
		return
	}
	if lack == nil {
		if a.facts.Pin(ability.String(), nil) {
			a.log.Info("the host accepts these jobs again", "needing", ability.String())
		}
		return
	}
	if a.facts.Pin(ability.String(), model.Inability{Ability: ability, Detail: brief(lack.Detail), Remedy: lack.Remedy}.Labels()) {
		a.log.Warn("the host accepts none of these jobs until the cause is gone", "needing", ability.String(), "cause", lack.Detail, "remedy", lack.Remedy)
	}
}
