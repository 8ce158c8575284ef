package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// partSpecs returns the parts that an agent reports for a GPU of 80G, or nil for fewer than two.
func partSpecs(gpu model.DeviceSpec, n int) (parts []model.DeviceSpec) {
	if n < 2 {
		return nil
	}
	resized := func(labels []model.KV) []model.KV {
		labels = slices.Clone(labels)
		if i := slices.IndexFunc(labels, func(l model.KV) bool { return l.Key == "vram" }); i >= 0 {
			labels[i].Value = model.PartVRAM(80<<30, n)
		}
		return labels
	}
	for _, name := range model.PartNames(gpu.Name, n) {
		part := gpu
		part.Name, part.Begun, part.Declared, part.Detected = name, 0, resized(gpu.Declared), resized(gpu.Detected)
		parts = append(parts, part)
	}
	return parts
}

// registerDivided returns the registration of host box, whose only GPU has n parts.
func registerDivided(instance string, n int, jobs ...*model.Job) *command.AgentRegister {
	b := register("box", instance, spec("gpu0", 0, "vram", "80G"))
	b.Protocol, b.Parts = model.ProtocolParts, partSpecs(b.Devices[0], n)
	for _, j := range jobs {
		b.Jobs = append(b.Jobs, ref(j))
	}
	return b
}

// needing returns a job that asks only for GPU memory.
func needing(gib int64) model.JobSpec {
	return model.JobSpec{VRAMBytes: gib << 30, Command: []string{"true"}, Submitter: "ann"}
}

func TestLawsHoldWhilePartsChange(t *testing.T) {
	t.Parallel()
	const steps = 4000
	s := drawStream(t, seeded{rand.New(rand.NewPCG(seedOf(t), 5))}, 3, command.LevelParts, steps)
	orPart := func(id string) string { return pick(s, append(model.PartNames(id, pick(s, 2, 3)), id)...) }
	s.adjust = func(body any) {
		switch b := body.(type) {
		case *command.AgentRegister:
			b.Protocol, b.OnlyParts = model.ProtocolParts, s.one(10)
			for _, gpu := range b.Devices {
				b.Parts = append(b.Parts, partSpecs(gpu, pick(s, 1, 1, 2, 3))...)
			}
		case *command.DeviceFault:
			b.Device = orPart(b.Device)
		case *command.DeviceRetire:
			if b.Device != "" {
				b.Device = orPart(b.Device)
			}
		case *command.JobEnqueue:
			for i := range b.Jobs {
				if j := &b.Jobs[i]; j.Pinned != "" {
					j.Pinned = orPart(j.Pinned)
				} else if !s.one(3) {
					j.VRAMBytes, j.Selector = pick[int64](s, 4, 30, 40)<<30, pick(s, "", j.Selector)
				}
			}
		}
	}
	placed, blocked := 0, 0
	for i := range steps {
		s.l.check = i%200 == 0
		s.step()
		if err := s.l.m.CheckEntry(); err != nil {
			t.Fatalf("index %d: %v", s.l.index, err)
		}
		v := s.l.m.View()
		for _, e := range s.l.events {
			j, d := v.Job(e.Job), v.Device(e.Device)
			if e.Kind == command.EventJobPlaced && j != nil && d != nil && d.IsPart() {
				placed++
				if j.Pinned == "" && (!j.MayShareGPU() || j.VRAMBytes > vramOf(d)) {
					t.Fatalf("%+v was placed on %s", j, d.ID)
				}
			}
			if e.Kind == command.EventDeviceState && d != nil && d.BlockedBy != "" {
				blocked++
			}
		}
	}
	if err := s.l.m.Check(); err != nil || restored(t, s.l.m).Digest() != s.l.m.Digest() {
		t.Fatalf("the snapshot differs, or %v", err)
	}
	if placed < 10 || blocked < 10 {
		t.Errorf("only %d jobs ran on a part, and %d devices were blocked", placed, blocked)
	}
}

func TestPartsAppearWhenTheLevelRises(t *testing.T) {
	l := beganAt(t, command.LevelParts-1)
	b := registerDivided("i1", 2)
	parts := b.Parts
	command.Lower(b, command.LevelParts-1)
	l.ok(b)
	whole := l.queued(selecting("vram"))
	lacks := func() bool { return l.m.View().LacksParts("box", "i1", parts) }
	if lacks() {
		t.Error("parts are missing at a level without parts")
	}
	l.raiseTo(command.LevelParts)
	if !lacks() {
		t.Fatal("no parts are missing after the level has risen")
	}
	l.ok(&command.AgentRegister{Host: "box", Instance: "i1", Protocol: model.ProtocolParts, Parts: parts, OnlyParts: true})
	small := l.queued(needing(10))
	if lacks() || small.State != model.JobQueued {
		t.Fatalf("parts are still missing, or the job is %s beside one on the whole GPU", small.State)
	}
	l.ok(exited(whole, "i1", 0))
	l.ok(exited(l.wantJob(small.Number, model.JobAssigned), "i1", 0))
	l.ok(&command.DeviceRetire{Device: "box:gpu0"})
	if devices := l.m.View().Devices(); len(devices) > 0 || lacks() {
		t.Errorf("%d devices are left after the GPU was retired, or its parts would return", len(devices))
	}
}

func TestALostJobKeepsTheNewPartsOutOfService(t *testing.T) {
	for _, change := range [][2]int{{1, 2}, {2, 1}, {4, 2}} {
		l := began(t)
		l.ok(registerDivided("i1", change[0]))
		j := l.queued(needing(10))
		l.ok(started(j, "i1"))
		l.ok(registerDivided("i2", change[1])) // without the job
		wantAll := func(state model.DeviceState, reason model.Reason) {
			t.Helper()
			for _, id := range model.PartNames("box:gpu0", change[1]) {
				l.wantDevice(id, state, reason)
			}
		}
		wantAll(model.DeviceUnhealthy, model.ReasonRegistration)
		proof := &command.Recover{Host: "box", Instance: "i2", Proof: model.Proof{SurvivorsChecked: true}, Jobs: []model.JobRef{ref(j)}}
		l.ok(proof) // the search skips a job that the host reports
		wantAll(model.DeviceUnhealthy, model.ReasonRegistration)
		proof.Jobs = nil
		l.ok(proof)
		wantAll(model.DeviceReady, model.ReasonNone)

		late := exited(j, "i2", 1)
		late.Faults = []model.Fault{{Detail: "XID 79"}}
		l.one(late)
		wantAll(model.DeviceUnhealthy, model.ReasonFault)
	}
}

// TestARestoreAdoptsAJobInAnyDivision restores a backup with a lease on a GPU. After the backup, a
// later job got the GPU or a part of it, and still runs.
func TestARestoreAdoptsAJobInAnyDivision(t *testing.T) {
	for _, parts := range [][3]int{{2, 1, 2}, {1, 2, 2}, {1, 2, 1}, {2, 2, 4}, {2, 3, 4}, {2, 2, 1}} {
		for _, begun := range []bool{true, false} {
			t.Run(fmt.Sprint(parts, begun), func(t *testing.T) {
				atBackup, ofJob, now := parts[0], parts[1], parts[2]
				l := began(t)
				l.ok(registerDivided("i1", atBackup))
				earlier := l.queued(needing(10))
				b := registerDivided("i2", now)
				if begun {
					l.ok(started(earlier, "i1"))
					setBegun(b, model.PartNames("gpu0", atBackup)[0], earlier.Lease)
				}
				next := l.elsewhere(contents(t, l.m), true)

				name := model.PartNames("gpu0", ofJob)[0]
				b.Jobs = []model.JobRef{{Job: 9, Lease: 9}}
				setBegun(b, name, 9)
				next.ok(b)
				if next.job(9) == nil {
					t.Fatal("the job was not adopted")
				}
				adopted := next.wantOn(next.wantJob(9, model.JobRunning), "box:"+name)
				next.wantJob(earlier.Number, model.JobLost)
				waiting := next.queued(needing(10))
				if waits := waiting.State == model.JobQueued; waits != (ofJob != now) {
					t.Fatalf("a new job is %s on %v", waiting.State, waiting.Devices)
				}
				next.ok(exited(adopted, "i2", 0))
				next.wantJob(waiting.Number, model.JobAssigned)
				if devices := next.m.View().Devices(); len(devices) != now {
					t.Errorf("%d devices are left, want %d", len(devices), now)
				}
			})
		}
	}
}

// setBegun adds a lease that gpu0 or one of its parts has started to a registration.
func setBegun(b *command.AgentRegister, name string, lease uint64) {
	gpu := &b.Devices[0]
	switch i := slices.IndexFunc(b.Parts, func(part model.DeviceSpec) bool { return part.Name == name }); {
	case name == gpu.Name:
		gpu.Begun = lease
	case i >= 0:
		b.Parts[i].Begun = lease
	default:
		gpu.FormerParts = slices.DeleteFunc(gpu.FormerParts, func(part model.FormerPart) bool { return part.Name == name })
		gpu.FormerParts = append(gpu.FormerParts, model.FormerPart{Name: name, Begun: lease})
	}
}

func TestOnlyTheLeaseTableMakesADeviceAPart(t *testing.T) {
	l := began(t)
	named := spec("gpu0-1of2", 0, "vram", "80G", model.PartLabel, "true")
	named.Detected = []model.KV{{Key: model.PartLabel, Value: "true"}}
	l.ok(register("other", "i1", spec("gpu0", 0, "vram", "80G"), named))
	if j := l.queued(model.JobSpec{Selector: "vram", Count: 2, Command: []string{"true"}, Submitter: "ann"}); j.State != model.JobAssigned {
		t.Errorf("a job for two whole GPUs is %s", j.State)
	}

	l.ok(registerDivided("i1", 2))
	l.ok(&command.LabelsReplace{Host: "box", Instance: "i1", Source: model.Declared, Sets: []model.DeviceLabels{{Name: "gpu0-1of2"}}})
	if d := l.device("box:gpu0-1of2"); !d.IsPart() || len(d.Declared) != 1 {
		t.Errorf("after a report without labels, the part has %v", d.Declared)
	}
}

func TestInvalidPartsAreRefused(t *testing.T) {
	l := began(t)
	for _, damage := range []func(b *command.AgentRegister){
		func(b *command.AgentRegister) { b.Parts = b.Parts[:1] },
		func(b *command.AgentRegister) { slices.Reverse(b.Parts) },
		func(b *command.AgentRegister) { b.Parts = append(b.Parts, partSpecs(b.Devices[0], 3)...) },
		func(b *command.AgentRegister) { b.Parts[0].Name = "gpu0" },
		func(b *command.AgentRegister) { b.Devices = nil },
		func(b *command.AgentRegister) { b.Devices = append(b.Devices, b.Parts[1]) },
		func(b *command.AgentRegister) { b.Devices[0].FormerParts = []model.FormerPart{{Name: "gpu0-1of2"}} },
		func(b *command.AgentRegister) { b.Devices[0].FormerParts = []model.FormerPart{{Name: "gpu1-1of4"}} },
		func(b *command.AgentRegister) {
			b.Devices[0].FormerParts = []model.FormerPart{{Name: "gpu0-1of4"}, {Name: "gpu0-1of4"}}
		},
	} {
		b := registerDivided("i1", 2)
		damage(b)
		l.refused(command.BadRequest, b)
	}
}

func TestADividedGPUKeepsItsSheetLabelsAndPlaceInTheLimit(t *testing.T) {
	l := began(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_devices_in_host", Value: 1}}})
	b := registerDivided("i1", 1)
	b.Devices[0].Detected = []model.KV{{Key: "model", Value: "H100"}, {Key: "vram", Value: "81559M"}}
	l.ok(b)
	l.ok(&command.SheetPut{Host: "box", Instance: "i1", Sheets: []model.SheetText{{Name: "gpu0", Body: "rules"}}})
	for i, n := range []int{4, 2, 1} {
		b = registerDivided(fmt.Sprint("i", i+2), n)
		b.Devices[0].KeepDetected = true
		b.Parts = partSpecs(b.Devices[0], n)
		l.ok(b)
		v := l.m.View()
		d := v.Devices()[0]
		if len(v.Devices()) != n || v.Sheet(d) == nil || len(d.Detected) != 1 || d.Detected[0].Key != "model" {
			t.Errorf("%d parts: %d devices, the first with the sheet %v and the labels %v", n, len(v.Devices()), v.Sheet(d), d.Detected)
		}
	}
}

func TestJobsThatOutgrowAPartAreNotRetriedAndBlameNoDevice(t *testing.T) {
	l := began(t)
	l.ok(registerDivided("i1", 2))
	for range suspectAfter {
		s := pinned("box:gpu0-1of2")
		s.Retries = 1
		j := l.queued(s)
		l.ok(started(j, "i1"))
		end := &command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Kill{Cause: model.KillAbovePart, Reason: "too much"}.Outcome()}
		end.JobRef = ref(j)
		l.ok(end)
		if j = l.job(j.Number); !j.State.Terminal() || j.End != model.EndOutOfMemory {
			t.Fatalf("the job is %s, with the end %v", j.State, j.End)
		}
	}
	if d := l.device("box:gpu0-1of2"); d.Suspect != "" || len(d.QuickFailures) > 0 {
		t.Errorf("the part is suspect as %q, with the failures %v", d.Suspect, d.QuickFailures)
	}
}

func TestAJobWithGPUMemoryPreemptsOnAPartOrAWholeGPU(t *testing.T) {
	for _, n := range []int{1, 2} {
		l := began(t)
		l.ok(registerDivided("i1", n))
		background := needing(10)
		background.Preemptible = true
		for range n {
			l.ok(started(l.queued(background), "i1"))
		}
		if j := l.queued(needing(10)); len(j.Claim) != 1 {
			t.Errorf("%d parts: the job claims %v", n, j.Claim)
		}
	}
}

func TestAKeptHoldAndItsJobsHaveTheGPUMemoryOfTheFailedJob(t *testing.T) {
	l := began(t)
	l.ok(registerDivided("i1", 2))
	s := needing(10)
	s.KeepS = 600
	j := l.queued(s)
	l.ok(started(j, "i1"))
	l.ok(exited(j, "i1", 1))
	inside := l.queued(model.JobSpec{Hold: l.job(j.Number).KeptBy, Command: []string{"true"}, Submitter: "ann"})
	if inside.VRAMBytes != s.VRAMBytes || !slices.Equal(inside.Devices, j.Devices) {
		t.Errorf("the job inside has %d bytes on %v", inside.VRAMBytes, inside.Devices)
	}
}

func TestAJobCannotNameAPartAndAnotherDevice(t *testing.T) {
	l := began(t)
	b := registerDivided("i1", 2)
	b.Devices = append(b.Devices, spec("gpu1", 0, "vram", "80G"))
	l.ok(b)
	for _, devices := range []string{"box:gpu0-1of2,box:gpu0-2of2", "box:gpu0-1of2,box:gpu1"} {
		wantWords(t, l.refused(command.BadRequest, submit(pinned(devices))).Message, "part of a GPU")
	}
}
