package released

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// edited is the commit of which the tests change copies. Edits of the working tree would have to
// follow each move of its code.
const edited = "c91ab6102e0704200f27b5d5f288c2a0e051864f"

// edit changes the tree in a directory.
type edit func(dir string) error

// replace replaces all occurrences of a text in a file.
func replace(file, before, after string) edit {
	return func(dir string) error {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			return err
		}
		if !strings.Contains(string(text), before) {
			return fmt.Errorf("%s does not contain %q", file, before)
		}
		return create(file, strings.ReplaceAll(string(text), before, after))(dir)
	}
}

func create(file, text string) edit {
	return func(dir string) error {
		path := filepath.Join(dir, file)
		return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
	}
}

func move(from, to string) edit {
	return func(dir string) error { return os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)) }
}

func together(edits ...edit) edit {
	return func(dir string) (err error) {
		for _, e := range edits {
			err = errors.Join(err, e(dir))
		}
		return err
	}
}

// change is an edit, and a line that the check must report.
type change struct {
	edit edit
	line string
}

// moveCheck moves the type Check of controller/offline to an internal package, and leaves an alias.
var moveCheck = together(
	create("controller/internal/moved/moved.go", "package moved\ntype Check struct {\n"+
		"File string `json:\"file\"`; OK bool `json:\"ok\"`; Detail string `json:\"detail\"`; Next string `json:\"next\"`}"),
	create("controller/offline/alias.go", "package offline\nimport \"rcd/controller/internal/moved\"\ntype Check = moved.Check"),
	replace("controller/offline/verify.go", "type Check struct", "type _ struct"),
)

// removals must be reported. Generated documents are edited in place of the code that they follow.
var removals = []change{
	{replace("cmd/rc/main.go", "whoamiCmd   `", "whoamiCmd `name:\"who\" "), "verb of rc is gone: rc whoami"},
	{replace("cmd/rcd/main.go", "Secrets secretsCmd", "Keys secretsCmd"), "verb of rcd is gone: rcd secrets"},
	{replace("cmd/rcd/main.go", `case "sshd"`, `case "ssh"`), "verb of rcd is gone: rcd sshd"},
	{replace("cmd/rc/devices.go", `name:"json" hidden:""`, `kong:"-"`), "flag of rc is gone: rc devices --json"},
	{replace("cmd/rc/usage.go", `short:"o" `, ""), "flag of rc is gone: rc usage -o VALUE"},
	{replace("cmd/rc/wait.go", `enum:"scheduled,done"`, `enum:"done"`), "flag of rc is gone: rc wait --for=scheduled"},
	{replace("cmd/rc/completion.go", `arg:"" enum`, `required:"" enum`), "flag of rc is gone: rc completion argument 1 VALUE"},
	{replace("cmd/rcd/serve.go", `name:"webhook-url"`, `name:"hook"`), "flag of rcd is gone: rcd serve --webhook-url VALUE"},
	{replace("cmd/rcd/serve.go", `env:"RC_TOKENS" `, ""), "flag of rcd is gone: rcd serve --tokens from $RC_TOKENS"},
	{replace("cmd/rc/flags.go", `env("RC_NOTIFY")`, `env("RC_MENTION")`), "variable of rc is gone: RC_NOTIFY"},
	{replace("agent/config/credentials.go", `Getenv("RC_TOKEN")`, `Getenv("RC_KEY")`), "variable of the agent is gone: RC_TOKEN"},
	{replace("docs/reference/controller-yaml.md", "| `RCD_JOIN` |", "| |"), "variable of the controller is gone: RCD_JOIN"},
	{replace("cmd/rc/exit.go", "= 75", "= 76"), "exit code of rc is gone: 75"},
	{together(
		replace("cmd/rcd/main.go", "return 2", "return 1"),
		replace("cmd/rcd/config.go", "exitCode(2)", "exitCode(1)"),
		replace("cmd/rcd/config.go", "code = 2", "code = 1"),
	), "exit code of rcd is gone: 2"},
	{replace("docs/openapi.json", `"/v1/hosts/{id}/undrain"`, `"/v1/hosts/{id}/resume"`), "route is gone: POST /v1/hosts/{}/undrain"},
	{replace("docs/openapi.json", `"QuotaRequest": {`, `"QuotaOrder": {`), "name in OpenAPI is gone: schema QuotaRequest"},
	{replace("docs/openapi.json", `"name": "cursor"`, `"name": "page"`), "route is gone: GET /v1/jobs query cursor (string)"},
	{replace("agent/metrics.go", `"GET /metrics"`, `"GET /stats"`), "route of the agent is gone: GET /metrics"},
	{replace("docs/openapi.json", `"program_missing"`, `"missing"`), "JSON field of the API is gone: GET /v1/jobs response .jobs[].program_missing (boolean)"},
	{replace("docs/openapi.json", "\"retries\": {\n      \"type\": \"integer\"", `"retries": {"type": "string"`), "JSON field of the API is gone: POST /v1/jobs request .retries (integer)"},
	{replace("wire/webhook.go", `json:"text"`, `json:"-"`), "JSON field of a type is gone: rcd/wire.Webhook .text (string)"},
	{replace("cmd/rc/jobs.go", `json:"queue_place,`, `json:"place,`), "JSON field of rc is gone: rc ps .queue_place (integer)"},
	{replace("cmd/rc/failure.go", `json:"retry_after"`, `json:"retry_after,string"`), "JSON field of rc is gone: rc .retry_after (integer)"},
	{replace("cmd/rc/stale.go", `"age_ms":`, `"age":`), "JSON field of rc is gone: rc .age_ms (%d)"},
	{replace("cmd/rcd/agent.go", `json:"drained"`, `json:"done"`), "JSON field of rcd is gone: rcd agent drain .drained (boolean)"},
	{replace("docs/reference/controller-yaml.md", "| `backup_keep` |", "| `keep` |"), "key of controller.yaml is gone: backup_keep"},
	{replace("agent/script/hooks.go", `yaml:"timeout"`, `yaml:"limit"`), "key of agent.yaml is gone: devices[].timeout"},
	{replace("cmd/rc/config.go", `yaml:"submitter"`, `yaml:"user"`), "key of the configuration of rc is gone: contexts.*.submitter"},
	{replace("docs/reference/settings.md", "| `aging_ms` |", "| `aging` |"), "setting is gone: aging_ms"},
	{replace("agent/env.go", "env[submitterEnv] = start.Submitter", ""), "variable of a job is gone: RC_SUBMITTER"}, // scripts keep it
	{replace("agent/master.go", `"PET_"`, `"TORCH_"`), "variable of a job is gone: PET_*"},
	{replace("agent/scripts.go", "env[proc.JobIDName] = s.Holder.Job", ""), "variable of a script is gone: RC_JOB_ID"}, // jobs keep it
	{replace("cmd/rc/hold.go", `, "RC_DEVICE="+h.job.DeviceID`, ""), "variable that rc sets is gone: RC_DEVICE"},
	{replace("controller/metrics.go", `"rc_leases"`, `"rc_live_leases"`), "metric is gone: rc_leases"},
	{replace("agent/metrics.go", `result.", "phase"`, `result."`), "metric is gone: rc_agent_jobs{phase}"},
	{replace("cmd/rc/mcp_sdk.go", `t, "preview"`, `t, "explain"`), "MCP tool is gone: preview"},
	{replace("cmd/rc/mcp.go", `json:"wait,`, `json:"seconds,`), "MCP tool is gone: run argument .wait (integer)"},
	{replace("web/web.go", "func Stylesheet() string", "func Stylesheet(...string) string"), "Go API of rcd/web: Stylesheet: changed from func() string to func(...string) string"},
	{together(
		move("agent/tunnel", "agent/pipe"),
		replace("cmd/rcd/main.go", "rcd/agent/tunnel", "rcd/agent/pipe"),
	), "Go package is gone: rcd/agent/tunnel"},
	{together(
		replace("api/backend.go", "type Internal interface {", "type Internal interface {\nStop()"),
		create("controller/stop.go", "package controller\nfunc (*Controller) Stop() {}"),
	), "Go API of rcd/api: Internal.Stop: added"},
	{together(
		moveCheck,
		replace("controller/internal/moved/moved.go", "OK bool", "OK Flag"),
		create("controller/internal/moved/flag.go", "package moved\ntype Flag bool"),
	), "Go API of rcd/controller/offline: Check has lost its field OK bool"},
}

// additions must pass. Their lines are reported if the trees are exchanged, which shows that they were
// seen, and covers forms that the edited commit does not have.
var additions = []change{
	{replace("cmd/rc/main.go", "whoamiCmd   `", "whoamiCmd `aliases:\"id\" "), "verb of rc is gone: rc id"},
	{replace("cmd/rc/devices.go", `name:"json"`, `name:"json" aliases:"raw"`), "flag of rc is gone: rc devices --raw"},
	{replace("cmd/rc/devices.go", `hidden:""`, `hidden:"" negatable:""`), "flag of rc is gone: rc devices --json, negated"},
	{replace("cmd/rc/jobs.go", "type psJob struct {", "type psJob struct {\nNew bool"), "JSON field of rc is gone: rc ps .New (boolean)"},
	{create("cmd/rc/internal/tools/tools.go", `package tools
		import ("context"; "github.com/modelcontextprotocol/go-sdk/mcp")
		func Add(s *mcp.Server) {
			mcp.AddTool(s, &mcp.Tool{Description: "Copy files.", Name: "copy"},
				func(context.Context, *mcp.CallToolRequest, struct{ From string }) (*mcp.CallToolResult, any, error) { return nil, nil, nil })
		}`), "MCP tool is gone: copy argument .From (string)"},
	{create("extra/extra.go", "package extra"), "Go package is gone: rcd/extra"},
	{create("api/second.go", "package api\ntype Stopper interface{ Stop() }"), "Go API of rcd/api: Stopper: removed"},
}

// moves change no name that a program uses. Only the first two need excuses.
var moves = together(
	moveCheck,
	replace("wire/agent.go", "AgentProtocol    = 3", "AgentProtocol = 4"),
	move("cmd/rc/mcp_sdk.go", "cmd/rc/server.go"),
	move("docs/reference/settings.md", "docs/reference/2.md"),
	replace("cmd/rcd/config.go", "checkedFile", "fileReport"),
	create("cmd/rc/internal/shared/shared.go", "package shared\ntype Stale struct{ Stale bool }"),
	create("cmd/rc/alias.go", "package main\nimport (_ \"rcd/cmd/rc/internal/tools\"; \"rcd/cmd/rc/internal/shared\")\ntype staleFlag = shared.Stale"),
	replace("cmd/rc/stale.go", "type staleFlag struct", "type _ struct"),
	create("controller/internal/moved/metrics.go", "package moved\nimport \"rcd/internal/metrics\"\nvar Leases = metrics.Gauge(\"rc_leases\", \"\")"),
	replace("controller/metrics.go", `metrics.Gauge("rc_leases", "Live leases.")`, "moved.Leases"),
	replace("controller/metrics.go", "import (", `import ("rcd/controller/internal/moved"`),
	move("jepsen/hangfs", "jepsen/stuckfs"),
)

const excusesOfMoves = `
Go API of rcd/controller/offline: Check: changed from Check to rcd/controller/internal/moved.Check # an alias
Go API of rcd/controller/offline: Verify: changed from func(string) ([]Check, error) to func(string) ([]Check, error) # the same
Go API of rcd/wire: AgentProtocol: value changed from 3 to 4 # a version
`

func TestEditedCopiesOfARelease(t *testing.T) {
	released := checkout(t, edited)
	t.Run("a removal of each kind is reported", func(t *testing.T) {
		wantReported(t, released, checkout(t, edited, editsOf(removals)), removals)
		for _, k := range kinds {
			if !slices.ContainsFunc(removals, func(c change) bool { return strings.HasPrefix(c.line, k.name+" is gone: ") }) {
				t.Errorf("no edit removes a %s; add one to removals", k.name)
			}
		}
	})
	t.Run("additions pass and moves can be excused", func(t *testing.T) {
		current := checkout(t, edited, editsOf(additions), moves)
		breaks, err := compare(released, current)
		must(t, err)
		excuses, err := parseExcuses(excusesOfMoves)
		must(t, err)
		must(t, verdict(excusesFile, map[string][]string{edited: breaks}, excuses))
		wantReported(t, current, released, additions)
	})
}

func editsOf(changes []change) edit {
	var all []edit
	for _, c := range changes {
		all = append(all, c.edit)
	}
	return together(all...)
}

func wantReported(t *testing.T, released, current *tree, changes []change) {
	t.Helper()
	breaks, err := compare(released, current)
	must(t, err)
	for _, c := range changes {
		if !slices.Contains(breaks, c.line) {
			t.Errorf("not reported: %s", c.line)
		}
	}
	if t.Failed() {
		t.Logf("reported:\n%s", strings.Join(breaks, "\n"))
	}
}
