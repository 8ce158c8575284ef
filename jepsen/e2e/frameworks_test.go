package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/docs"
	"rcd/internal/testing/frameworks"
)

// The tests of this file read recipes from the manual, and run them with the real frameworks. Each
// test has a network of its own, so the ports of the recipes are free.

// startWithFrameworks starts a cluster whose jobs have the frameworks in their PATH.
func startWithFrameworks(t *testing.T, bin Binaries, o Options) *Cluster {
	t.Helper()
	dir := frameworks.Dir(t)
	c := Start(t, bin, o)
	c.Share(dir) // the cache may be in a temporary directory
	c.Timeout = 3 * time.Minute
	return c
}

// copyExample copies examples/spirals, without the output of a run in the clone.
func copyExample(t *testing.T, dir string) {
	t.Helper()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(root, "examples/spirals"))); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "out")); err != nil {
		t.Fatal(err)
	}
}

// recipeWith returns the first code block of a page that contains a text.
func recipeWith(t *testing.T, name, text string) string {
	t.Helper()
	for _, block := range docs.Blocks(page(t, name)) {
		if strings.Contains(block.Text, text) {
			return block.Text
		}
	}
	t.Fatalf("%s has no code block with %q", name, text)
	return ""
}

// recipeDesk returns a desk whose train.py is a program of testdata/recipes.
func (c *Cluster) recipeDesk(t *testing.T, program string) *desk {
	t.Helper()
	d := c.desk(t)
	d.write("train.py", page(t, "jepsen/e2e/testdata/recipes/"+program))
	return d
}

// recipeCommand returns a shell in the desk's directory, whose stderr goes to the test's log.
func (d *desk) recipeCommand(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = d.dir
	cmd.Env = append(d.Env(AdminToken), "PATH="+filepath.Dir(d.bin.RC)+":"+os.Getenv("PATH"), "TMPDIR="+d.t.TempDir())
	cmd.Stderr = d.t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// runRecipe runs a script, which must succeed, and returns its stdout.
func (d *desk) runRecipe(script string) string {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), 10*time.Minute)
	defer cancel()
	out, err := d.recipeCommand(ctx, script).Output()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// startRecipe starts each line as if in another terminal, and interrupts it at the end of the test.
func (d *desk) startRecipe(lines string) {
	d.t.Helper()
	for line := range strings.Lines(lines) {
		cmd := d.recipeCommand(d.t.Context(), "exec "+line)
		if err := cmd.Start(); err != nil {
			d.t.Fatal(err)
		}
		d.t.Cleanup(func() { _ = cmd.Wait() }) // it was interrupted
	}
}

// waitServes waits until the response to a GET contains a text.
func (c *Cluster) waitServes(url, text string) {
	c.t.Helper()
	client := http.Client{Timeout: time.Minute}
	c.Eventually(text+" from "+url, func() error {
		response, err := client.Get(url)
		if err != nil {
			return err
		}
		defer func() { _ = response.Body.Close() }()
		if body, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(body), text) {
			return fmt.Errorf("%s: %s, error %v", response.Status, body, err)
		}
		return nil
	})
}

func TestFrameworksHaveNoNetworkAndNoTelemetry(t *testing.T) {
	c := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1})
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0 {
			t.Errorf("the tests can use the interface %s", i.Name)
		}
	}
	c.wantOutput("True True\n", "run", "-n", "--", "python", "-c",
		"from huggingface_hub import constants as c; print(c.HF_HUB_OFFLINE, c.HF_HUB_DISABLE_TELEMETRY)")
}

func TestTheGuidesTorchrunNeedsNoOptions(t *testing.T) {
	c := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 4})
	c.AddHost("far", 8)
	d := c.recipeDesk(t, "ranks.py")
	d.write(".rc.yaml", "defaults: {sync: .}\n") // the guide assumes rc init; the host has the packages
	for _, text := range []string{"--gpus 4 -- torchrun", "--hosts 2"} {
		// Sixteen processes would only take longer than four.
		recipe := strings.Replace(recipeWith(t, "docs/run/gpus.md", text), "--gpus 8", "--gpus 2", 1)
		if out := d.runRecipe(recipe); strings.Count(out, "mean of 4 ranks: 1.5") != 4 {
			t.Errorf("%swant the same mean from four ranks:\n%s", recipe, out)
		}
	}
}

func TestTheGuidesCommandsTrainTheExample(t *testing.T) {
	for _, r := range []struct {
		name, page, text string
		jobs             int
	}{
		{"requeue", "long-trainings.md", "--requeue", 1},
		{"preemptible", "long-trainings.md", "--preemptible", 1},
		{"again", "long-trainings.md", "rc again", 2},
		{"keep", "long-trainings.md", "--keep", 1},
		{"values", "sweeps.md", "--each lr=", 2},
		{"table", "sweeps.md", "@runs.csv", 2},
	} {
		t.Run(r.name, func(t *testing.T) {
			d := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 2}).desk(t)
			copyExample(t, d.dir)
			d.write(".rc.yaml", "defaults: {sync: .}\n") // the host has the packages, and a fetch would use job IDs
			d.runRecipe(strings.Replace(recipeWith(t, "docs/run/"+r.page, r.text), "seed=0-2", "seed=2", 1))
			for i := range r.jobs {
				id := fmt.Sprint("j-", i+1)
				d.MustRC("wait", id)
				d.waitPrinted("accuracy", "logs", id)
			}
		})
	}
}

func TestTheGuidesTensorBoardShowsARunningJob(t *testing.T) {
	for _, r := range []struct{ name, page, address string }{
		{"fetched", "files.md", "localhost:6006"},
		{"forwarded", "shell.md", "127.0.0.1:16006"}, // the laptop and the host share their ports here
	} {
		t.Run(r.name, func(t *testing.T) {
			d := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1}).recipeDesk(t, "scalars.py")
			id := d.runRecipe("rc run --sync . --detach -- python train.py")
			d.waitJob(id, "running")
			here := strings.NewReplacer("j-12 6006", id+" 16006:6006", "j-12", id, "/data/runs", "runs")
			d.startRecipe(here.Replace(recipeWith(t, "docs/run/"+r.page, "tensorboard --logdir")))
			curve := "http://" + r.address + "/data/plugin/scalars/scalars?run=.&tag=loss&format=csv"
			d.waitServes(curve, ",0,10.0")
			d.MustRC("exec", "-n", id, "--", "touch", "next")
			d.waitServes(curve, ",1,9.0")
		})
	}
}

func TestTheGuidesJupyterRunsACellInTheProject(t *testing.T) {
	const address = "127.0.0.1:18888" // the laptop and the host share their ports here
	d := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1}).desk(t)
	d.write("model.py", "")
	start, forward, _ := strings.Cut(recipeWith(t, "docs/run/shell.md", "jupyter lab"), "\nrc forward")
	id, token, _ := strings.Cut(d.runRecipe(start+" --allow-root; echo $JUPYTER_TOKEN"), "\n")
	d.waitJob(id, "running")
	d.startRecipe("rc forward" + strings.Replace(forward, "j-48213 8888", id+" 18888:8888", 1))
	d.waitServes("http://"+address+"/lab?token="+token, "JupyterLab")
	cell := exec.Command(frameworks.Python(t), "testdata/recipes/cell.py", address, token, "import os; os.environ['RC_DEVICE']")
	if out, err := cell.CombinedOutput(); err != nil || !strings.Contains(string(out), "box:gpu0") {
		t.Errorf("want the job's device from the cell: %v\n%s", err, out)
	}
}

func TestTheGuidesLightningKeepsItsBestModelAtAnotherPath(t *testing.T) {
	d := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1}).recipeDesk(t, "best.py")
	d.write("recipe.py", recipeWith(t, "docs/reference/files.md", "ModelCheckpoint"))
	d.runRecipe("rc run --sync . -- python train.py 2")
	const want = "started at epoch 2 and the best is out/epoch=1-step=2.ckpt"
	if out := d.runRecipe("rc again j-1 --resume -- python train.py 4"); !strings.HasSuffix(out, want) {
		t.Errorf("want %q at the end of:\n%s", want, out)
	}
}
