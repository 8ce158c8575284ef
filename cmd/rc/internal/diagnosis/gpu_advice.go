package diagnosis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/model/selector"
	"rcd/wire"
)

const (
	capabilityLabel = "compute_cap"
	// oldestCapability is the lowest for which current wheels of PyTorch have kernels, as in sm_75.
	oldestCapability = 75
	ampereCapability = 80
	// From recentCapability on, a card is as likely too new for a program as too old.
	recentCapability = 90
)

// identityLabels select one card or one model. Advice for another card drops the terms on them.
var identityLabels = []string{"model", "uuid", "pci", "gfx", model.MIGLabel, model.ProfileLabel}

// CardAdvice is how to repeat a job that has failed because of its card.
type CardAdvice struct {
	Problem string // a sentence
	Better  string // such as "a larger card"
	ID      string // of the job or the array
	Select  string // "": as before
	VRAM    string // "": as before
	GPUs    int    // 0: as before
	Resume  bool

	job *wire.Job // that has failed
}

// Message returns the problem with its solution, or the zero Message for nil.
func (a *CardAdvice) Message() suggest.Message {
	if a == nil {
		return suggest.Message{}
	}
	var flags []string
	if a.VRAM != "" {
		flags = append(flags, "--vram", a.VRAM)
	}
	if a.Select != "" {
		flags = append(flags, "--select", a.Select)
	}
	if a.GPUs > 0 {
		flags = append(flags, "--gpus", strconv.Itoa(a.GPUs))
	}
	switch {
	case a.job.Service != "":
		return suggest.Textf("%s; for %s, set the service with %s", a.Problem, a.Better, textfmt.ShellLine(flags))
	case !a.Repeatable():
		return suggest.Textf("%s; for %s, use rc run with %s", a.Problem, a.Better, textfmt.ShellLine(flags))
	case a.Resume:
		flags = append(flags, "--resume")
	}
	return suggest.Text(a.Problem).With(againStep("Use "+a.Better, a.ID, flags...))
}

// String returns Message as one line.
func (a *CardAdvice) String() string { return a.Message().String() }

// Repeatable reports whether rc again needs no more than the fields of the advice.
func (a *CardAdvice) Repeatable() bool {
	return a.job.Service == "" && a.job.Stdio == "" && !a.job.Files
}

// AdviseCard returns advice for a job that has failed with a cardError. It returns
// nil for other jobs, if the caller cannot get a card that would help, and after any error.
func (c Finder) AdviseCard(ctx context.Context, j *wire.Job) *CardAdvice {
	if j.StartedAt == nil || len(j.Cards) == 0 {
		return nil
	}
	return c.cardAdvice(ctx, c.read(ctx, j))
}

// cardError returns the GPU error that caused the failure. One call of Diagnose is enough, because
// GPU errors do not depend on facts about local files.
func (r *report) cardError() cardError {
	d, _ := Diagnose(r.facts)
	return d.gpu
}

func (c Finder) cardAdvice(ctx context.Context, r *report) *CardAdvice {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	advice := c.adviseCard(ctx, r.facts.Job, r.cardError())
	if advice != nil {
		advice.ID, advice.Resume = client.Ranks(r.job)[0], c.hasWork(ctx, r.job)
	}
	return advice
}

// AdviseCardByID is AdviseCard for the complete ID of a job or an array.
func (c Finder) AdviseCardByID(ctx context.Context, id string) *CardAdvice {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if describe.IsArrayID(id) {
		if a, err := c.Client.Array(ctx, id); err == nil {
			return c.AdviseArrayCard(ctx, a)
		}
	} else if j, err := c.Client.Job(ctx, id); err == nil {
		return c.AdviseCard(ctx, j)
	}
	return nil
}

// AdviseArrayCard is AdviseCard for an array that has ended. Of its first failed jobs, it follows the one that
// has failed on the largest card.
func (c Finder) AdviseArrayCard(ctx context.Context, a *wire.Array) *CardAdvice {
	if !a.Ended() {
		return nil
	}
	return c.arrayCardAdvice(ctx, a, c.readMembers(ctx, a))
}

func (c Finder) arrayCardAdvice(ctx context.Context, a *wire.Array, members []*report) *CardAdvice {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var chosen *wire.Job
	var problem cardError
	for _, r := range members {
		j, found := r.facts.Job, r.cardError()
		if found.exists() && (chosen == nil || j.Cards[0].MemoryGiB > chosen.Cards[0].MemoryGiB) {
			chosen, problem = j, found
		}
	}
	if chosen == nil || !a.Ended() {
		return nil
	}
	advice := c.adviseCard(ctx, chosen, problem)
	if advice != nil {
		advice.ID, advice.Resume = a.ID, c.CanResume(ctx, a.ID)
	}
	return advice
}

// hasWork reports whether a job can be resumed, unless it is known to have no files of its own.
func (c Finder) hasWork(ctx context.Context, j *wire.Job) bool {
	if !describe.CanResume(j) || !job.HasRun(*j) {
		return false
	}
	return j.Resume != "" || describe.StoresAtEnd(j) || !c.WroteText(ctx, j).IsZero()
}

// adviseCard returns the advice for an error of a job, without ID and Resume, or nil.
func (c Finder) adviseCard(ctx context.Context, j *wire.Job, problem cardError) *CardAdvice {
	want, ok := problem.cure(j.Cards)
	if !ok {
		return nil
	}
	// Only the submitter can repeat a job, and the cards that the caller may get say nothing about another user.
	who, err := c.Client.Whoami(ctx)
	if err != nil {
		return nil
	}
	if who.Name != "" && who.Name != j.Submitter {
		return nil
	}
	terms := slices.Concat(portableTerms(j, want.replaces), want.terms)
	advice := &CardAdvice{Problem: "job " + j.ID + " " + want.problem, Better: want.better, job: j}
	if j.Hold != "" && devicesOf(j) > 1 { // it leaves the hold
		advice.GPUs = devicesOf(j)
	}
	if want.vramGiB == nil {
		if advice.Select = c.usableSelector(ctx, j, terms, want.guards); advice.Select == "" {
			return nil
		}
		return advice
	}
	for _, gib := range want.vramGiB {
		larger := *j
		larger.VRAMBytes = gib << 30
		if advice.Select = c.usableSelector(ctx, &larger, terms, want.guards); advice.Select == "" {
			continue
		}
		advice.VRAM = fmt.Sprint(gib, "G")
		if advice.Select == strings.TrimSuffix(j.Selector, ","+model.ContainerLabel) {
			advice.Select = ""
		}
		return advice
	}
	return nil
}

// usableSelector returns a selector made of the terms and of those guards that exclude a device. It
// returns "" if the job could not run with that selector.
func (c Finder) usableSelector(ctx context.Context, j *wire.Job, terms, guards []string) string {
	if terms == nil {
		terms = []string{describe.GPULabel}
	}
	usable := c.usableDevices(ctx, j, terms)
	for _, guard := range guards { // only one that excludes a device is worth its words
		guarded := append(slices.Clone(terms), guard)
		if fewer := c.usableDevices(ctx, j, guarded); fewer < usable {
			terms, usable = guarded, fewer
		}
	}
	if usable == 0 {
		return ""
	}
	return strings.Join(terms, ",")
}

// cure describes the cards on which an error would not occur.
type cure struct {
	problem, better string
	terms           []string
	replaces        []string // the labels on which terms of the job no longer apply
	guards          []string // terms that exclude cards with other problems
	vramGiB         []int64  // values for --vram, the best first; nil: it does not change
}

// cure returns false if there is no error, or if it is not known which card would help.
func (e cardError) cure(cards []wire.Card) (cure, bool) {
	for _, card := range cards { // the smallest first
		card.Count = 1
		switch {
		case e.outOfMemory && card.MemoryGiB > 0:
			return e.largerCard(card), true
		case e.oldDriver && card.CUDA != "":
			return newerDriver(card), true
		case e.needsAmpere && capabilityOf(card) != 0 && capabilityOf(card) < ampereCapability:
			return cure{
				problem: "needs FlashAttention or bfloat16, which its GPU lacks (" + card.String() + ")", better: "a newer GPU",
				terms: []string{capabilityTerm(">=", ampereCapability)}, replaces: []string{capabilityLabel},
			}, true
		case e.noKernel:
			if found, ok := e.cardWithKernels(card); ok {
				return found, true
			}
		}
	}
	return cure{}, false
}

func (e cardError) largerCard(card wire.Card) cure {
	tooSmall := max(card.MemoryGiB, e.neededGiB)
	out := cure{
		problem: "ran out of GPU memory (" + card.String() + ")", better: "a larger GPU",
		terms:    []string{fmt.Sprintf("%s>%dG", describe.GPULabel, tooSmall)},
		replaces: []string{describe.GPULabel},
	}
	if e.statesVRAM || card.Part {
		// The job died before its peak, so prefer a size with headroom.
		out.better, out.terms = "more GPU memory", nil
		out.vramGiB = []int64{max(2*card.MemoryGiB, tooSmall+1), tooSmall + 1}
	}
	if card.Vendor != "" {
		out.guards = append(out.guards, "vendor="+card.Vendor)
	}
	if capabilityOf(card) >= oldestCapability {
		out.guards = append(out.guards, capabilityTerm(">=", oldestCapability))
	}
	return out
}

func newerDriver(card wire.Card) cure {
	return cure{
		problem: "needs a newer driver than its host's, which supports CUDA " + card.CUDA, better: "a newer driver",
		terms: []string{job.NewerDriverTerm(card)}, replaces: []string{"cuda", "driver"},
	}
}

// cardWithKernels also considers that a card can be too new: a kernel only runs within its major version.
func (e cardError) cardWithKernels(card wire.Card) (cure, bool) {
	has := capabilityOf(card)
	out := cure{problem: "has no kernels for its GPU (" + card.String() + ")", better: "a newer GPU", replaces: []string{capabilityLabel}}
	if has == 0 {
		return cure{}, false
	}
	if len(e.builtFor) > 0 {
		lowest, beyond := e.builtFor[0], (slices.Max(e.builtFor)/10+1)*10
		switch {
		case has < lowest:
			out.terms, out.guards = []string{capabilityTerm(">=", lowest)}, []string{capabilityTerm("<", beyond)}
		case has >= beyond:
			out.better = "an older GPU"
			out.terms, out.guards = []string{capabilityTerm("<", beyond)}, []string{capabilityTerm(">=", lowest)}
		}
		return out, out.terms != nil
	}
	switch {
	case has < oldestCapability:
		out.terms = []string{capabilityTerm(">=", oldestCapability)}
	case has < recentCapability:
		out.terms = []string{capabilityTerm(">", has)}
	}
	return out, out.terms != nil
}

// capabilityOf returns 86 for compute capability 8.6, and 0 if it is not known.
func capabilityOf(card wire.Card) int {
	major, minor, _ := strings.Cut(card.ComputeCap, ".")
	number, err := strconv.Atoi(major + (minor + "0")[:1])
	if err != nil {
		return 0
	}
	return number
}

func capabilityTerm(operator string, capability int) string {
	return fmt.Sprintf("%s%s%d.%d", capabilityLabel, operator, capability/10, capability%10)
}

// portableTerms returns the part of the selector of a job that also applies on another card, if there is one.
func portableTerms(j *wire.Job, replaced []string) []string {
	parsed, err := selector.Parse(j.Selector)
	if err != nil { // it has named its devices
		return nil
	}
	remaining := parsed.Without(func(key string) bool {
		return slices.Contains(replaced, key) || slices.Contains(identityLabels, key) || key == model.ContainerLabel // rc again adds it
	})
	if remaining == "" || remaining == describe.GPULabel {
		return nil
	}
	return []string{remaining}
}

// devicesOf returns the number of devices that a job had on its host.
func devicesOf(j *wire.Job) int { return strings.Count(j.DeviceID, ",") + 1 }

// comesFree are the states of a device for which a job with a selector can wait.
var comesFree = []wire.Availability{wire.DeviceFree, wire.DeviceBusy, wire.DeviceReserved, wire.DeviceClaimed, wire.DeviceUsedOutside}

// usableDevices returns how many devices a job could get with other terms, now or after other jobs. It returns 0
// if they are too few for it, and after an error.
func (c Finder) usableDevices(ctx context.Context, j *wire.Job, terms []string) (usable int) {
	for _, n := range c.usableByHost(ctx, j, terms) {
		usable += n
	}
	return usable
}

// usableByHost is usableDevices for each host that has enough devices.
func (c Finder) usableByHost(ctx context.Context, j *wire.Job, terms []string) map[string]int {
	if j.Image != "" {
		terms = append(slices.Clone(terms), model.ContainerLabel)
	}
	limit := time.Duration(j.MaxRuntimeSeconds) * time.Second
	if j.LimitOfDevice { // the new job gets that of its own device
		limit = 0
	}
	e, err := c.Client.Explain(ctx, client.ExplainOptions{
		Selector: strings.Join(terms, ","), Count: devicesOf(j), Hosts: j.Hosts, MemoryBytes: j.MemoryBytes, CPUs: j.CPUs, VRAMBytes: j.VRAMBytes,
		MaxRuntime: limit, Submitter: j.Submitter, Priority: j.Priority, NoGPU: j.NoGPU,
		Preemptible: j.Preemptible, Secrets: len(j.Secrets) > 0, Setup: j.Setup != "",
	})
	if err != nil {
		return nil
	}
	slices.Sort(e.Foreign)
	byHost := map[string]int{}
	for _, id := range e.Tolerating {
		if _, foreign := slices.BinarySearch(e.Foreign, id); !foreign && slices.Contains(comesFree, e.Availability[id]) {
			host, _ := model.SplitDeviceID(id)
			byHost[host]++
		}
	}
	maps.DeleteFunc(byHost, func(_ string, n int) bool { return n < devicesOf(j) })
	if len(byHost) < j.Hosts {
		return nil
	}
	return byHost
}
