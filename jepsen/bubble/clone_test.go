package bubble

import (
	"strings"
	"testing"
	"time"

	"rcd/jepsen/rig"
	"rcd/wire"
)

func TestACloneNeverTakesTheJobsOfItsOriginal(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		clone := f.addHost(rig.HostConfig{Name: "box", Instance: "clone", BootID: "boot-2", Devices: 2})
		defer clone.Stop()
		wantRefused := func(when, state string) {
			t.Helper()
			time.Sleep(40 * time.Second) // in virtual time; longer than the holdoff
			alarm := f.alarmText(f.leader(), wire.AlarmDuplicateHost)
			if got := f.job(job).State; got != state || clone.Welcomes() != 0 || !strings.Contains(alarm, "box from") {
				t.Fatalf("%s: the job is %s, the clone was admitted %d times, alarm %q", when, got, clone.Welcomes(), alarm)
			}
		}
		wantRefused("at first", "running")
		old := f.leader()
		f.net.Isolate(old.ID)
		time.Sleep(10 * time.Second)
		f.net.Heal(old.ID)
		wantRefused("with a new leader", "running")
		f.box.Exit(job, 0)
		wantRefused("after the job", "succeeded")
		if n := f.kinds()["agent.register"]; n != 1 {
			t.Errorf("%d registrations in the log", n)
		}
		clone.Stop()
		polling.True(t, "end of the alarm", func() bool { return !f.alarm(f.leader(), wire.AlarmDuplicateHost) })
	})
}

func TestAHostThatRebootsWithAJobReturnsByItself(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Stop()
		stopped := time.Now()
		f.box = f.addHost(rig.HostConfig{Name: "box", Instance: "i2", BootID: "boot-2", Devices: 2})
		for f.box.Welcomes() == 0 && time.Since(stopped) < time.Minute {
			if f.alarm(f.leader(), wire.AlarmDuplicateHost) {
				t.Fatal("alarm about a reboot")
			}
			time.Sleep(time.Second) // in virtual time
		}
		f.within("the return", time.Since(stopped), 28*time.Second, 38*time.Second)
		if got, device := f.job(job).State, f.state("box:gpu0"); got != "lost" || device != "ready" {
			t.Errorf("the job is %s, and its device %s", got, device)
		}
	})
}
