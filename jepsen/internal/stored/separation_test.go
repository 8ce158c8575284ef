package stored

import (
	"slices"
	"strings"
	"syscall"

	"rcd/fsm/command"
	"rcd/wire"
)

// dividedGPU has too little memory for the selectors of other jobs.
const dividedGPU = "[{name: gpu0, kind: simulated, parts: 2, labels: {vram: 24G}}]"

// leaveParts adds a host with a divided GPU, on which a job with --vram has ended. An archive has one
// such host in its snapshot, and one only in its log.
func (w *writer) leaveParts(name string) {
	if !w.supports(command.LevelParts) {
		return
	}
	host := "divided-" + name
	w.describeHost(host)
	w.addHost(host, dividedGPU)
	job := w.submit("run", "-d", host+":gpu0-1of2", "--vram", "10G", "--", "sh", "-c", "exit")
	w.waitJob(job, "succeeded")
	w.InParts = append(w.InParts, job)
	w.stop(host, syscall.SIGTERM)
}

// expectSeparation requires that the controllers show the jobs in parts, and still refuse the name of
// a revoked user.
func (o *opened) expectSeparation() {
	if o.oldLevel() < command.LevelParts {
		return
	}
	if len(o.old.InParts) != 2 {
		o.t.Fatalf("the archive has %d jobs in parts, want 2", len(o.old.InParts))
	}
	for _, id := range o.old.InParts {
		o.expectJob(id, "succeeded", "in a part", func(j wire.Job) bool { return strings.HasSuffix(j.DeviceID, "of2") })
	}
	env := []string{"RC_CONTROLLER=http://" + o.plain[o.asked], "RC_TOKEN=" + o.token}
	out, err := o.command(o.t.Context(), env, o.bin.RC, "token", "create", "--role", "client", "--name", "revoked", "-o", "json").CombinedOutput()
	if err == nil || !strings.Contains(string(out), `"name_revoked"`) {
		o.t.Errorf("a token for a revoked name: %v, want the code name_revoked:\n%s", err, out)
	}
}

// expectUnfetched requires that the host lists results that nobody has fetched, with their owner.
func (o *opened) expectUnfetched() {
	if o.oldLevel() < command.LevelReceipts {
		return
	}
	list := decode[wire.UnfetchedList](o.t, o.ann("files", o.old.Jobs.Synced, "--unfetched", "-o", "json"))
	if !slices.ContainsFunc(list.Results, func(r wire.UnfetchedResults) bool { return r.Host == agentDir && r.User == "ann" }) {
		o.t.Errorf("the unfetched results of %s are %+v, want ann's directory on %s", o.old.Jobs.Synced, list, agentDir)
	}
}
