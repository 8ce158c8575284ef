package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/testing/frameworks"
)

func TestThePackageOpenAIChatsWithAModelAndShowsTheErrorsOfRc(t *testing.T) {
	c := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1})
	d, model := c.recipeDesk(t, "chat.py"), filepath.Join(frameworks.Dir(t), "..", "model")
	c.Share(model)
	d.runRecipe(strings.Replace(recipeWith(t, "docs/reference/services.md", "transformers serve"), "MODEL", model, 1))
	token := c.submit("token", "create", "--role", "caller", "--name", "bot", "--secret")
	says := func(key, want string) {
		t.Helper()
		out := d.runRecipe(recipeWith(t, "docs/reference/services.md", "all-ca.pem") +
			"OPENAI_BASE_URL=https://" + c.Nodes[0].Addr + "/s/chat/v1 OPENAI_API_KEY=" + key + " python train.py " + model)
		if !strings.Contains(out, want) {
			t.Errorf("got %q, want %q", out, want)
		}
	}
	says(token, "Paris")
	says("wrong", "401 - the token")
	c.MustRC("service", "stop", "chat")
	says(token, `503 - service "chat"`)
}

func TestAGeneratedClientHasEachRoute(t *testing.T) {
	d := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1}).desk(t)
	document := page(t, "docs/openapi.json")
	d.write("openapi.json", document)
	d.runRecipe("openapi-spec-validator openapi.json; openapi-python-client generate --path openapi.json --meta none --output-path generated >&2")
	routes, _ := filepath.Glob(filepath.Join(d.dir, "generated/api/default/[a-z]*.py"))
	if want := strings.Count(document, `"operationId"`); len(routes) != want {
		t.Errorf("the client has %d of %d routes", len(routes), want)
	}
	d.write("list.py", `import sys, generated
from generated.api.default import get_devices
print(get_devices.sync(client=generated.AuthenticatedClient(base_url=sys.argv[1], token=sys.argv[2]))[0].device.id)`)
	if out := d.runRecipe("python list.py " + d.Nodes[0].URL + " " + AdminToken); out != "box:gpu0" {
		t.Errorf("the first device is %q", out)
	}
}

func TestTheGuidesSnakemakeRunsWithItsExecutorForSlurm(t *testing.T) {
	c := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1, Slots: 1})
	d := c.desk(t)
	d.dir = c.shareHome()
	d.write("Snakefile", "rule train:\n    output: 'result'\n    resources: gpu=1\n    shell: 'echo $RC_DEVICE >{output}'\n")
	d.runRecipe("export HOME=$PWD PATH=$PWD/bin:$PATH; mkdir bin; rc slurm install bin\n" + recipeWith(t, "docs/coming-from-slurm.md", "--executor slurm"))
	if got, err := os.ReadFile(filepath.Join(d.dir, "result")); string(got) != "box:gpu0\n" {
		t.Errorf("the result is %q, %v", got, err)
	}
}

func TestRayAndJAXRunOnTwoHostsAndEndWithTheFirstRank(t *testing.T) {
	const reference = "docs/reference/resources.md"
	for name, command := range map[string]string{"ray": "bash ray.sh python", "jax": "-- python train.py"} {
		t.Run(name, func(t *testing.T) {
			c := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1})
			c.AddHost("far", 2)
			d := c.recipeDesk(t, "on_"+name+".py")
			d.write("ray.sh", page(t, "jepsen/e2e/testdata/recipes/ray_offline.sh")+recipeWith(t, reference, "ray start"))
			d.write("recipe.py", recipeWith(t, reference, "jax.distributed"))
			for _, code := range []string{"0", "3"} {
				out := d.runRecipe(strings.TrimSpace(recipeWith(t, reference, command)) + " " + code + " && echo exit 0 || echo exit $?")
				if !strings.Contains(out, "ranks [0, 1]") || !strings.HasSuffix(out, "exit "+code) {
					t.Errorf("want both ranks, and the exit code %s:\n%s", code, out)
				}
				c.WaitReady(2)
			}
		})
	}
}
