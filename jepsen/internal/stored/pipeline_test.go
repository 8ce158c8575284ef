package stored

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/wire"
)

// pipelineDevices are added to boxDevices from feature level 4 on: one for each pipeline.
const pipelineDevices = `, {name: gpu9, kind: simulated, labels: {for_snapshot: 1}},
  {name: gpu10, kind: simulated, labels: {for_log: 1}}`

// pipeline contains the IDs of jobs in the situations that exist from feature level 4 on. An archive
// has one pipeline in its snapshot, and one only in its log.
type pipeline struct {
	Name    string `json:"name"`    // also that of its service, which sleeps
	Source  string `json:"source"`  // has stored "out/score", and its host never returns
	Reader  string `json:"reader"`  // is queued, and starts with the results of the source
	Secret  string `json:"secret"`  // is queued, and has the secret KEY
	Server  string `json:"server"`  // the last job of the service
	Bound   string `json:"bound"`   // is queued again, with results that are too large to store
	Blocker string `json:"blocker"` // was running on the device of the service and the bound job
}

func (p pipeline) score() string  { return "scored-in-the-" + p.Name }
func (p pipeline) secret() string { return "key-of-the-" + p.Name }

// responseVariable turns the test program into an HTTP server that responds with the variable's value.
// Jobs find the program in their PATH as "server". Stored services contain both names.
const responseVariable = "STORED_RESPONSE"

func init() {
	if response := os.Getenv(responseVariable); response != "" {
		respond := func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, response) }
		log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(respond)))
	}
}

// leavePipeline adds a pipeline. The host "spare" must accept jobs.
func (w *writer) leavePipeline(name string) {
	if !w.supports(command.LevelResults) {
		return
	}
	p := pipeline{Name: name}
	device := "--select=for_" + name + "=1"
	w.admin("settings", "max_bundle_bytes", "4096")

	w.write(name+"-source/out/score", "none\n")
	p.Source = w.submit("run", "-d", "spare:gpu0", "--sync", name+"-source", "--results", "out", "--", "sh", "-c", "echo "+p.score()+" > out/score")
	poll.True(w.t, "the results of "+p.Source, func() bool { return hasStoredResults(w.job(p.Source)) })
	p.Reader = w.submit("run", "-d", "box:gpu2", "--from", p.Source, "--", "sh", "-c", `read score < out/score; echo "$score"`)
	// A part of a secret is not masked, and shows that the job has the value.
	p.Secret = w.submit("run", "-d", "box:gpu2", "--env", "KEY="+p.secret(), "--secret", "KEY", "--", "sh", "-c", `echo "$KEY ${KEY#?}"`)

	w.write(name+"-service/main.sh", "read score < out/score; "+responseVariable+`="$score $KEY" exec server`+"\n")
	w.ann("service", "set", name, device, "--yield-after", "1s", "--share", "operator", "--sync", name+"-service", "--from", p.Source,
		"--env", "KEY="+p.secret(), "--secret", "KEY", "--", "sh", "main.sh")
	w.callService(p)
	p.Server = w.service(name).Job

	p.Bound = w.submit("run", device, "--results", "large", "--", "sh", "-c",
		`[ $RC_ATTEMPT = 2 ] || printf '%08192d\n' 0 > large; read line < large; echo "attempt $RC_ATTEMPT has ${#line}"; [ $RC_ATTEMPT = 2 ] || sleep 3600`)
	w.waitJob(p.Bound, "running")
	poll.True(w.t, "output of "+p.Bound, func() bool { return w.ann("logs", p.Bound) != "" })
	p.Blocker = w.submit("run", device, "--priority", "5", "--", "sleep", "3600")
	w.ann("requeue", p.Bound)
	w.waitJob(p.Blocker, "running")
	poll.True(w.t, "the failed upload of "+p.Bound, func() bool { return needsItsHost(w.job(p.Bound)) })

	w.Pipelines = append(w.Pipelines, p)
}

func hasStoredResults(j wire.Job) bool {
	return j.Work != nil && j.Work.Stored != nil && j.Work.Stored.Complete
}

// needsItsHost reports whether only the host has the results of a job. The job is bound to that host,
// or from feature level 5 on fetches them from there.
func needsItsHost(j wire.Job) bool {
	pinnedBySize := j.Work != nil && j.Work.BoundTo == agentDir && j.Work.Unsaved == "too_large"
	return isServed(j) || pinnedBySize
}

func (s *site) service(name string) wire.Service {
	s.t.Helper()
	return read[wire.Service](s, "/v1/services/"+name)
}

// callService requires a response for which the service needs its files, its source and its secret.
func (s *site) callService(p pipeline) {
	s.t.Helper()
	if got, want := s.get(wire.ServicePrefix+p.Name+"/"), p.score()+" "+p.secret(); got != want {
		s.t.Errorf("the service %s responds with %q, want %q", p.Name, got, want)
	}
}

// expectPipelines requires that the controllers show each situation. So it also fails for an archive
// that lacks one.
func (o *opened) expectPipelines() {
	if level := o.oldLevel(); level >= command.LevelResults && len(o.old.Pipelines) != 2 {
		o.t.Fatalf("the archive of feature level %d has %d pipelines, want 2", level, len(o.old.Pipelines))
	}
	for _, p := range o.old.Pipelines {
		o.expectJob(p.Source, "succeeded", "with stored results", hasStoredResults)
		o.expectJob(p.Reader, "queued", "a reader of "+p.Source, func(j wire.Job) bool { return slices.Contains(j.From, p.Source) })
		o.expectJob(p.Secret, "queued", "with a secret", func(j wire.Job) bool { return slices.Contains(j.Secrets, "KEY") })
		o.expectJob(p.Bound, "queued", "without stored results", needsItsHost)
		if service := o.service(p.Name); service.State != "sleeping" || service.Job != p.Server {
			o.t.Errorf("the service is not sleeping after %s: %+v", p.Server, service)
		}
	}
}

// usePipelinesWithoutHosts requires that the owner gets the stored results, and not the secrets.
func (o *opened) usePipelinesWithoutHosts() {
	for _, p := range o.old.Pipelines {
		o.ann("cp", p.Source+":out/score", p.Name+".score")
		if text, err := os.ReadFile(o.path(p.Name + ".score")); string(text) != p.score()+"\n" {
			o.t.Errorf("the result of %s contains %q: %v", p.Source, text, err)
		}
		if text := o.ann("describe", p.Secret, "-o", "json"); strings.Contains(text, p.secret()) {
			o.t.Errorf("rc describe shows the secret: %s", text)
		}
	}
}

// isSource reports whether a reader needs a job, which then stays in the history.
func (o *opened) isSource(id string) bool {
	return slices.ContainsFunc(o.old.Pipelines, func(p pipeline) bool { return p.Source == id })
}

// expectStillBound requires that no bound job starts on a free device of another host.
func (o *opened) expectStillBound() {
	if o.oldLevel() != command.LevelResults { // later jobs are served; see useTeams
		return
	}
	o.runOnNewHost("for_snapshot: 1", "for_log: 1")
	for _, p := range o.old.Pipelines {
		o.expectJob(p.Bound, "queued", "without stored results", needsItsHost)
	}
}

// expectPipelineContinued requires that the jobs run to their end and that the service wakes, once
// their host has returned from a power cut.
func (o *opened) expectPipelineContinued(p pipeline) {
	o.expectEnd(p.Reader, "succeeded", p.score()+"\n")
	o.expectEnd(p.Secret, "succeeded", fmt.Sprintln(strings.Repeat("*", len(p.secret())), p.secret()[1:]))
	o.waitJob(p.Blocker, "lost")
	o.expectEnd(p.Bound, "succeeded", "attempt 1 has 8192\nattempt 2 has 8192\n")
	if service := o.service(p.Name); service.State != "sleeping" {
		o.t.Errorf("the service has woken without a request: %+v", service)
	}
	o.callService(p)
}
