package e2e

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// paster is a user in a project, who pastes the commands that rc prints. The shell is zsh if it is installed.
type paster struct {
	t              *testing.T
	c              *Cluster
	dir            string
	env            []string
	stdout, stderr string // of the last command
}

func newPaster(t *testing.T) *paster {
	p := &paster{t: t, c: Start(t, bin, Options{Controllers: 1, Devices: 2}), dir: t.TempDir()}
	p.types(0, `git init -q "ann's project" && cd "ann's project" && mkdir 'exp 1' && echo old > code && echo '*.env' > .gitignore
		echo KEY=of-the-defaults > .env && echo KEY=of-the-profile > big.env
		echo '{defaults: {sync: ., env-file: .env, secret: KEY}, profiles: {big: {env-file: big.env}}}' > .rc.yaml`)
	p.dir = filepath.Join(p.dir, "ann's project", "exp 1")
	return p
}

// types runs a line, which must exit with a code.
func (p *paster) types(code int, line string) *paster {
	p.t.Helper()
	shell, err := exec.LookPath("zsh")
	if err != nil {
		shell = "sh"
	}
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(p.t.Context(), shell, "-c", `rc() { "$PROGRAM" "$@"; }; `+line)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, &stdout, &stderr
	cmd.Env = append(append(p.c.Env(AdminToken), "PROGRAM="+bin.RC), p.env...)
	err = cmd.Run()
	p.stdout, p.stderr = stdout.String(), stderr.String()
	p.t.Logf("$ %s\n%s%s", line, p.stderr, p.stdout)
	if cmd.ProcessState.ExitCode() != code {
		p.t.Fatalf("%v; want exit code %d", err, code)
	}
	return p
}

// advice returns what the last command has printed after a label, which is a regular expression.
func (p *paster) advice(label string) string {
	p.t.Helper()
	m := regexp.MustCompile(label + ` (.*)`).FindStringSubmatch(p.stderr)
	if m == nil {
		p.t.Fatalf("want a command after %q", label)
	}
	return m[1]
}

func (p *paster) prints(words string) {
	p.t.Helper()
	if got := strings.Join(strings.Fields(p.stdout), " "); got != words {
		p.t.Errorf("the output is %q, want %q", got, words)
	}
}

func TestPastedCommandsRepeatAJobWithItsTreeAndSecret(t *testing.T) {
	t.Parallel()
	p := newPaster(t)
	p.env = []string{"KEY=of-the-shell"}
	p.types(3, `rc run --as 'bo b' --profile big --keep 10m -- sh -c 'cat ../code >> "a log"; cat "a log"; echo ${KEY#of-the-}; exit 3'`)
	repeat := p.advice("Repeat:")
	p.types(1, `rc run --as 'bo b' --in j-1 -- cat 'a log'`)
	p.types(0, p.advice("use those files:")).prints("old")
	p.types(2, `rc again --as 'bo b' j-1 --resume --sync .`)
	p.types(3, "echo new > ../code; "+repeat).prints("old new profile")

	// Another process, outside of the project.
	inside := p.dir
	p.env, p.dir = []string{"RC_SUBMITTER=bo b"}, t.TempDir()
	p.types(3, "rc wait "+p.advice("Inspect: rc ssh --as 'bo b'"))
	p.types(3, p.advice("Repeat:")).prints("old new new profile")

	// Another machine.
	p.env, p.dir = append(p.env, "XDG_CACHE_HOME="+t.TempDir()), inside
	p.types(3, "rc wait "+p.advice("Inspect: rc ssh"))
	p.types(3, p.advice("same code:")).prints("old new new new defaults")
	p.types(3, "export KEY=of-the-shell; "+p.advice("same code:")).prints("old new new new new shell")
	p.types(0, p.advice("Release:"))
}

func TestPastedCommandsCompleteTheReportOfASweep(t *testing.T) {
	t.Parallel()
	p := newPaster(t)
	p.env = []string{"GO=" + filepath.Join(p.c.SharedDir(), "go")}
	p.types(0, `rc run --detach --env GO --env UPTO=2 --each n=1-4 -- sh -c '
			until test -e "$GO"; do sleep 0.05; done; echo {n} > score; test {n} -le $UPTO' &&
		rc run --detach --from a-1 -- sh -c 'cat ../from/*/*/score | sort > report; grep -c ^j- ../from/members.csv >> report' &&
		rc run --detach --from 'j-5:exp 1/report' -- cat report && touch "$GO"`)
	p.types(1, "rc wait a-1")
	p.types(1, "rc again a-1 --failed --env UPTO=3")
	p.types(0, p.advice("failed jobs again:")+" --env UPTO=4")
	p.types(0, p.advice(`continue after \S+`))
	p.types(0, "rc logs -f "+p.stdout).prints("1 2 3 4 4")
}

func TestPastedCopiesAreNotSentWithTheNextJob(t *testing.T) {
	t.Parallel()
	p := newPaster(t)
	for _, flags := range []string{"--env N={n} --each n=1-2", ""} {
		p.types(0, "rc run --results . "+flags+" -- touch model")
		fetch := p.advice("Fetch:")
		p.types(0, p.advice("List:")).types(0, fetch)
	}
	p.types(0, "find . -name model | wc -l").prints("3")
	p.types(0, "rc run -- find . -name model").prints("./model") // that of the single job is where a local run would write it
	p.types(0, "rc run --sync a-1 -- find . -name model | wc -l").prints("2")
	p.types(0, "mv a-1 best && rc run -- find . -name model | wc -l").prints("3")

	p.types(0, `rc run --results "it's (1)" -- sh -c 'echo 7 > "$0"' "it's (1)"`)
	fetch, id := p.advice("Fetch:"), p.advice("List: rc files")
	p.types(0, fetch+" && cat it*").prints("7")
	p.types(3, "rc exec "+id+" -- ls")
	p.types(0, p.advice("List its files:"))
}
