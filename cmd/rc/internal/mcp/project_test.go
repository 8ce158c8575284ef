package mcp

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/client"
)

func TestAnAgentGetsTheFileOfTheProjectInSync(t *testing.T) {
	for _, name := range []string{"LISTED", "OTHER", "COPIED"} {
		t.Setenv(name, "s3cret-"+name)
	}
	root := t.TempDir()
	dir := filepath.Join(root, "exp")
	const file = `
defaults:
  {sync: ., results: out, env: [COPIED, A=1], secret: [LISTED, OTHER], mem: 1G, cpus: 2, image: app, pull: never, max-runtime: 2h,
   retries: 3, requeue: true, keep: 5m, grace-signal: USR1, priority: -1}
profiles:
  wide: {count: 2, select: fpga, hosts: 4, preemptible: true}
  small: {gpus: 0}`
	err := errors.Join(os.Mkdir(dir, 0o700), os.Mkdir(filepath.Join(root, ".git"), 0o700), os.WriteFile(filepath.Join(root, ".rc.yaml"), []byte(file), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	tools, _ := arrayTools(t)
	tools.PassSecrets([]string{"LISTED"})
	submitted := func(in RunArgs) (*plan, client.SubmitOptions) {
		t.Helper()
		p, err := tools.plan(in)
		if err != nil {
			t.Fatal(err)
		}
		place := p.placement(in.PlaceArgs)
		badPlace := place.Complete()
		o, err := p.submitOptions(in, place)
		o, badEnv := tools.secrets.addTo(o)
		if err := errors.Join(badPlace, err, badEnv); err != nil {
			t.Fatal(err)
		}
		return p, o
	}
	p, got := submitted(RunArgs{Command: "train", Sync: dir, ProjectArgs: ProjectArgs{Profile: "wide"}, MaxRuntime: "1h", EndArgs: EndArgs{Requeue: new(false)}})
	want := client.SubmitOptions{
		Command: []string{"bash", "-c", "train"}, Env: map[string]string{"A": "1", "LISTED": "s3cret-LISTED", "RC_GRACE_SIGNAL": "USR1"}, Secrets: []string{"LISTED"},
		Selector: "fpga,container", Count: 2, Hosts: 4, MemoryBytes: 1 << 30, CPUs: 2, Image: "app", Pull: "never", Results: []string{"out"},
		MaxRuntime: time.Hour, Priority: -1, Retries: 3, Preemptible: true,
	}
	if !reflect.DeepEqual(got, want) || p.Sync != dir || !strings.Contains(p.lines(), "skipped COPIED, OTHER") {
		t.Errorf("got %+v\nwant %+v\n%s", got, want, p.lines())
	}
	_, got = submitted(RunArgs{Sync: dir, ProjectArgs: ProjectArgs{Profile: "small", Without: []string{"image"}}})
	if !got.NoGPU || got.Image != "" || got.MaxRuntime != 2*time.Hour || got.Keep != 5*time.Minute || !got.Requeue {
		t.Errorf("%+v", got)
	}
	t.Chdir(dir) // the directory of the server means nothing
	for _, in := range []RunArgs{{}, {Sync: dir, ProjectArgs: ProjectArgs{Profile: "none"}}} {
		if p, got = submitted(in); p.lines() != "" || !slices.Equal(slices.Collect(maps.Keys(got.Env)), []string{"LISTED"}) {
			t.Errorf("%+v: %+v", in, got)
		}
	}
	if _, err := tools.plan(RunArgs{ProjectArgs: ProjectArgs{Profile: "wide"}}); err == nil || !strings.Contains(err.Error(), "sync") {
		t.Errorf("a profile without sync: %v", err)
	}
}
