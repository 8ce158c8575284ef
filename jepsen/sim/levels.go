package sim

import (
	"time"

	"rcd/fsm/command"
	"rcd/internal/version"
)

// Runs use only the feature levels of this build and of the previous release, because no other
// controller can be in a cluster with this one. The frozen logs of package fsm cover older levels.

// latestLevel is the highest feature level of this build.
const latestLevel = 12

// firstLevel returns the feature level with which the cluster is set up. One random run in four
// begins with the previous release.
func (w *World) firstLevel() uint32 {
	random := w.options.Script == nil && !w.options.crashes
	if random && w.options.Seed%4 == 0 {
		return version.PreviousLevel
	}
	return latestLevel
}

// raiseLevel lets the first leader raise the feature level, once it has recorded the controllers.
func (w *World) raiseLevel() {
	level := w.firstLevel()
	for deadline := w.now + time.Minute; w.checker.last.FeatureLevel() < level; w.Run(maintainEvery) {
		if w.now > deadline {
			w.fail("progress: a new cluster has the feature level %d", w.checker.last.FeatureLevel())
		}
		if e := w.clients.leader(); e != nil {
			e.propose(&command.FeatureRaise{Level: level, Members: []string{"c1", "c2", "c3"}}, nil)
		}
	}
}

// upgrades returns the steps of a rolling upgrade, if the run needs one.
func (w *World) upgrades() []action {
	if w.firstLevel() == latestLevel {
		return nil
	}
	return []action{{12, w.upgrade}}
}

// upgrade restarts the next controller that has the previous release, with this build.
func (w *World) upgrade() {
	old := filter(w.nodes, func(n *node) bool { return n.knows < latestLevel })
	if len(old) == 0 {
		return
	}
	old[0].crash()
	old[0].knows = latestLevel
	w.log.electSoon(w.between(100*time.Millisecond, time.Second))
	w.after(time.Second, old[0].start)
}
