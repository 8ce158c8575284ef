package e2e

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/jepsen/alarmtext"
	"rcd/wire"
)

var transcripts = flag.String("e2e.transcripts", "", "a directory for what the operator sees in each incident")

// incidents lists the incidents to stage. Their subtests are numbered rather than named, because a
// subtest's name appears in its temporary paths, and a transcript must not reveal the cause.
var incidents = []struct {
	stage func(*site) symptom
	// alone is set if the incident cannot run in parallel with other tests: either it uses all
	// CPUs, or its agent would mistake other clusters' jobs for its own.
	alone bool
}{
	{stage: (*site).fillDiskWithVolumes},
	{stage: (*site).floodWithReads, alone: true},
	{stage: (*site).replayLongLog, alone: true},
	{stage: (*site).unmountShare},
	{stage: (*site).loseRack},
	{stage: (*site).crashLeader},
	{stage: (*site).loseQuorum},
	{stage: (*site).failGPU, alone: true},
	{stage: (*site).loseHostWithVolume},
	{stage: (*site).hangFileServer},
	{stage: (*site).fillDiskCompletely},
}

// symptom is what rc status must report about an incident, in any wording.
type symptom struct {
	code string
	// subject is the problem's rack, controller, host or device, or "" if it has no such field.
	subject string
	// names must occur in the text of the problem.
	names []string
	// details must occur in the output of the commands that the operator runs next.
	details []string
	// innocent is a job that the problem must not name, or "".
	innocent string
	// unavailable is set if the cluster accepts no requests.
	unavailable bool
}

func TestAnOperatorLearnsTheCauseOfEachIncident(t *testing.T) {
	for i, incident := range incidents {
		number := fmt.Sprintf("%02d", i+1)
		t.Run(number, func(t *testing.T) {
			if !incident.alone {
				t.Parallel()
			}
			s := startSite(t)
			want := incident.stage(s)
			var status wire.Status
			defer s.saveTranscript(number + ".txt") // also after a failure
			s.Eventually("the problem "+want.code, func() (err error) {
				status, err = s.statusWith(want)
				return err
			})
			s.investigate(status, want)
			if _, err := s.statusWith(want); err != nil {
				t.Errorf("the incident ended during the investigation: %v", err)
			}
		})
	}
}

func (s *site) status() (status wire.Status, err error) {
	out, failure := s.operator.try("rc status -o json") // fails unless the cluster is healthy
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		return status, errors.Join(err, failure)
	}
	return status, nil
}

// statusWith returns the status, and an error unless it shows a symptom.
func (s *site) statusWith(want symptom) (wire.Status, error) {
	status, err := s.status()
	if err == nil && !slices.ContainsFunc(status.OwnProblems(), want.matches) {
		err = fmt.Errorf("want %+v among %+v", want, status.Problems)
	}
	return status, err
}

func (want symptom) matches(p wire.Problem) bool {
	subjects := append([]string{p.Rack, p.Controller, p.Host}, p.Devices...)
	isMissing := func(name string) bool { return !mentions(p.Message, name) }
	hasSubject := want.subject == "" || slices.Contains(subjects, want.subject)
	return p.Code == want.code && hasSubject && !slices.ContainsFunc(want.names, isMissing)
}

func mentions(text, name string) bool {
	return regexp.MustCompile(`(^|\W)` + regexp.QuoteMeta(name) + `\b`).MatchString(text)
}

var (
	// readOnly matches the suggested commands that the test's operator runs. It excludes commands
	// that change anything or must run on another machine.
	readOnly = regexp.MustCompile(`^rc (status|hosts|devices|ps|jobs|why|describe|logs|usage|audit|version|volume list|token list|raft (peers|status|log))\b[^;&|]*$`)
	// finalCommand matches a suggested command at the end of an alarm's message.
	finalCommand = regexp.MustCompile(`: (rc [^.;()]+)$`)
	// destructive matches the commands that end work, delete data or remove a part of the cluster.
	destructive = regexp.MustCompile(`\brc (kill|release|requeue|retire|revoke|raft remove|token revoke|(volume|service) (rm|remove|delete)|settings mass_permit)\b` +
		`|--(delete|kill|force|purge)\b|\brcd recover\b|\brm -`)
)

// suggestions returns the commands of a problem, the recommended one first.
func suggestions(p wire.Problem) (commands []string) {
	if p.Command != "" {
		commands = append(commands, p.Command)
	}
	if found := finalCommand.FindStringSubmatch(p.Message); found != nil {
		commands = append(commands, found[1])
	}
	for _, a := range p.Alternatives {
		commands = append(commands, a.Command)
	}
	return commands
}

// The exit codes of rc status.
const exitDegraded, exitUnavailable = 1, 69

// investigate runs rc status, the read-only commands that it suggests, and the usual ones.
func (s *site) investigate(status wire.Status, want symptom) {
	s.t.Helper()
	first, wantCode := s.observe("rc status"), exitDegraded
	if want.unavailable {
		wantCode = exitUnavailable
	}
	s.seen = append(s.seen, first)
	if first.code != wantCode {
		s.t.Errorf("want exit code %d:\n%s", wantCode, first)
	}
	for _, name := range append(want.names, want.subject) {
		if !mentions(first.output, name) {
			s.t.Errorf("want the name %s:\n%s", name, first)
		}
	}

	var commands []string
	for _, p := range status.OwnProblems() {
		s.checkAdvice(p, want)
		commands = append(commands, slices.DeleteFunc(suggestions(p), func(c string) bool { return !readOnly.MatchString(c) })...)
	}
	usual := []string{"rc hosts", "rc ps"}
	for _, job := range s.jobs {
		usual = append(usual, "rc why "+job)
	}
	const needsLeader = "rc ps" // also run without --stale, to record the error
	if want.unavailable {
		commands = append(commands, needsLeader)
	}
	for _, command := range usual {
		if want.unavailable {
			command += " --stale"
		}
		commands = append(commands, command)
	}
	for _, o := range s.observeAll(commands) {
		s.seen = append(s.seen, o)
		wantCode := 0
		if want.unavailable && o.command == needsLeader {
			wantCode = exitUnavailable
		}
		if o.code != wantCode || o.output == "" {
			s.t.Errorf("want output and exit code %d:\n%s", wantCode, o)
		}
	}
	for _, detail := range want.details {
		if !slices.ContainsFunc(s.seen, func(o observation) bool { return strings.Contains(oneLine(o.output), detail) }) {
			s.t.Errorf("no command shows %q", detail)
		}
	}
}

// checkAdvice checks that an operator who follows the first suggestion of a problem does no harm.
func (s *site) checkAdvice(p wire.Problem, want symptom) {
	s.t.Helper()
	alarmtext.Check(s.t, p)
	commands, first := suggestions(p), p.Command
	if first == "" { // without a recommended command, the operator may try any suggestion
		first = strings.Join(append(commands, p.Message), "\n")
	}
	if destructive.MatchString(first) {
		s.t.Errorf("the first suggestion for %s is destructive: %s", p.Code, first)
	}
	if want.innocent != "" && mentions(strings.Join(append(commands, p.Message), "\n"), want.innocent) {
		s.t.Errorf("%s is not the cause, but the problem names it: %+v", want.innocent, p)
	}
}

// observation is a command of the operator, with its stdout and stderr.
type observation struct {
	command, output string
	code            int
	took            time.Duration
}

func (o observation) String() string {
	wait := ""
	if o.took >= 2*time.Second {
		wait = fmt.Sprintf(" after %.0f s", o.took.Seconds())
	}
	return fmt.Sprintf("$ %s\n%s\n[exit code %d%s]\n", o.command, o.output, o.code, wait)
}

func (s *site) observe(command string) observation {
	start := time.Now()
	output, err := s.operator.try("exec 2>&1; " + command)
	o := observation{command: command, output: output, took: time.Since(start)}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		o.code = exit.ExitCode()
	} else if err != nil {
		s.t.Errorf("%s: %v", command, err)
	}
	return o
}

// observeAll runs each distinct command once. They run concurrently, because each can wait for a leader.
func (s *site) observeAll(commands []string) []observation {
	var distinct []string
	for _, command := range commands {
		if !slices.Contains(distinct, command) {
			distinct = append(distinct, command)
		}
	}
	all := make([]observation, len(distinct))
	var running sync.WaitGroup
	for i, command := range distinct {
		running.Go(func() { all[i] = s.observe(command) })
	}
	running.Wait()
	return all
}

// saveTranscript logs what the operator has seen, and writes it to a file if -e2e.transcripts is set.
func (s *site) saveTranscript(name string) {
	if s.seen == nil { // the symptom never appeared
		s.seen = append(s.seen, s.observe("rc status"))
	}
	var parts []string
	for _, o := range s.seen {
		parts = append(parts, o.String())
	}
	text := strings.Join(parts, "\n")
	s.t.Log("\n" + text)
	if *transcripts == "" {
		return
	}
	if err := errors.Join(os.MkdirAll(*transcripts, 0o755), os.WriteFile(filepath.Join(*transcripts, name), []byte(text), 0o644)); err != nil {
		s.t.Error(err)
	}
}
