package agent

import (
	"log/slog"
	"maps"
	"os"
	"strings"
	"testing"

	"rcd/agent/config"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

func TestJobsGetTheVariablesThatTheirHostHadAtTheirStart(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	host := testConfig(dataDir(t), c)
	host.Env = map[string]string{"A": "first", "B": "host", "PATH": "/opt/x:$PATH"}
	r := &reloadable{t: t, reload: make(chan Reload)}
	startAgentWith(t, host, func(d *Deps) { d.Logger, d.Reload = slog.New(slog.NewTextHandler(r, nil)), r.reload })
	c.want(1, func(s *wire.StartJob) { s.Env = map[string]string{"B": ""} }, "sleep", "600")
	await.True(t, "running", func() bool { return c.isRunning(1) })

	host.Env = map[string]string{"A": "hunter2", "B": "host"}
	if log := r.take(host); !strings.Contains(log, "key=env.A") || strings.Contains(log, "hunter2") {
		t.Errorf("want the name without the value in the log:\n%s", log)
	}
	prints := func(job uint64, change func(*wire.StartJob), want string) {
		t.Helper()
		c.want(job, change, sh(`echo "$A,$B,$PATH"`)...)
		c.ended(t, job)
		if got, _ := c.output(t, model.JobID(job), 0, true); got != want+os.Getenv("PATH")+"\n" {
			t.Errorf("job %d: %q, want %q and the agent's PATH", job, got, want)
		}
	}
	prints(2, inside(1), "first,,/opt/x:")
	c.kill(1)
	c.ended(t, 1)
	prints(3, nil, "hunter2,host,")
}

func TestWhichDefaultsOfTheHostApplyToAJob(t *testing.T) {
	type env = map[string]string
	for name, c := range map[string]struct {
		host env
		spec model.JobSpec
		want env
	}{
		"container":            {env{"PATH": "/opt", "A": "$USER"}, model.JobSpec{Image: "i"}, env{"A": "ann"}},
		"copy":                 {env{"A": "1"}, model.JobSpec{Kind: model.KindCopy}, nil},
		"one host":             {nil, model.JobSpec{}, nil},
		"two hosts":            {nil, model.JobSpec{Hosts: 2}, env{glooInterfaceEnv: "lo"}},
		"the host's interface": {env{glooInterfaceEnv: "ib0"}, model.JobSpec{Hosts: 2}, env{glooInterfaceEnv: "ib0"}},
		"the job's interface":  {nil, model.JobSpec{Hosts: 2, Env: env{glooInterfaceEnv: "ib1"}}, nil},
	} {
		a, got := &agent{ctx: t.Context()}, env{}
		a.live.Store(&config.Config{Env: c.host})
		err := a.addHostDefaults(&job{}, &wire.StartJob{JobSpec: c.spec, MasterAddress: "127.0.0.1"}, config.Account{Name: "ann"}, got)
		recorded := hostenv.In(got)
		delete(got, hostenv.Env)
		if err != nil || !maps.Equal(got, c.want) || !maps.Equal(recorded, c.want) {
			t.Errorf("%s: %v, recorded %v, %v, want %v", name, got, recorded, err, c.want)
		}
	}
}
