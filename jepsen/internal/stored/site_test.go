package stored

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/internal/auth/login"
	"rcd/internal/testing/await"
	"rcd/jepsen/addr"
	"rcd/jepsen/e2e"
	"rcd/wire"
)

// controllers are the IDs and the data directories of the controllers.
var controllers = []string{"c1", "c2", "c3"}

// storedAddresses are those of the controllers in the stored data. The Raft log and the agent's records
// cannot be edited, so the programs still try them. No test uses 127.0.33.0/24, and port 4 is unassigned
// and privileged.
var storedAddresses = map[string]string{"c1": "127.0.33.1:4", "c2": "127.0.33.2:4", "c3": "127.0.33.3:4"}

// poll is for checks that send requests.
var poll = await.Poll{Interval: 20 * time.Millisecond, MaxInterval: 250 * time.Millisecond}

// site is a directory in which real programs run. e2e.Cluster does not fit: it starts with empty directories
// and a shared key, and these controllers have their own credentials.
type site struct {
	t        *testing.T
	bin      e2e.Binaries
	dir      string
	listen   map[string]string // by controller: its address for TLS
	plain    map[string]string // by controller: its address for HTTP
	token    string            // of an administrator
	asked    string            // the controller that gets the requests of the test
	webhooks *receiver
	running  map[string]*exec.Cmd // by data directory
}

func newSite(t *testing.T, bin e2e.Binaries, dir string) *site {
	s := &site{t: t, bin: bin, dir: dir, listen: map[string]string{}, plain: map[string]string{},
		asked: "c1", webhooks: newReceiver(t), running: map[string]*exec.Cmd{}}
	free := addr.Free(t, 2*len(controllers))
	for i, id := range controllers {
		s.listen[id], s.plain[id] = free[2*i], free[2*i+1]
	}
	// The PATH has only what jobs and rc need, so that agents find no container engine.
	must(t, os.Mkdir(s.path("path"), 0o700))
	for _, name := range []string{"sh", "sleep", "mkdir", "rm", "git"} {
		program, err := exec.LookPath(name)
		must(t, err)
		must(t, os.Symlink(program, s.path("path", name)))
	}
	// See responseVariable. This path also works in the root directory of enterMachine.
	must(t, os.Symlink(fmt.Sprintf("/proc/%d/exe", os.Getpid()), s.path("path", "server")))
	t.Cleanup(s.close)
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *site) path(names ...string) string { return filepath.Join(s.dir, filepath.Join(names...)) }

func (s *site) write(name, text string) {
	s.t.Helper()
	must(s.t, os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	must(s.t, os.WriteFile(s.path(name), []byte(text), 0o600))
}

func (s *site) command(ctx context.Context, env []string, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = s.dir
	cmd.Env = append([]string{"PATH=" + s.path("path"), "HOME=" + s.dir, "TZ=UTC", "GIT_CONFIG_NOSYSTEM=1", "RCD_CONFIG=" + os.DevNull}, env...)
	return cmd
}

// run runs a program that must exit with a code, and returns its stdout.
func (s *site) run(code int, env []string, program string, args ...string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), await.Timeout)
	defer cancel()
	cmd := s.command(ctx, env, program, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != code {
		s.t.Fatalf("%s %s: %v, want exit code %d\n%s%s", filepath.Base(program), strings.Join(args, " "), err, code, out, &stderr)
	}
	return string(out)
}

func (s *site) rcd(args ...string) string {
	s.t.Helper()
	return s.run(0, nil, s.bin.RCD, args...)
}

// admin runs rc as the administrator.
func (s *site) admin(args ...string) string {
	s.t.Helper()
	return s.run(0, []string{"RC_CONTROLLER=http://" + s.plain[s.asked], "RC_TOKEN=" + s.token}, s.bin.RC, args...)
}

// ann runs rc with nothing but the login in loginDir.
func (s *site) ann(args ...string) string {
	s.t.Helper()
	return s.annExits(0, args...)
}

func (s *site) annExits(code int, args ...string) string {
	s.t.Helper()
	return s.run(code, []string{"HOME=" + s.path(loginDir)}, s.bin.RC, args...)
}

// annsToken returns the token of the login. Only it can read the output of her jobs inside a hold.
func (s *site) annsToken() string {
	s.t.Helper()
	logins, err := login.ReadFile(s.path(loginDir, ".config", "rc", "logins.yaml"))
	must(s.t, err)
	return logins.Contexts[logins.CurrentContext].Token
}

// start starts rcd for a data directory.
func (s *site) start(name string, env []string, args ...string) {
	s.t.Helper()
	log, err := os.OpenFile(s.path(name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(s.t, err)
	cmd := s.command(context.Background(), env, s.bin.RCD, args...)
	cmd.Stdout, cmd.Stderr = log, log
	must(s.t, cmd.Start())
	s.running[name] = cmd
	must(s.t, log.Close())
}

func (s *site) stop(name string, sig syscall.Signal) {
	cmd := s.running[name]
	delete(s.running, name)
	_ = cmd.Process.Signal(sig) // it may have failed to start
	_ = cmd.Wait()
}

func (s *site) log(name string) string {
	text, err := os.ReadFile(s.path(name + ".log"))
	must(s.t, err)
	return string(text)
}

// close ends all processes, and prints their logs if the test has failed.
func (s *site) close() {
	for name := range s.running {
		s.stop(name, syscall.SIGKILL)
		if s.t.Failed() {
			text := s.log(name)
			s.t.Logf("--- %s\n%s", name, text[max(0, len(text)-5000):])
		}
	}
	configs, err := filepath.Glob(s.path("*.yaml"))
	must(s.t, err)
	for _, config := range configs {
		s.rcd("agent", "drain", "--kill", "--config", config)
	}
}

func (s *site) startController(id string, env ...string) {
	s.t.Helper()
	s.start(id, append(env, "RC_WEBHOOK_URL="+s.webhooks.URL),
		"serve", "--data", s.path(id), "--id", id, "--listen", s.listen[id], "--plain-http", s.plain[id])
}

// startControllers starts all controllers, and returns when each of them serves requests.
func (s *site) startControllers() {
	s.t.Helper()
	for _, id := range controllers {
		s.startController(id)
	}
	for _, id := range controllers {
		s.waitServing(id)
	}
}

func (s *site) waitServing(id string) {
	s.t.Helper()
	poll.NoError(s.t, "the start of "+id, func() error {
		_, err := s.request(id, http.MethodGet, "/v1/settings", "", "")
		return err
	})
}

// startAgent starts the agent of a host, whose data directory has the same name.
func (s *site) startAgent(host, devices string) {
	s.t.Helper()
	etc := s.path("etc", host)
	s.write(host+".yaml", fmt.Sprintf("host: %s\ndata_dir: %q\nrun_as: %d\nsheet_dir: %q\nprobe_dir: %q\nverify_dir: %q\ndevices: %s\n",
		host, s.path(host), os.Getuid(), etc, filepath.Join(etc, "probe.d"), filepath.Join(etc, "verify.d"), devices))
	s.start(host, nil, "agent", "--config", s.path(host+".yaml"))
}

// credential is the result of rc token create.
type credential struct {
	JoinCode string `json:"join_code"`
	Token    string `json:"token"`
}

func (s *site) createToken(role, name string, flags ...string) credential {
	s.t.Helper()
	return decode[credential](s.t, s.admin(append([]string{"token", "create", "--role", role, "--name", name, "-o", "json"}, flags...)...))
}

// addHost joins a new host, and returns when its device gpu0, or a part of it, is ready.
func (s *site) addHost(host, devices string) {
	s.t.Helper()
	s.rcd("join", s.createToken("agent", host).JoinCode, "--data", s.path(host))
	s.startAgent(host, devices)
	s.waitReady(host)
}

func (s *site) waitReady(host string) {
	s.t.Helper()
	poll.True(s.t, "the registration of "+host, func() bool {
		return slices.ContainsFunc(read[[]wire.DeviceView](s, "/v1/devices"), func(d wire.DeviceView) bool {
			return strings.HasPrefix(d.Device.ID, host+":gpu0") && d.Device.State == "ready"
		})
	})
}

// request returns the body of the response of a controller, or an error unless it reports success.
func (s *site) request(id, method, path, key, body string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), await.Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+s.plain[id]+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+s.token)
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s from %s: %s: %s", method, path, id, response.Status, text)
	}
	return string(text), err
}

// get reads a path. It waits during an election, which a busy machine can cause at any time.
func (s *site) get(path string) (body string) {
	s.t.Helper()
	poll.NoError(s.t, "a response", func() (err error) {
		body, err = s.request(s.asked, http.MethodGet, path, "", "")
		return err
	})
	return body
}

func (s *site) post(path, body string) string {
	s.t.Helper()
	response, err := s.request(s.asked, http.MethodPost, path, "", body)
	must(s.t, err)
	return response
}

func read[T any](s *site, path string) T {
	s.t.Helper()
	return decode[T](s.t, s.get(path))
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return v
}

// waitJob returns a job when it has a state.
func (s *site) waitJob(id, state string) (job wire.Job) {
	s.t.Helper()
	poll.NoError(s.t, id+" is "+state, func() error {
		if job = read[wire.JobView](s, "/v1/jobs/"+id).Job; job.State != state {
			return fmt.Errorf("it is %s: %s", job.State, job.Message)
		}
		return nil
	})
	return job
}

// receiver accepts webhooks after open was called. Until then, they stay in the lease table.
type receiver struct {
	*httptest.Server
	opened chan struct{}

	mu     sync.Mutex        // guards bodies
	bodies map[string]string // by the ID of the webhook
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{opened: make(chan struct{}), bodies: map[string]string{}}
	r.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		var body bytes.Buffer
		if _, err := body.ReadFrom(request.Body); err != nil {
			return // the controller has ended
		}
		select {
		case <-r.opened:
			r.mu.Lock()
			defer r.mu.Unlock()
			r.bodies[request.Header.Get("Rc-Webhook-Id")] = body.String()
		case <-request.Context().Done():
		}
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) open() { close(r.opened) }

// received returns the bodies by the ID of the webhook.
func (r *receiver) received() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.bodies)
}
