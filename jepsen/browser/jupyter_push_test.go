package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
)

const reloadingNotebook = `{"nbformat": 4, "nbformat_minor": 4,
"metadata": {"kernelspec": {"name": "python3", "display_name": "Python 3", "language": "python"}},
"cells": [{"cell_type": "code", "metadata": {}, "execution_count": null, "outputs": [],
  "source": "%load_ext autoreload\n%autoreload 2\nimport model\nprint('version', model.version())"}]}`

func TestJupyterLabReloadsPushedModules(t *testing.T) {
	findBrowser(t)
	lab, err := exec.LookPath("jupyter-lab")
	if err != nil {
		t.Skip("JupyterLab is not installed; run: pip install jupyterlab")
	}
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 1, OneFileSystem: true})
	project := c.SharedDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(project, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	const module = "def version(): return %d\n"
	write("model.py", fmt.Sprintf(module, 0))
	write("work.ipynb", reloadingNotebook)
	c.MustRC("service", "set", "lab", "--sync", project, "--mirror", "--ready", "/api", "--env", "JUPYTER_TOKEN="+jupyterToken, "--env", "HOME="+c.SharedDir(),
		"--", lab, "--no-browser", "--ip", "127.0.0.1", "--port", "{port}", "--allow-root", "--expose-app-in-browser",
		"--LabApp.news_url=None", "--LabApp.extension_manager=readonly", "--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate")
	access := forwardService(t, c, "lab")

	b := open(t, access.URL)
	b.expectErrors(true) // Jupyter requests files that do not exist
	b.do(chromedp.Navigate(access.Address), chromedp.Navigate(access.URL+"/lab/tree/work.ipynb?token="+jupyterToken))
	b.waitsFor("the notebook", `!!document.querySelector(".jp-InputPrompt") && !document.querySelector("#jupyterlab-splash")`)
	b.do(chromedp.MouseClickXY(700, 500)) // below the cell; commands apply to the focused widget
	b.waitsFor("the kernel", `jupyterapp.shell.currentWidget?.sessionContext?.session?.kernel?.connectionStatus === "connected"`)
	run := func(command string) {
		b.waitsFor(command, fmt.Sprintf(`(window.done = false, jupyterapp.commands.execute(%q).then(() => window.done = true), true)`, command))
		b.waitsFor("the end of "+command, `window.done`)
	}
	run("notebook:run-all-cells")
	b.waits("the submitted module", "body", "version 0")
	for version := 1; version <= 2; version++ {
		want := fmt.Sprint("version ", version)
		write("model.py", fmt.Sprintf(module, version))
		c.MustRC("push", "lab", project)
		run("notebook:run-all-cells")
		b.waits("the pushed module", "body", want)
		run("docmanager:save")
		if report := c.MustRC("fetch", "lab", "-o", "json"); strings.Contains(report, "model.py") {
			t.Errorf("the pushed module was fetched: %s", report)
		}
		if saved, err := os.ReadFile(filepath.Join(project, "work.ipynb")); err != nil || !strings.Contains(string(saved), want) {
			t.Fatalf("want %q in the local notebook: %v\n%s", want, err, saved)
		}
	}
	if *screenshots != "" {
		b.picture("jupyterlab", chromedp.CaptureScreenshot(), nil)
	}
}
