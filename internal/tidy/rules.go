package tidy

import "strings"

// maxLines is the maximum length of a Go file, including tests.
const maxLines = 800

// layers contains the layer of each package. A package and its tests import only from lower layers.
// Every package must be listed here or in beside.
var layers = map[string]int{
	"cmd/rcd": 10, "cmd/rc": 12, "agent/internal/rcd-shim": 10,
	"cmd/rc/internal/mcp": 11, "cmd/rc/internal/volume": 10, "cmd/rc/internal/slurm": 11, "cmd/rcd/internal/setup": 9,
	"controller": 8, "cmd/rc/internal/project": 7, "cmd/rc/internal/fetch": 9, "cmd/rc/internal/diff": 9, "cmd/rc/internal/diagnosis": 9, "cmd/rcd/internal/firstformat": 8,
	"controller/internal/webhook": 7, "controller/internal/idtoken": 7, "controller/internal/copying": 7, "controller/offline": 7, "cmd/rcd/internal/dev": 7, "cmd/rcd/internal/doctor": 7,
	"cmd/rc/internal/mirror": 4, "cmd/rc/internal/fetchplan": 5, "cmd/rc/internal/job": 8, "cmd/rc/internal/forward": 7, "cmd/rc/internal/files": 7, "cmd/rc/internal/array": 7,
	"cmd/rc/internal/slurm/runner": 6, "cmd/rc/internal/admin": 6, "cmd/rc/internal/debug": 6, "cmd/rc/internal/ui": 6,
	"api": 6, "agent": 6, "web": 6, "cmd/rc/internal/ssh": 7, "cmd/rc/internal/describe": 6, "cmd/rc/internal/config": 6,
	"api/internal/peer": 5, "cmd/rc/internal/failure": 5, "cmd/rc/internal/table": 5, "cmd/rc/internal/help": 5,
	"agent/internal/disks": 5, "agent/internal/enginehealth": 5, "agent/internal/fileserver": 4, "agent/internal/inventory": 4, "agent/internal/retention": 5, "agent/internal/streams": 5, "agent/internal/transfer": 5,
	"api/internal/auth": 4, "api/internal/gateway": 4, "api/internal/eventlog": 4, "api/internal/audit": 4, "api/internal/journal": 4, "cmd/rc/internal/term": 4, "cmd/rc/internal/stored": 5, "internal/bundle/resultfs": 4,
	"agent/facts": 4, "agent/orders": 4, "agent/config": 4, "raftnode": 4, "raftnode/inspect": 4, "client": 4, "controller/copies": 4,
	"internal/login": 3, "internal/signin": 3, "internal/oldtext": 3, "internal/adminkey": 3, "fsm": 3, "session": 3, "relay": 3, "agent/shim": 3, "agent/script": 3, "agent/gpu": 3, "agent/state": 3, "agent/tunnel": 3, "cmd/rcd/internal/cuda": 3,
	"cmd/rc/internal/human": 2, "cmd/rc/internal/volumestate": 2, "internal/mux": 2, "internal/dial": 2, "internal/yamlconf": 2, "filecopy": 2, "fsm/command": 2, "scheduler": 2, "wire": 2, "agent/record": 2, "agent/probe": 2, "agent/proc": 2, "agent/spool": 2, "agent/devlock": 2, "agent/container": 2, "agent/internal/peruser": 2,
	"api/internal/catalog": 2, "internal/gpumodel": 1,
	"cmd/rc/internal/submit": 10, "cmd/rc/internal/joboption": 6, "cmd/rc/internal/cp": 9, "cmd/rc/internal/volumeentry": 6, "cmd/rc/internal/realpath": 0,
	"internal/nospace": 0, "internal/packagelist": 0, "cmd/rc/internal/localpath": 0, "cmd/rc/internal/venv": 1, "cmd/rc/internal/python": 3,
	"cmd/rc/internal/localchanges": 3, "internal/manifest": 1, "internal/condameta": 0,
	"model": 1, "model/selector": 1, "internal/compress": 1,
	"internal/ages": 2, "internal/codec": 0, "internal/clock": 1, "internal/durable": 0, "internal/volumedir": 1, "internal/ident": 1, "internal/nearest": 1,
	"internal/sdnotify": 1, "internal/systemd": 1, "internal/backlog": 1, "internal/pki": 1, "internal/localsock": 1, "internal/httpstream": 1, "internal/sshkey": 1, "internal/metrics": 1, "internal/defect": 1, "internal/defect/slowdisk": 1, "internal/socket": 1, "internal/await": 1, "internal/witness": 1, "internal/typedflag": 1, "cmd/rc/internal/foreign": 1, "cmd/rc/internal/envfile": 1, "internal/filelock": 0,
	"internal/worktree": 1, "internal/room": 1, "internal/edits": 2, "agent/internal/workdir": 4, "agent/internal/serving": 4, "internal/bundle": 2, "internal/setupenv": 2, "agent/internal/samepath": 2, "agent/internal/tempdir": 3, "agent/internal/mounttable": 1, "internal/bundle/pack": 3, "internal/bundle/resultlist": 3, "internal/bundle/store": 3, "internal/bundle/unpack": 3, "controller/internal/bundling": 7,
	"cmd/rc/internal/slurm/layout": 0, "cmd/rc/internal/checkpoint": 0, "internal/rankcopy": 0, "internal/pathorder": 0, "internal/gitdir": 0, "internal/filename": 0, "internal/textfmt": 0, "internal/typed": 0, "internal/textfile": 0, "internal/script": 0, "internal/fair": 0, "internal/turns": 0, "internal/sorted": 0, "internal/hostenv": 0, "internal/jobtoken": 0, "internal/mask": 0, "internal/progress": 0, "internal/overload": 0, "internal/lastline": 0, "internal/version": 0, "deploy/systemd": 0,
}

// beside contains packages outside the layers, including their subpackages. Only tests can
// import them. They can import anything, except that those in internal/ must stay within it.
var beside = []string{"docs", "deploy/monitoring", "jepsen", "bench", "internal/tidy", "scripts",
	"internal/base", "internal/exe", "internal/testing"}

// anyone and testsOnly are values of owners that stand for all packages.
const (
	anyone    = "*"
	testsOnly = "tests"
)

// owners contains the packages that can import each third-party module, so that a module can be
// replaced in one place.
var owners = map[string][]string{
	"github.com/hashicorp/raft":                {"raftnode", "raftnode/inspect"},
	"github.com/hashicorp/raft-boltdb/v2":      {"raftnode", "raftnode/inspect"},
	"github.com/hashicorp/memberlist":          {"raftnode"},
	"github.com/hashicorp/go-hclog":            {"raftnode", "raftnode/inspect"},
	"go.etcd.io/bbolt":                         {"raftnode", "raftnode/inspect"},
	"github.com/hashicorp/yamux":               {"session"},
	"github.com/NVIDIA/go-nvml":                {"agent/probe"},
	"github.com/cilium/ebpf":                   {testsOnly},
	"github.com/alecthomas/kong":               {"cmd/rc", "cmd/rc/internal/help", "cmd/rcd", "internal/typedflag"},
	"github.com/fxamacker/cbor/v2":             {"internal/codec"},
	"github.com/klauspost/compress":            {"internal/compress"},
	"github.com/tidwall/btree":                 {"internal/sorted"},
	"golang.org/x/sync":                        {"api", "api/internal/gateway", "cmd/rc/internal/fetch", "cmd/rc/internal/files", "cmd/rc/internal/volume", "cmd/rc/internal/slurm/runner", "controller", "controller/internal/bundling", "internal/bundle/unpack", "agent/internal/workdir", "raftnode"},
	"github.com/google/uuid":                   {"internal/ident"},
	"github.com/git-pkgs/gitignore":            {"internal/worktree"},
	"github.com/pelletier/go-toml/v2":          {"cmd/rc/internal/python", "cmd/rc/internal/diagnosis"},
	"github.com/goccy/go-yaml":                 {"internal/yamlconf"},
	"golang.org/x/sys":                         {anyone},
	"golang.org/x/term":                        {"cmd/rc/internal/term"},
	"github.com/buildkite/terminal-to-html/v3": {"web"},
	"golang.org/x/text":                        {"internal/filename", "internal/textfile"},
	"golang.org/x/oauth2":                      {"internal/signin", "controller/internal/idtoken"},
	"github.com/coreos/go-oidc/v3":             {"controller/internal/idtoken"},
	"github.com/zitadel/oidc/v3":               {testsOnly},
	"golang.org/x/image":                       {"cmd/rc/internal/mcp"},
	"golang.org/x/net":                         {"web"},
	"pgregory.net/rapid":                       {testsOnly},
	"github.com/rogpeppe/go-internal":          {"cmd/rc/internal/diff", testsOnly},
	"github.com/anishathalye/porcupine":        {testsOnly},

	"github.com/modelcontextprotocol/go-sdk": {"cmd/rc/internal/mcp"},
	"github.com/prometheus/client_golang":    {"internal/metrics"},
}

// pure contains the packages of the replicated state machine. Only their own source is checked, not
// that of their imports.
var pure = []string{"fsm", "fsm/command", "scheduler", "model", "model/selector",
	"internal/textfmt", "internal/typed", "internal/fair", "internal/sorted", "internal/jobtoken"}

// displayFiles are the prefixes of the files of fsm that only explain the state.
var displayFiles = []string{"explain", "forecast", "listing", "survey", "why"}

// impureImports are packages, including their subpackages, that give access to a clock, randomness,
// I/O or the environment. reflect and unsafe can bypass the other rules.
var impureImports = []string{
	"crypto/rand", "log", "math/rand", "net", "os", "reflect", "syscall", "unsafe",
	"rcd/internal/clock", "rcd/internal/ident",
}

// impureTime are the functions of package time that read the clock, wait, or use the local time
// zone.
var impureTime = map[string]bool{
	"Now": true, "Since": true, "Until": true,
	"Sleep": true, "After": true, "AfterFunc": true, "NewTimer": true, "NewTicker": true, "Tick": true,
	"Local": true, "LoadLocation": true,
}

// below reports whether path is root or a path under it.
func below(path, root string) bool {
	return path == root || strings.HasPrefix(path, root+"/")
}

// isBeside reports whether the package is outside the layers.
func isBeside(path string) bool {
	for _, root := range beside {
		if below(path, root) {
			return true
		}
	}
	return false
}
