package fsm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// parseSubmit parses one or more jobs, separated by commas. The options key=, body-key= and times=
// apply to the whole request.
func parseSubmit(p *player, w *words) (stepCommand, error) {
	who := w.next()
	text := who + " " + strings.Join(w.rest, " ")
	b := &command.JobEnqueue{}
	s := submission{who: who, body: b}
	for {
		spec, err := s.job(w)
		if err != nil {
			return stepCommand{}, err
		}
		for range max(s.times, 1) {
			b.Jobs = append(b.Jobs, spec)
		}
		s.times = 0
		if !w.skip(",") {
			break
		}
	}
	a := stepCommand{body: b}
	sum := sha256.Sum256([]byte(text))
	if w.flag("logged in") {
		a.request = command.Request{Scope: model.UserScope(who), ID: fmt.Sprint("own", p.index)}
	}
	if s.key != "" {
		a.request = command.Request{Scope: who, ID: s.key, Digest: sum[:], Strict: true}
	}
	if s.bodyKey != "" {
		a.also = command.Request{Scope: who, ID: s.bodyKey, Digest: sum[:]}
	}
	return a, nil
}

// submission contains the options of a submit that were parsed so far.
type submission struct {
	who, key, bodyKey string
	times             int
	body              *command.JobEnqueue
}

func (s *submission) job(w *words) (model.JobSpec, error) {
	spec := model.JobSpec{Submitter: s.who}
	switch target := w.next(); {
	case target == "inside":
		n, ok := model.ParseJobID(w.next())
		if !ok {
			return spec, errors.New("inside requires a hold such as j-1")
		}
		spec.Hold = n
	case target == "of":
		n, ok := model.ParseJobID(w.next())
		if !ok {
			return spec, errors.New("of requires a job such as j-1")
		}
		spec.Of = n
	case target == "slot":
		spec.NoGPU = true
	case target == "gpu": // without a selector
	case pinnedTarget(target):
		spec.Pinned = target
	default:
		spec.Selector = target
	}
	for len(w.rest) > 0 && w.peek() != "," {
		word := w.next()
		if word == "--" {
			for len(w.rest) > 0 && w.peek() != "," {
				spec.Command = append(spec.Command, w.next())
			}
			return spec, nil
		}
		if err := s.word(&spec, word); err != nil {
			return spec, err
		}
	}
	return spec, nil
}

// word parses an option between the target and the command.
func (s *submission) word(spec *model.JobSpec, word string) (err error) {
	if ok, err := arrayWord(s.body, word); ok {
		return err
	}
	key, value, _ := strings.Cut(word, "=")
	switch key {
	case "hold":
		spec.Kind = model.KindHold
	case "copy":
		spec.Kind, spec.Stdio = model.KindCopy, model.StdioPipe
	case "files":
		spec.Files = true
	case "results":
		spec.Results = []string{"."}
	case "setup":
		*spec = withSetup(*spec)
	case "no-gpu":
		spec.NoGPU = true
	case "mem": // in G
		spec.MemoryBytes, err = strconv.ParseInt(value, 10, 32)
		spec.MemoryBytes <<= 30
	case "vram": // in G
		spec.VRAMBytes, err = strconv.ParseInt(value, 10, 32)
		spec.VRAMBytes <<= 30
	case "cpus":
		var n uint64
		n, err = strconv.ParseUint(value, 10, 32)
		spec.CPUs = uint32(n)
	case "requeue":
		spec.Requeue = true
	case "preemptible":
		spec.Preemptible = true
	case "no-wait":
		spec.NoWait = true
	case "notify":
		spec.Notify = strings.Split(value, "+")
	case "after", "after-any":
		var more []model.Dependency
		if ids := strings.Split(value, "+"); key == "after" {
			more, err = model.ParseDependencies(ids, nil)
		} else {
			more, err = model.ParseDependencies(nil, ids)
		}
		spec.After = append(spec.After, more...)
	case "timeout":
		spec.StartWithinMS, err = parseMS(value)
	case "note":
		spec.Note = value
	case "key":
		s.key = value
	case "body-key":
		s.bodyKey, spec.ClientKey = value, value
	case "runtime":
		var ms int64
		ms, err = parseMS(value)
		spec.MaxRuntimeS = ms / 1000
	case "keep":
		var ms int64
		ms, err = parseMS(value)
		spec.KeepS = ms / 1000
	case "repeats":
		s.body.Repeats, _ = model.ParseJobID(value)
	case "session":
		var ms int64
		ms, err = parseMS(value)
		spec.SessionS = ms / 1000
	case "priority":
		var n int64
		n, err = strconv.ParseInt(value, 10, 8)
		spec.Priority = int8(n)
	case "count", "hosts", "retries":
		var n uint64
		n, err = strconv.ParseUint(value, 10, 32)
		*map[string]*uint32{"count": &spec.Count, "hosts": &spec.Hosts, "retries": &spec.Retries}[key] = uint32(n)
	case "times":
		s.times, err = strconv.Atoi(value)
	case "environment":
		var n int
		n, err = strconv.Atoi(value)
		spec.Env = map[string]string{"BIG": strings.Repeat("x", max(n-len("BIG"), 0))}
	default:
		return fmt.Errorf("unknown submit option %q", word)
	}
	return err
}

// reportOf parses the source of a report. The default is the latest lease of the job and the
// current agent process of its host.
func reportOf(p *player, w *words) (r model.JobRef, host, instance string, err error) {
	j, err := w.job(p)
	if err != nil {
		return r, "", "", err
	}
	r, host = ref(j), j.Host
	if word, ok := w.value("lease"); ok {
		if r.Lease, err = parseLease(word); err != nil {
			return r, "", "", err
		}
	}
	if word, ok := w.value("on"); ok {
		host = word
	}
	h, err := p.host(host)
	if err != nil {
		return r, "", "", fmt.Errorf("no host has job %s: %w", j.ID(), err)
	}
	if instance = processOption(w); instance == "" {
		instance = h.instance()
	}
	for _, id := range j.Devices {
		if _, name := model.SplitDeviceID(id); host == j.Host {
			h.begun[name] = max(h.begun[name], r.Lease)
		}
	}
	return r, host, instance, nil
}

func parseStart(p *player, w *words) (stepCommand, error) {
	r, host, instance, err := reportOf(p, w)
	return stepCommand{body: &command.JobStart{JobRef: r, Host: host, Instance: instance, Prepared: preparedFor(p, p.m.View().Job(r.Job))}}, err
}

func parseFinish(p *player, w *words) (stepCommand, error) {
	r, host, instance, err := reportOf(p, w)
	if err != nil {
		return stepCommand{}, err
	}
	b := &command.JobFinish{Host: host, Instance: instance, Outcome: model.Outcome{JobRef: r, OutputKnown: true, OutputLength: 100, OutputDigest: []byte("digest")}}
	switch how := w.next(); how {
	case "exit":
		n, err := w.number()
		if err != nil {
			return stepCommand{}, err
		}
		code := int32(n)
		b.ExitCode = &code
	case "killed":
		b.End = model.EndKilled
	case "timed-out":
		b.End = model.EndTimedOut
	case "start-failed":
		b.End, b.OutputLength, b.OutputDigest = model.EndStartFailed, 0, nil
	case "supervisor-died":
		b.End, b.OutputKnown = model.EndSupervisorDied, false
	default:
		return stepCommand{}, fmt.Errorf("unknown end %q; use exit, killed, timed-out, start-failed or supervisor-died", how)
	}
	if w.flag("output unknown") {
		b.OutputKnown = false
	}
	b.OutputGap, b.Warned = w.flag("output has a gap"), w.flag("warned")
	b.WasReady = w.flag("was ready")
	b.SetupFailed = w.flag("in its setup")
	if reason, ok := w.value("because"); ok {
		b.Reason = reason
	}
	if origin, ok := w.value("origin"); ok {
		if b.Origin, err = originNamed(origin); err != nil {
			return stepCommand{}, err
		}
	}
	if pid, ok := w.value("survivor"); ok {
		b.Faults = []model.Fault{{Detail: pid}}
	}
	return stepCommand{body: b}, nil
}

func originNamed(name string) (model.Origin, error) {
	for o := model.OriginJob; o <= model.OriginUser; o++ {
		if o.String() == name {
			return o, nil
		}
	}
	return 0, fmt.Errorf("unknown origin %q", name)
}

// by parses "by bob".
func by(w *words) string {
	w.expect("by")
	return w.next()
}

func parseFilesReady(p *player, w *words) (stepCommand, error) {
	j, err := w.job(p)
	if err != nil {
		return stepCommand{}, err
	}
	return stepCommand{body: &command.FilesReady{Job: j.Number, By: by(w)}}, nil
}

func parseKill(p *player, w *words) (stepCommand, error) {
	if n, ok := model.ParseArrayID(w.peek()); ok {
		w.next()
		return stepCommand{body: &command.JobKill{Job: n, Array: true, By: by(w), Admin: w.flag("admin")}}, nil
	}
	j, err := w.job(p)
	if err != nil {
		return stepCommand{}, err
	}
	return stepCommand{body: &command.JobKill{Job: j.Number, By: by(w), Admin: w.flag("admin"), Detached: w.flag("detached")}}, nil
}

func parseRequeue(p *player, w *words) (stepCommand, error) {
	j, err := w.job(p)
	if err != nil {
		return stepCommand{}, err
	}
	return stepCommand{body: &command.JobRequeue{Job: j.Number, By: by(w), Admin: w.flag("admin")}}, nil
}

func parseRelease(p *player, w *words) (stepCommand, error) {
	j, err := w.job(p)
	if err != nil {
		return stepCommand{}, err
	}
	return stepCommand{body: &command.LeaseRelease{
		Job: j.Number, By: by(w), Admin: w.flag("admin"), Detached: w.flag("detached"), Force: w.flag("force"),
	}}, nil
}

func parseExtend(p *player, w *words) (stepCommand, error) {
	j, err := w.job(p)
	if err != nil {
		return stepCommand{}, err
	}
	if !w.skip("to") {
		return stepCommand{body: &command.LeaseExtend{Job: j.Number, KeepLimit: true, By: by(w), Admin: w.flag("admin")}}, nil
	}
	ms, err := w.ms()
	if err == nil && ms%1000 != 0 {
		err = errors.New("a runtime must be in whole seconds")
	}
	return stepCommand{body: &command.LeaseExtend{Job: j.Number, MaxRuntimeS: ms / 1000, By: by(w), Admin: w.flag("admin")}}, err
}
