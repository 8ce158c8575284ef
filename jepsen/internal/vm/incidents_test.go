package vm

import (
	"regexp"
	"strings"
	"testing"
)

// unwrapped returns a text with single spaces between its words.
func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

// awaitFailure waits until a script fails with a text, and returns its unwrapped output.
func (h *host) awaitFailure(script, text string) (out string) {
	h.t.Helper()
	poll.True(h.t, script+" fails with "+text, func() bool {
		result := h.try(script)
		if unwrapped(result.Output) != out {
			h.t.Logf("$ %s\n%s", script, result.Output)
		}
		out = unwrapped(result.Output)
		return result.Code != 0 && strings.Contains(out, text)
	})
	return out
}

// Each repair is copied from what rc prints.
func TestTheMachineOfInitSurvivesItsIncidents(t *testing.T) {
	ann := bootFresh(t)
	ann.want(initFromClone)
	ann.want("cd project; rc run --sync . --results model -- sh -c 'echo weights > model'")
	wantHealthy := func(texts ...string) {
		t.Helper()
		ann.until("rc run --no-wait --gpus 4 -- true")
		ann.wantJobOn("box", "rc-ann")
		ann.until("rc status") // some alarms stay for half a minute
		if out := ann.want("rc status", texts...); strings.Contains(out, "retire") {
			t.Error("the status advises to retire a host")
		}
	}

	t.Log("a boot with another address")
	ann.run("echo 7 | sudo tee /etc/number")
	ann.reboot()
	wantHealthy("10.0.0.7:7400")

	t.Log("a boot without a network")
	ann.run("sudo rm /etc/number")
	ann.reboot()
	wantHealthy()
	ann.run("echo 7 | sudo tee /etc/number; sudo bash /root/network.sh")
	ann.until("rc status | grep -F 10.0.0.7:7400")

	t.Log("a job fills the disk")
	const fill = `fallocate -l $(df -B1 --output=avail . | tail -1) big
		while :; do cat /dev/zero >> big; printf x >> big; sleep 0.1; done 2> /dev/null`
	job := ann.stdout("cd project; rc run --detach --sync . -- sh -c " + quote(fill))
	const submit = "rc run --detach -- true"
	named := "ann's job " + job + " uses "
	ann.awaitFailure(submit, named)
	ann.want("sudo systemctl restart rcd-serve")
	refusal := ann.awaitFailure(submit, named)
	ann.awaitFailure("rc status", named)
	ann.want(ann.printed(refusal, `rc kill j-\d+`))
	ann.wait(job)
	ann.want(ann.printed(refusal, `rc files j-\d+ --delete`))
	wantHealthy()

	t.Log("a damaged raft.db")
	ann.run("sudo rc raft snapshot now") // in place of the next daily backup
	ann.want("sudo systemctl stop rcd-serve; sudo truncate --size 12K /var/lib/rcd/raft/raft.db; sudo systemctl start --no-block rcd-serve")
	journal := ann.printed(ann.awaitFailure("rc status", "journalctl"), `(sudo )?journalctl( -\S+( rcd-serve| cat| \d+)?)+`)
	ann.until(journal + " | grep -F 'Without systemd'")
	advice := ann.want(journal, "keep /var/lib/rcd")
	advice = advice[strings.LastIndex(advice[:strings.LastIndex(advice, "Without systemd")], "This is the only controller"):]
	advice, _, _ = strings.Cut(advice, "Without systemd")
	for _, line := range regexp.MustCompile(`(?m)(?:^|\]: )  (\S.*)$`).FindAllStringSubmatch(advice, -1) {
		ann.want("sudo sh -ec " + quote(line[1]))
	}
	wantHealthy()
	ann.want("rc cp j-1:model .; cat model", "weights")
	ann.reboot()
	wantHealthy()
}
