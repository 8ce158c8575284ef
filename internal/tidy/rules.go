package tidy

import "rcd/internal/text/slashpath"

// maxLines is the maximum length of a Go file, including tests.
const maxLines = 800

// layers contains the layer of each package. A package and its tests import only from lower layers.
// Every package must be listed here or in beside.
var layers = map[string]int{
	"cmd/rc":                       12,
	"cmd/rc/internal/admin":        6,
	"cmd/rc/internal/array":        7,
	"cmd/rc/internal/cp":           9,
	"cmd/rc/internal/debug":        6,
	"cmd/rc/internal/describe":     6,
	"cmd/rc/internal/diagnosis":    9,
	"cmd/rc/internal/diff":         9,
	"cmd/rc/internal/fetch":        9,
	"cmd/rc/internal/files":        7,
	"cmd/rc/internal/forward":      7,
	"cmd/rc/internal/help":         5,
	"cmd/rc/internal/job":          8,
	"cmd/rc/internal/mcp":          11,
	"cmd/rc/internal/project":      7,
	"cmd/rc/internal/slurm":        11,
	"cmd/rc/internal/slurm/layout": 0,
	"cmd/rc/internal/slurm/runner": 6,
	"cmd/rc/internal/ssh":          7,
	"cmd/rc/internal/stored":       5,
	"cmd/rc/internal/ui":           6,
	"cmd/rc/internal/volume":       10,

	"cmd/rc/internal/cli/config":    6,
	"cmd/rc/internal/cli/failure":   5,
	"cmd/rc/internal/cli/foreign":   1,
	"cmd/rc/internal/cli/human":     2,
	"cmd/rc/internal/cli/joboption": 6,
	"cmd/rc/internal/cli/table":     5,
	"cmd/rc/internal/cli/term":      4,

	"cmd/rc/internal/local/envfile":      1,
	"cmd/rc/internal/local/fetchplan":    5,
	"cmd/rc/internal/local/ledger":       7,
	"cmd/rc/internal/local/localchanges": 3,
	"cmd/rc/internal/local/localpath":    0,
	"cmd/rc/internal/local/mirror":       4,
	"cmd/rc/internal/local/python":       3,
	"cmd/rc/internal/local/staging":      6,
	"cmd/rc/internal/local/venv":         1,
	"cmd/rc/internal/local/volumeentry":  6,
	"cmd/rc/internal/local/volumestate":  2,

	"cmd/rcd":                      10,
	"cmd/rcd/internal/cuda":        3,
	"cmd/rcd/internal/dev":         7,
	"cmd/rcd/internal/doctor":      7,
	"cmd/rcd/internal/firstformat": 8,
	"cmd/rcd/internal/sdnotify":    1,
	"cmd/rcd/internal/setup":       9,

	"controller":              8,
	"controller/api":          6,
	"controller/api/audit":    4,
	"controller/api/auth":     4,
	"controller/api/catalog":  2,
	"controller/api/eventlog": 4,
	"controller/api/gateway":  4,
	"controller/api/journal":  4,
	"controller/api/logtext":  5,
	"controller/api/peer":     5,
	"controller/bundling":     7,
	"controller/copies":       4,
	"controller/copying":      7,
	"controller/diskcause":    3,
	"controller/idtoken":      7,
	"controller/offline":      7,
	"controller/turns":        0,
	"controller/web":          6,
	"controller/webhook":      7,

	"agent":              6,
	"agent/config":       4,
	"agent/container":    2,
	"agent/devlock":      2,
	"agent/disks":        5,
	"agent/enginehealth": 5,
	"agent/facts":        4,
	"agent/fileserver":   4,
	"agent/gpu":          3,
	"agent/inventory":    4,
	"agent/mounttable":   1,
	"agent/orders":       4,
	"agent/peruser":      2,
	"agent/probe":        2,
	"agent/proc":         2,
	"agent/rcd-shim":     10,
	"agent/record":       2,
	"agent/retention":    5,
	"agent/samepath":     2,
	"agent/script":       3,
	"agent/serving":      4,
	"agent/setupenv":     2,
	"agent/shim":         3,
	"agent/spool":        2,
	"agent/state":        3,
	"agent/streams":      5,
	"agent/systemd":      1,
	"agent/tempdir":      3,
	"agent/transfer":     5,
	"agent/tunnel":       3,
	"agent/witness":      1,
	"agent/workdir":      4,

	"client":           4,
	"deploy/systemd":   0,
	"filecopy":         2,
	"fsm":              3,
	"fsm/command":      2,
	"model":            1,
	"model/selector":   1,
	"raftnode":         4,
	"raftnode/inspect": 4,
	"relay":            3,
	"relay/session":    3,
	"scheduler":        2,
	"wire":             2,
	"wire/errorlog":    3,

	"internal/auth/adminkey": 3,
	"internal/auth/credfile": 1,
	"internal/auth/jobtoken": 0,
	"internal/auth/login":    3,
	"internal/auth/mask":     0,
	"internal/auth/signin":   3,
	"internal/auth/sshkey":   1,

	"internal/disk/ages":     2,
	"internal/disk/durable":  0,
	"internal/disk/filelock": 0,
	"internal/disk/nospace":  0,
	"internal/disk/room":     1,

	"internal/files/bundle":            2,
	"internal/files/bundle/pack":       3,
	"internal/files/bundle/resultfs":   4,
	"internal/files/bundle/resultlist": 3,
	"internal/files/bundle/store":      3,
	"internal/files/bundle/unpack":     3,
	"internal/files/checkpoint":        0,
	"internal/files/edits":             2,
	"internal/files/filename":          0,
	"internal/files/gitdir":            0,
	"internal/files/manifest":          1,
	"internal/files/pathorder":         0,
	"internal/files/rankcopy":          0,
	"internal/files/volumedir":         1,
	"internal/files/worktree":          1,

	"internal/jobenv/condameta":   0,
	"internal/jobenv/hostenv":     0,
	"internal/jobenv/jaxalloc":    1,
	"internal/jobenv/lastline":    0,
	"internal/jobenv/packagelist": 0,
	"internal/jobenv/pipformat":   0,
	"internal/jobenv/script":      0,
	"internal/jobenv/torchalloc":  0,

	"internal/net/backlog":    1,
	"internal/net/compress":   1,
	"internal/net/dial":       2,
	"internal/net/httpstream": 1,
	"internal/net/localsock":  1,
	"internal/net/mux":        2,
	"internal/net/overload":   0,
	"internal/net/pki":        1,
	"internal/net/progress":   0,
	"internal/net/socket":     1,

	"internal/text/gpumodel":  1,
	"internal/text/nearest":   1,
	"internal/text/oldtext":   3,
	"internal/text/slashpath": 0,
	"internal/text/steps":     2,
	"internal/text/suggest":   1,
	"internal/text/textfile":  0,
	"internal/text/textfmt":   0,
	"internal/text/typed":     0,
	"internal/text/typedflag": 1,
	"internal/text/yamlconf":  2,

	"internal/clock":           1,
	"internal/codec":           0,
	"internal/defect":          1,
	"internal/defect/slowdisk": 1,
	"internal/fair":            0,
	"internal/ident":           1,
	"internal/metrics":         1,
	"internal/sorted":          0,
	"internal/testing/await":   1,
	"internal/version":         0,
}

// groups contains chains of directories. No package imports from a directory that is later in a
// chain than its own.
var groups = [][]string{
	{"internal/text", "internal/jobenv", "internal/disk", "internal/net", "internal/auth", "internal/files"},
	{"cmd/rc/internal/cli", "cmd/rc/internal/local", "cmd/rc/internal"},
}

// beside contains packages outside the layers, including their subpackages. Only tests can
// import them. They can import anything, except that those in internal/ must stay within it.
var beside = []string{"docs", "deploy/monitoring", "jepsen", "bench", "internal/tidy", "scripts", "internal/testing"}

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
	"github.com/hashicorp/yamux":               {"relay/session"},
	"github.com/NVIDIA/go-nvml":                {"agent/probe"},
	"github.com/cilium/ebpf":                   {testsOnly},
	"github.com/alecthomas/kong":               {"cmd/rc", "cmd/rc/internal/help", "cmd/rcd", "internal/text/typedflag"},
	"github.com/fxamacker/cbor/v2":             {"internal/codec"},
	"github.com/klauspost/compress":            {"internal/net/compress"},
	"github.com/tidwall/btree":                 {"internal/sorted"},
	"golang.org/x/sync":                        {"controller/api", "controller/api/gateway", "cmd/rc/internal/fetch", "cmd/rc/internal/files", "cmd/rc/internal/volume", "cmd/rc/internal/slurm/runner", "controller", "controller/bundling", "internal/files/bundle/unpack", "agent/workdir", "raftnode"},
	"github.com/google/uuid":                   {"internal/ident"},
	"github.com/git-pkgs/gitignore":            {"internal/files/worktree"},
	"github.com/pelletier/go-toml/v2":          {"cmd/rc/internal/local/python", "cmd/rc/internal/diagnosis"},
	"github.com/goccy/go-yaml":                 {"internal/text/yamlconf"},
	"golang.org/x/sys":                         {anyone},
	"golang.org/x/term":                        {"cmd/rc/internal/cli/term"},
	"github.com/buildkite/terminal-to-html/v3": {"controller/web"},
	"golang.org/x/text":                        {"internal/files/filename", "internal/text/textfile"},
	"golang.org/x/oauth2":                      {"internal/auth/signin", "controller/idtoken"},
	"github.com/coreos/go-oidc/v3":             {"controller/idtoken"},
	"github.com/zitadel/oidc/v3":               {testsOnly},
	"golang.org/x/image":                       {"cmd/rc/internal/mcp"},
	"golang.org/x/net":                         {"controller/web"},
	"pgregory.net/rapid":                       {testsOnly},
	"github.com/rogpeppe/go-internal":          {"cmd/rc/internal/diff", testsOnly},
	"github.com/anishathalye/porcupine":        {testsOnly},

	"github.com/modelcontextprotocol/go-sdk": {"cmd/rc/internal/mcp"},
	"github.com/prometheus/client_golang":    {"internal/metrics"},
}

// pure contains the packages of the replicated state machine. Only their own source is checked, not
// that of their imports.
var pure = []string{"fsm", "fsm/command", "scheduler", "model", "model/selector",
	"internal/text/slashpath", "internal/text/steps", "internal/text/suggest", "internal/text/textfmt", "internal/text/typed",
	"internal/fair", "internal/sorted", "internal/auth/jobtoken"}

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

// isBeside reports whether the package is outside the layers.
func isBeside(path string) bool {
	for _, root := range beside {
		if slashpath.Within(path, root) {
			return true
		}
	}
	return false
}
