package api

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/internal/testing/nonzero"
	"rcd/model"
	"rcd/wire"
)

func TestAgainKeepsEachOptionOrDropsItOnPurpose(t *testing.T) {
	dropped := []string{"ClientKey", "NoWait", "SessionS", "SessionQueue", "StartWithinMS", "After", "Resume", "ResumeSaved", "Serves", "Merge", "Screen", "Rebuild"}
	dropped = append(dropped, "Umask", "PrivateGroup") // no fields of the request; inheritUmask keeps them
	for field := range reflect.TypeFor[model.JobSpec]().Fields() {
		job := model.Job{RuntimeRequested: true, JobSpec: nonzero.Only[model.JobSpec](field.Name)}
		if field.Name == "From" { // leave Dependency.Any unset, or the job would also be copied to After
			job.From = []model.Dependency{{Job: 2}}
		}
		if field.Name == "Mirror" { // Mirror requires uploaded project files
			job.Bundle = nonzero.Only[model.JobSpec]("Bundle").Bundle
		}
		if field.Name == "FromPaths" {
			job.From = []model.Dependency{{Job: job.FromPaths[0].Job, Array: job.FromPaths[0].Array}}
		}
		want := job.JobSpec
		if slices.Contains(dropped, field.Name) {
			want = model.JobSpec{}
		}
		if got, err := requestOf(&job).Spec(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("JobSpec.%s: %+v, %v; copy it in requestOf, or list it as dropped", field.Name, got, err)
		}
	}
}

func TestAgainCanChangeEachOption(t *testing.T) {
	fixed := []string{"Submitter", "IdempotencyKey", "Kind", "Reason", "ClientCwd", "ClientVenv", "NoGPU"} // NoGPU is changed through GPUs
	for field := range reflect.TypeFor[wire.SubmitRequest]().Fields() {
		if slices.Contains(fixed, field.Name) || field.Name == "Resume" { // Resume needs the job; see TestAJobIsResumedWithItsResults
			continue
		}
		var by wire.AgainRequest
		change := reflect.ValueOf(&by).Elem().FieldByName(field.Name)
		if !change.IsValid() {
			t.Errorf("add %s to wire.AgainRequest, client.AgainOptions and rc again", field.Name)
			continue
		}
		nonzero.Set(change)
		if in, err := changed(wire.SubmitRequest{}, &by); err != nil || reflect.ValueOf(in).FieldByName(field.Name).IsZero() {
			t.Errorf("%s has no effect: %+v, %v", field.Name, in, err)
		}
	}
}

func TestAgainReplacesOnlyThePartOfThePlacementThatIsGiven(t *testing.T) {
	for _, c := range [][3]string{ // the original request, the changes, and the expected new request
		{`"selector":"rack=r3,vram","count":2`, `"gpus":4`, `"selector":"rack=r3,vram","count":4`},
		{`"selector":"rack=r3"`, `"gpus":1`, `"selector":"rack=r3,vram","count":1`},
		{`"selector":"!vram"`, `"gpus":1`, `"selector":"vram","count":1`},
		{`"selector":"rack=r3,vram","count":2,"hosts":2`, `"selector":"rack=r4"`, `"selector":"rack=r4,vram","count":2,"hosts":2`},
		{`"selector":"vram"`, `"selector":"kind=fpga"`, `"selector":"kind=fpga"`},
		{`"selector":"vram","count":2`, `"selector":"kind=fpga","count":3`, `"selector":"kind=fpga","count":3`},
		{`"selector":"vram","count":2,"hosts":2`, `"device_id":"box:gpu0"`, `"device_id":"box:gpu0"`},
		{`"selector":"vram","hosts":2`, `"hosts":1`, `"selector":"vram","hosts":1`},
		{`"device_id":"box:gpu0"`, `"hosts":1`, `"device_id":"box:gpu0"`},
		{`"device_id":"box:gpu0"`, `"gpus":2`, `"selector":"vram","count":2`},
		{`"device_id":"box:gpu0,box:gpu1"`, `"hosts":2`, `"selector":"vram","count":2,"hosts":2`},
		{`"selector":"model in (a,b),host=box,vram>=40G","count":2,"hosts":2`, `"gpus":0`, `"selector":"host=box","no_gpu":true`},
		{`"selector":"vram","vram_bytes":1073741824`, `"gpus":0`, `"no_gpu":true`},
		{`"selector":"vram","vram_bytes":1073741824`, `"hold":"j-1"`, `"hold":"j-1"`},
		{`"selector":"vram","vram_bytes":1073741824`, `"device_id":"box:cpu/0"`, `"device_id":"box:cpu/0"`},
		{`"selector":"rack=r3","vram_bytes":1073741824`, `"vram_bytes":0`, `"selector":"rack=r3"`},
		{`"vram_bytes":1073741824`, `"vram_bytes":0`, `"selector":"vram"`},
		{`"no_gpu":true`, `"gpus":1`, `"selector":"vram","count":1`},
		{`"no_gpu":true`, `"selector":"host=box"`, `"selector":"host=box","no_gpu":true`},
		{`"selector":"vram"`, `"image":"i"`, `"selector":"vram,container","image":"i"`},
		{`"selector":"vram,container","image":"i","mounts":["/d"]`, `"image":""`, `"selector":"vram"`},
		{`"device_id":"box:gpu0","image":"i"`, `"gpus":1`, `"selector":"vram,container","count":1,"image":"i"`},
		{`"selector":"vram","count":2,"priority":1,"retries":1`, `"hold":"j-1"`, `"hold":"j-1"`},
		{`"hold":"j-1","device_id":"box:gpu0"`, `"job":"j-2"`, `"job":"j-2"`},
		{`"hold":"j-1","device_id":"box:gpu0"`, `"gpus":1`, `"selector":"vram","count":1`},
		{`"hold":"j-1","device_id":"box:gpu0"`, `"device_id":"box:gpu1"`, `"device_id":"box:gpu1"`},
	} {
		got, err := changed(decode[wire.SubmitRequest](t, "{"+c[0]+"}"), new(decode[wire.AgainRequest](t, "{"+c[1]+"}")))
		if err != nil || !reflect.DeepEqual(got, decode[wire.SubmitRequest](t, "{"+c[2]+"}")) {
			t.Errorf("%s with %s: %+v, %v; want %s", c[0], c[1], got, err, c[2])
		}
	}
}

// ofAnn returns a JSON request body that has the given fields and the submitter ann@box.
func ofAnn(fields string) string {
	return `{"submitter":"ann@box"` + strings.TrimSuffix(","+fields, ",") + "}"
}

// again resubmits a job as the user ann@box, and returns the new job as the cluster state stores
// it.
func (n *node) again(id, changes string, headers ...string) *model.Job {
	t := n.cluster.t
	t.Helper()
	resp, raw := n.do("POST", "/v1/jobs/"+id+"/again", clientToken, ofAnn(changes), headers...)
	number, ok := model.ParseJobID(decode[wire.Job](t, raw).ID)
	if resp.StatusCode != 201 || !ok {
		t.Fatalf("%s with %s: %d %s", id, changes, resp.StatusCode, raw)
	}
	return n.cluster.job(number)
}

// againArray resubmits a job array as the user ann@box. fields holds additional JSON fields for the
// request.
func (n *node) againArray(id, fields string, headers ...string) wire.Resubmitted {
	t := n.cluster.t
	t.Helper()
	resp, raw := n.do("POST", "/v1/arrays/"+id+"/again", clientToken, arrayChanges("", fields), headers...)
	if resp.StatusCode != 201 {
		t.Fatalf("%s with %s: %d %s", id, fields, resp.StatusCode, raw)
	}
	return decode[wire.Resubmitted](t, raw)
}

func arrayChanges(ofJob, fields string) string {
	return `{"job":` + ofAnn(ofJob) + strings.TrimSuffix(","+fields, ",") + "}"
}

// notAgain checks that resubmitting a job or array creates no jobs, and fails with the given status
// and code and a message that contains text.
func (n *node) notAgain(id, body string, status int, code, text string) {
	t := n.cluster.t
	t.Helper()
	path := map[byte]string{'j': "/v1/jobs/", 'a': "/v1/arrays/"}[id[0]] + id + "/again"
	before := n.cluster.jobCount()
	resp, raw := n.do("POST", path, clientToken, body)
	if resp.StatusCode != status || decode[wire.Error](t, raw).Code != code || !strings.Contains(raw, text) || n.cluster.jobCount() != before {
		t.Errorf("%s with %.100s: %d %s; want %d %s with %q", id, body, resp.StatusCode, raw, status, code, text)
	}
}

// runAll runs consecutive jobs, starting with number first, and ends each with the next exit code.
func (c *cluster) runAll(first uint64, codes ...int32) {
	c.t.Helper()
	for i, code := range codes {
		c.start(first + uint64(i))
		c.finish(first+uint64(i), model.EndExited, code, "")
	}
}

func TestAgainHasTheSameFilesAndWhatWasRequested(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(strings.Replace(submitBundle, `"device_id":"box:gpu1"`, `"selector":"rack=r3","name":"lr","priority":3,"retries":2,"env":{"A":"1","B":"2"}`, 1),
			wire.HeaderStartWithin, "5000", wire.HeaderQueueSession, "60")
		second := n.again("j-1", "")
		if first := c.job(1); first.MaxRuntimeS != 3600 || second.MaxRuntimeS != 0 || second.SessionS != 0 || second.StartByMS != 0 ||
			second.Selector != first.Selector || *second.Bundle != *first.Bundle || second.Cwd != "recipe" || second.Name != "lr" || second.Priority != 3 {
			t.Errorf("%+v after %+v", second, first)
		}
		third := n.again("j-1", `"priority":0,"retries":0,"name":"","env":{"C":"3"},"unset_env":["A"],"command":["false"],"after":["j-2"]`)
		if got := fmt.Sprint(third.Priority, third.Retries, third.Name == "", third.Env, third.Command, len(third.After), c.job(1).Env); got != "0 0 true map[B:2 C:3] [false] 1 map[A:1 B:2]" {
			t.Error(got)
		}
		if fourth := n.again(third.ID(), ""); fourth.After != nil {
			t.Errorf("it waits for %v", fourth.After)
		}

		c.shelf.set(func() { clear(c.shelf.objects) })
		n.notAgain("j-1", ofAnn(""), 409, wire.CodeBundleMissing, "--sync")
		copied := n.again("j-1", `"files":true,"cwd":""`)
		n.notAgain(copied.ID(), ofAnn(""), 409, wire.CodeBundleMissing, "--sync")
		n.step("PUT", objectPath, clientToken, "ann@box", sampleObject)
		if stored := n.again(copied.ID(), `"bundle":{"id":"`+sampleID+`"}`); stored.Files || stored.Bundle == nil {
			t.Errorf("%+v", stored)
		}
	})
}

func TestOnlyTheOwnerSubmitsAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+submitTrue+","+submitTrue+`]}`)
		for _, who := range [][2]string{{adminToken, "ann@box"}, {otherToken, "ann@box"}, {clientToken, "bob"}, {clientToken, ""}} {
			body := `{"submitter":"` + who[1] + `"}`
			for path, body := range map[string]string{"/v1/jobs/j-1/again": body, "/v1/arrays/a-1/again": `{"job":` + body + `}`} {
				resp, raw := n.do("POST", path, who[0], body)
				wantError(t, resp, raw, 403, "not_job_owner")
			}
		}
		n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+submitTrue+","+strings.Replace(submitTrue, "ann@box", "bob", 1)+`]}`)
		n.notAgain("a-3", arrayChanges("", ""), 403, "not_job_owner", "belongs to bob")
	})
}

func TestAgainRefusesWhatNeedsItsClientOrItsHold(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitHold)
		n.submit(submitTerminal)
		c.start(1)
		n.submit(ofAnn(`"hold":"j-1","command":["true"]`))
		n.submit(ofAnn(`"kind":"copy","device_id":"box:gpu1","stdio":"pipe"`))
		n.submit(ofAnn(`"hold":"j-1","command":["rcd","sshd"]`))
		for id, text := range map[string]string{"j-1": "rc hold", "j-2": "stdio", "j-4": "rc cp", "j-5": "rc ssh"} {
			n.notAgain(id, ofAnn(""), 400, wire.CodeBadRequest, text)
		}
		if terminal, inside := n.again("j-2", `"stdio":"tty"`), n.again("j-3", ""); terminal.Stdio != model.StdioTTY || inside.Hold != 1 {
			t.Errorf("%+v\n%+v", terminal, inside)
		}
		c.finish(1, model.EndExited, 0, "")
		n.notAgain("j-3", ofAnn(""), 409, "hold_ended", "--in")
		if outside := n.again("j-3", `"gpus":1`); outside.Hold != 0 || outside.Pinned != "" {
			t.Errorf("%+v", outside)
		}
	})
}

const submitFour = `{"job":{"submitter":"ann@box","device_id":"box:gpu1","command":["echo","{x}"]},"each":[{"name":"x","values":["a","b","c","d"]}],"at_once":2}`

// membersOf returns the index and the command of each member of an array.
func (c *cluster) membersOf(sent wire.Resubmitted) (text string) {
	number, _ := model.ParseArrayID(sent.Array.ID)
	for _, j := range c.machine.View().ArrayMembers(number) {
		text += fmt.Sprint(j.Expanded().Env[model.ArrayIndexEnv], j.ExpandedCommand())
	}
	return text
}

func TestAgainFailedRunsWhatHasNotSucceededWithItsValues(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		want := func(sent wire.Resubmitted, members string, atOnce int) {
			t.Helper()
			if got := c.membersOf(sent); got != members || sent.Array.AtOnce != atOnce {
				t.Errorf("%s with %d at once, want %s with %d", got, sent.Array.AtOnce, members, atOnce)
			}
		}
		failed := arrayChanges("", `"failed":true`)
		n.do("POST", "/v1/arrays", clientToken, submitFour)
		c.runAll(1, 0, 1, 0)
		n.notAgain("a-1", failed, 400, wire.CodeBadRequest, `: rc wait a-1"`)
		c.runAll(4, 2)
		want(n.againArray("a-1", `"failed":true`), "1[echo b]3[echo d]", 2)
		c.runAll(5, 0, 1)
		want(n.againArray("a-5", `"failed":true,"at_once":0`), "3[echo d]", 0)
		c.runAll(7, 0)
		n.notAgain("a-7", failed, 400, wire.CodeBadRequest, "have succeeded")
		want(n.againArray("a-5", ""), "1[echo b]3[echo d]", 2)
		want(n.againArray("a-1", ""), "0[echo a]1[echo b]2[echo c]3[echo d]", 2)
		want(n.againArray("a-5", `"each":[{"name":"y","values":["1","2"]},{"name":"x","values":["e"]}]`), "0[echo e]1[echo e]", 2)
		if j := n.again("j-4", `"command":["cat","{x}"]`); j.InArray() || fmt.Sprint(j.Command, j.Env) != "[cat d] map[RC_ARRAY_INDEX:3 RC_EACH_X:d]" {
			t.Errorf("%+v", j)
		}
	})
}

// keepFinished trims the job history to the count most recently finished jobs.
func (n *node) keepFinished(count int) {
	n.ask("PATCH", "/v1/settings", fmt.Sprintf(`{"max_finished":%d}`, count), 200)
	n.cluster.must(&command.JobPrune{Limit: 100})
}

func TestAgainNeverOmitsADeletedMember(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		n.do("POST", "/v1/arrays", clientToken, submitFour)
		c.runAll(1, 1, 0, 0, 1)
		n.keepFinished(3)
		first := n.againArray("a-1", `"failed":true`, "Idempotency-Key", "k")
		if got := c.membersOf(first); got != "0[echo a]3[echo d]" {
			t.Errorf("the deleted member has failed: %s", got)
		}
		single := n.again("j-2", "", "Idempotency-Key", "single")
		n.keepFinished(2)
		n.notAgain("a-1", arrayChanges("", `"failed":true`), 404, wire.CodeNotFound, "omit --failed")
		if all := n.againArray("a-1", ""); all.Array.Size != 4 {
			t.Errorf("%+v", all.Array)
		}
		n.keepFinished(0)
		if n.againArray("a-1", `"failed":true`, "Idempotency-Key", "k").Array.ID != first.Array.ID || n.again("j-2", "", "Idempotency-Key", "single").Number != single.Number {
			t.Error("a repeated request has another result after its original was deleted")
		}
	})
}

func TestAgainRepeatsTheJobsOfABatch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		job := func(word string) string { return strings.Replace(submitTrue, "true", word, 1) }
		n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+job("a")+","+job("b")+","+job("c")+`]}`)
		c.runAll(1, 1, 0, 1)
		if got := c.membersOf(n.againArray("a-1", `"failed":true`)); got != "[a][c]" {
			t.Error(got)
		}
		c.runAll(4, 0, 1)
		if one := n.againArray("a-4", `"failed":true`); one.Array != nil || one.Job.Command[0] != "c" {
			t.Errorf("%+v", one)
		}
		n.notAgain("a-1", arrayChanges("", `"at_once":1`), 400, wire.CodeBadRequest, "batch")
		if _, raw := n.do("POST", "/v1/arrays/a-4/again", clientToken, arrayChanges("", `"only_failed":true`)); !strings.Contains(raw, `"warnings"`) {
			t.Errorf("no warning of an unknown field: %s", raw)
		}
		n.keepFinished(4)
		n.notAgain("a-1", arrayChanges("", ""), 404, wire.CodeNotFound, "1 member")
	})
}

func TestAgainIsIdempotentEvenIfTheOriginalJobChanges(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(strings.Replace(submitBundle, "{", `{"max_runtime_seconds":60,`, 1))
		first := n.again("j-1", "", "Idempotency-Key", "k")
		n.ask("POST", "/v1/jobs/j-1/extend", ofAnn(`"max_runtime_seconds":120`), 200)
		if second := n.again("j-1", "", "Idempotency-Key", "k"); second.Number != first.Number {
			t.Errorf("%s and %s", first.ID(), second.ID())
		}
	})
}

func TestAgainIsCheckedLikeASubmit(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		refused := func(changes string, status int, code string) {
			t.Helper()
			n.notAgain("j-1", ofAnn(changes), status, code, "")
			n.notAgain("a-1", arrayChanges(changes, ""), status, code, "")
		}
		bundled := `"bundle":{"id":"` + sampleID + `"}`
		n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+submitTrue+","+submitTrue+`]}`)
		c.nodes["c1"].heldLevel = 2
		refused(`"name":"lr"`, 409, string(command.FeatureRefused))
		c.nodes["c1"].heldLevel = 0
		refused(bundled, 409, wire.CodeBundleUnsupported)
		resp, raw := n.do("POST", "/v1/jobs/j-1/again", clientToken, ofAnn(`"no_wait":true`))
		wantError(t, resp, raw, 409, wire.CodeNoDevice)
		n.notAgain("j-99", ofAnn(""), 404, wire.CodeNotFound, "")
		refused(`"selector":"rack>"`, 400, "bad_selector")
		refused(`"selector":"rack=none"`, 400, "no_matching_device")
		refused(`"device_id":"box:gpu9"`, 400, "unknown_device")
		refused(`"device_id":"box:gpu0","max_runtime_seconds":7200`, 400, "runtime_above_ceiling")
		refused(`"device_id":"box:gpu0","gpus":1`, 400, wire.CodeBadRequest)
		refused(`"priority":11`, 400, "priority_out_of_range")
		refused(`"env":{"A":"`+strings.Repeat("v", 65<<10)+`"}`, 413, "env_too_large")

		waiting := n.submit(submitHold).ID
		refused(`"hold":"`+waiting+`"`, 409, string(command.HoldWaiting))
		n.ask("POST", "/v1/jobs/"+waiting+"/kill", ofAnn(""), 200)
		refused(`"hold":"`+waiting+`"`, 409, string(command.HoldEnded))
		full := `"hold":"` + n.submit(strings.Replace(submitHold, "gpu1", "gpu0", 1)).ID + `"`
		for range 64 {
			n.again("j-1", full)
		}
		refused(full, 409, string(command.HoldFull))

		n.ask("PATCH", "/v1/settings", `{"max_selectors":1}`, 200)
		n.again("j-1", `"selector":"cpus>=1"`)
		refused(`"selector":"cpus>=2"`, 429, "too_many_selectors")
		n.ask("PATCH", "/v1/settings", `{"max_queued":1}`, 200)
		refused("", 429, "queue_full")
		n.ask("PATCH", "/v1/settings", `{"max_array":1}`, 200)
		n.notAgain("a-1", arrayChanges("", ""), 400, string(command.ArrayTooLarge), "")
		c.allowBundles()
		refused(bundled, 409, wire.CodeBundleMissing)
		c.shelf.set(func() { c.shelf.err = context.DeadlineExceeded })
		refused(bundled, 503, wire.CodeNotReady)
	})
}

func TestAgainRefusesChangesThatWouldBeMultipliedBeyondALimit(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		command := func(word string, count int) string { return `"command":["echo","` + strings.Repeat(word, count) + `"]` }
		n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+strings.Repeat(submitTrue+",", 99)+submitTrue+`]}`)
		n.notAgain("a-1", arrayChanges(command("x", wire.MaxBody/100), ""), 400, wire.CodeBadRequest, "too large to repeat")
		n.do("POST", "/v1/arrays", clientToken, `{"job":`+submitTrue+`,"each":[{"name":"x","values":["`+strings.Repeat("v", 2000)+`"]}]}`)
		n.notAgain("j-101", ofAnn(command("{x}", 1000)), 400, wire.CodeBadRequest, "with its values")
	})
}
