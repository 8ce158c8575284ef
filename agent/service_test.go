package agent

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/agent/serving"
	"rcd/agent/workdir"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

func serviceOrder(n uint64, command ...string) wire.Order {
	o := order(wire.OrderStart, n, n, command...)
	o.Start.Serves = &model.Serves{Service: "web", Ready: "/"}
	return o
}

// webServer returns the order for a service whose program is a child of the job's main process.
func webServer(t *testing.T) wire.Order {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	return serviceOrder(1, sh("python3 -m http.server --bind 127.0.0.1 --directory "+t.TempDir()+" {port} & wait")...)
}

// admitted waits until the service of job 1 admits a request.
func (a *agent) admitted(t *testing.T) session.AdmittedRequest {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), await.Timeout)
	defer cancel()
	r, err := a.AdmitRequest(ctx, model.JobRef{Job: 1, Lease: 1}, false)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// finishRequest sends a request, and requires the status 200.
func finishRequest(t *testing.T, r session.AdmittedRequest) {
	t.Helper()
	defer r.End()
	conn, err := r.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if response, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("response %+v, %v", response, err)
	}
}

func TestAServiceGetsItsPortAndEndsIfItNeverListens(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	a.loadTimeout = 0
	o := serviceOrder(1, "sleep", "600", "0.{port}")
	o.Start.Env = map[string]string{"URL": "localhost:{port}", "PORT": "80", "KEY": "secret-{port}"}
	o.Start.Secrets = []string{"KEY"}
	a.Order(t.Context(), o)
	end := a.awaitOutcome(t, key{1, 1})
	j := a.jobs[key{1, 1}]
	spec, port := j.handle.Spec(), fmt.Sprint(j.service.Port())
	if spec.Command[2] != "0."+port || spec.Env["URL"] != "localhost:"+port || spec.Env["PORT"] != port || spec.Env["KEY"] != "secret-{port}" {
		t.Errorf("port %s, command %q, environment %v", port, spec.Command, spec.Env)
	}
	if end.WasReady || end.Origin != model.OriginJob || !strings.Contains(end.Reason, "does not listen on port "+port) {
		t.Errorf("outcome %+v", end)
	}
}

func TestTheNextAgentServesAServiceAndFinishesItsRequestsBeforeAKill(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	first := newTestAgent(t, config)
	first.start1(t, webServer(t))
	finishRequest(t, first.admitted(t))
	port := first.jobs[key{1, 1}].service.Port()
	first.close(first.stop)

	a := newTestAgent(t, config)
	if reports := a.Services(); len(reports) != 1 || reports[0].Listener != fmt.Sprint("127.0.0.1:", port) {
		t.Errorf("reports %+v, want port %d", reports, port)
	}
	if a.setPort(&job{}, uint32(port)) {
		t.Error("another job can get the port")
	}
	open := a.admitted(t)
	kill := order(wire.OrderKill, 1, 1)
	kill.Kill = model.Kill{Reason: "sleeps", Cause: model.KillSleep}
	a.Order(t.Context(), kill)
	if _, err := a.AdmitRequest(t.Context(), model.JobRef{Job: 1, Lease: 1}, false); !errors.Is(err, serving.ErrClosed) {
		t.Errorf("a request after the kill: %v", err)
	}
	time.Sleep(200 * time.Millisecond) // for a kill that does not wait
	finishRequest(t, open)
	if end := a.awaitOutcome(t, key{1, 1}); !end.WasReady || end.Reason != "sleeps" {
		t.Errorf("outcome %+v", end)
	}
	a.close(a.stop)
	if end := newTestAgent(t, config).awaitOutcome(t, key{1, 1}); !end.WasReady {
		t.Errorf("outcome of the third agent %+v", end)
	}
}

func TestAServiceWithADamagedRecordIsKilled(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	first := newTestAgent(t, config)
	first.start1(t, serviceOrder(1, "sleep", "600"))
	first.close(first.stop)
	if err := os.Truncate(filepath.Join(first.dirOf(key{1, 1}), "service.cbor"), 3); err != nil {
		t.Fatal(err)
	}
	if end := newTestAgent(t, config).awaitOutcome(t, key{1, 1}); !strings.Contains(end.Reason, "service.cbor") {
		t.Errorf("outcome %+v", end)
	}
}

func TestOnlyWhatAServiceHasWrittenStaysInItsCopy(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	const ends, runs = "touch written", "touch written; exec sleep 600"
	for i, tt := range []struct {
		script             string
		serves, inputStays bool
	}{{ends, true, false}, {ends, false, true}, {runs, true, true}} {
		n := uint64(i + 1)
		o := serveBundle(a, tt.script, nil).order(n, n)
		if tt.serves {
			o.Start.Serves = &model.Serves{Service: "web"}
		}
		exists := func(name string) bool {
			_, err := os.Stat(filepath.Join(a.files.Path(workdir.Job{Number: n}), "sub", name))
			return err == nil
		}
		a.Order(t.Context(), o)
		await.True(t, "the start", func() bool { return exists("written") })
		if tt.script == ends {
			a.awaitOutcome(t, key{n, n})
		}
		a.expireFiles(time.Now())
		if exists("t.sh") != tt.inputStays || !exists("written") {
			t.Errorf("%+v: the input exists: %v, the result: %v", tt, exists("t.sh"), exists("written"))
		}
		a.Order(t.Context(), order(wire.OrderKill, n, n))
		a.awaitOutcome(t, key{n, n})
	}
}
