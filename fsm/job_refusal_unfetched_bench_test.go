package fsm

import (
	"fmt"
	"testing"

	"rcd/model"
)

// BenchmarkFinishPlacesBesidePausedUsers ends a job whose device goes to the next job with files.
// The queue holds 100,000 jobs of 200 users, of whom each of 1,000 hosts pauses some.
func BenchmarkFinishPlacesBesidePausedUsers(b *testing.B) {
	const hosts, users, queued = 1000, 200, 100_000
	user := func(i int) string { return fmt.Sprint("user", i%users) }
	for _, paused := range []int{0, 1, 20} {
		b.Run(fmt.Sprint("paused=", paused), func(b *testing.B) {
			l := beganLarge(b)
			for h := range hosts {
				var names []string
				for i := range paused {
					names = append(names, user(i))
				}
				l.bundleHost(fmt.Sprint("h", h), model.ProtocolServed)
				l.pauseUsers(fmt.Sprint("h", h), names...)
			}
			for i := range hosts + queued {
				l.ok(submit(syncedBy(user(i))))
			}
			for i := 0; b.Loop(); i++ {
				b.StopTimer()
				j := l.job(l.m.View().Lease(l.device(fmt.Sprintf("h%d:gpu0", i*7919%hosts)).Lease).Jobs[0])
				l.ok(submit(syncedBy(j.Submitter)))
				l.entries = nil
				b.StartTimer()
				l.ok(exited(j, "i1", 0))
			}
		})
	}
}
